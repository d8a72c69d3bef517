"""The settings of access control: their rows in the table, and their typed values."""

from collections.abc import Callable, Iterator
from typing import Final

from msgspec import Struct

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.grpc_listeners import Problem
from ottla.common.config.brokers.values import Choice, Choices, Flag, Number, Principals, Text

MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")

GRPC_LOGIN: Final = "grpc.authentication.required"
METRICS_LOGIN: Final = "http.metrics.authentication.required"
RESET_PROTECTION: Final = "data.protection.reset"
ALLOW_OPEN: Final = "allow.open.listeners"
_ISSUER: Final = "sasl.oauthbearer.expected.issuer"
_AUDIENCE: Final = "sasl.oauthbearer.expected.audience"
_KEYS_URL: Final = "sasl.oauthbearer.jwks.endpoint.url"

_DERIVED_FLAG: Final = Choice(("true", "false"), optional=True)

ACCESS_ROWS: Final = (
    BrokerSetting(
        key="authorizer.enable",
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Enables authorization: clients may do only what [ACL "
        "rules](access-control.md) allow. If false, every client that can reach a port may do "
        "everything.",
    ),
    BrokerSetting(
        key=RESET_PROTECTION,
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Lets the broker start with [less protection than its data "
        "has](access-control.md#secured-data-stays-secured), and records the lower protection. "
        "`--insecure` sets it. Use it for one start only.",
    ),
    BrokerSetting(
        key=ALLOW_OPEN,
        section=Section.ACCESS,
        kind=Flag(),
        default="true",
        documentation="Whether the broker may listen on other addresses than loopback with neither "
        "a login nor rules. It is false in the container image, which listens on all addresses.",
    ),
    BrokerSetting(
        key="super.users",
        section=Section.ACCESS,
        kind=Principals(),
        default="",
        documentation="Principals that may do everything regardless of ACLs: "
        "`User:admin;User:CN=ops`. Set at least one before you enable the authorizer, or no one "
        "can add ACLs.",
    ),
    BrokerSetting(
        key="allow.everyone.if.no.acl.found",
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Whether everyone may use a resource that has no ACL. Enable it while you "
        "introduce ACLs, and disable it afterwards.",
    ),
    BrokerSetting(
        key="sasl.enabled.mechanisms",
        section=Section.ACCESS,
        kind=Choices(MECHANISMS),
        default=",".join(MECHANISMS),
        documentation="SASL mechanisms offered on SASL_PLAINTEXT and SASL_SSL listeners. PLAIN "
        "sends the password unencrypted, so use it over TLS only. OAUTHBEARER needs the "
        "`sasl.oauthbearer.*` settings.",
    ),
    BrokerSetting(
        key=_KEYS_URL,
        section=Section.ACCESS,
        kind=Text(),
        default="",
        documentation="URL of your OpenID Connect provider's key set (its `jwks_uri`). Clients can "
        "then log in with the provider's tokens: with OAUTHBEARER, or with `authorization: Bearer` "
        "in gRPC.",
    ),
    BrokerSetting(
        key=_ISSUER,
        section=Section.ACCESS,
        kind=Text(),
        default="",
        documentation="Issuer (`iss` claim) that a token must have. It is required if tokens are "
        "accepted.",
    ),
    BrokerSetting(
        key=_AUDIENCE,
        section=Section.ACCESS,
        kind=Text(),
        default="",
        documentation="Audience (`aud` claim) that a token must have, or a comma-separated list of "
        "audiences. It is required if tokens are accepted.",
    ),
    BrokerSetting(
        key="sasl.oauthbearer.sub.claim.name",
        section=Section.ACCESS,
        kind=Text(),
        default="sub",
        documentation="The token claim that contains the user name.",
    ),
    BrokerSetting(
        key="sasl.oauthbearer.clock.skew.seconds",
        section=Section.ACCESS,
        kind=Number(maximum=3_600, unit="s"),
        default="30",
        documentation="Allowed clock difference between the token provider and the brokers.",
    ),
    BrokerSetting(
        key="connections.max.reauth.ms",
        section=Section.ACCESS,
        kind=Number(maximum=2**63 - 1, unit="ms"),
        default="0",
        documentation="How long a login by password or token is valid. Clients re-authenticate "
        "automatically within this time, on the same connection. 0: until the connection closes or "
        "the token expires.",
    ),
    BrokerSetting(
        key=GRPC_LOGIN,
        section=Section.ACCESS,
        kind=_DERIVED_FLAG,
        default="",
        documentation="Whether gRPC clients need a password, a token or a certificate. By default "
        "they do if [every Kafka listener needs one](access-control.md#which-ports-need-a-login). "
        "Otherwise, clients without credentials are `User:ANONYMOUS`.",
    ),
    BrokerSetting(
        key=METRICS_LOGIN,
        section=Section.ACCESS,
        kind=_DERIVED_FLAG,
        default="",
        documentation="Whether `/metrics` [needs a login](monitoring.md#access-control): a "
        "password, a token or a certificate. By default it does if every Kafka and gRPC listener "
        "needs one. With `authorizer.enable`, the user also needs describe on the cluster.",
    ),
    BrokerSetting(
        key="authorizer.metrics.names.enable",
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Whether `/metrics` includes topic and group names even when "
        "`authorizer.enable` is true. If false, it shows only "
        "[totals](monitoring.md#access-control).",
    ),
    BrokerSetting(
        key="authorizer.metrics.names.principals",
        section=Section.ACCESS,
        kind=Principals(),
        default="",
        documentation="Principals that may read `/metrics` with the names of all topics and "
        "groups once they [log in](monitoring.md#access-control), such as `User:prometheus`. "
        "They need no ACL.",
    ),
)


class TokenConfig(Struct, frozen=True, kw_only=True):
    """What a token must have."""

    keys_url: str
    """Where the provider publishes its keys (JWKS)."""
    issuer: str
    """The issuer that a token must name."""
    audiences: tuple[str, ...]
    """A token must name one of these."""
    user_claim: str
    clock_skew_s: int


class AccessConfig(Struct, frozen=True, kw_only=True):
    """The settings of access control, as typed values."""

    is_enforced: bool
    resets_protection: bool
    allows_open_listeners: bool
    super_users: tuple[str, ...]
    """The principals of the super users."""
    allows_without_rule: bool
    mechanisms: tuple[str, ...]
    session_max_ms: int | None
    """The time after which a client must authenticate again; if ``None``, when its token expires.
    """
    grpc_requires_user: bool | None
    metrics_require_user: bool | None
    """``None`` leaves these two to :mod:`ottla.common.config.brokers.entrances`."""
    metrics_have_names: bool
    """Whether everyone who may read ``/metrics`` sees the names of topics and groups."""
    metrics_principals: tuple[str, ...]
    """The principals that see those names in any case."""
    tokens: TokenConfig | None
    """The settings for tokens, or ``None`` if no tokens are accepted."""


def access_config(
    flag: Callable[[str], bool], text: Callable[[str], str], number: Callable[[str], int]
) -> AccessConfig:
    """Return the values; the arguments return that of a key."""
    return AccessConfig(
        is_enforced=flag("authorizer.enable"),
        resets_protection=flag(RESET_PROTECTION),
        allows_open_listeners=flag(ALLOW_OPEN),
        super_users=tuple(filter(None, text("super.users").split(";"))),
        allows_without_rule=flag("allow.everyone.if.no.acl.found"),
        mechanisms=tuple(text("sasl.enabled.mechanisms").split(",")),
        session_max_ms=number("connections.max.reauth.ms") or None,
        grpc_requires_user=flag(GRPC_LOGIN) if text(GRPC_LOGIN) else None,
        metrics_require_user=flag(METRICS_LOGIN) if text(METRICS_LOGIN) else None,
        metrics_have_names=flag("authorizer.metrics.names.enable") or not flag("authorizer.enable"),
        metrics_principals=tuple(
            filter(None, text("authorizer.metrics.names.principals").split(";"))
        ),
        tokens=TokenConfig(
            keys_url=keys_url,
            issuer=text(_ISSUER),
            audiences=tuple(filter(None, map(str.strip, text(_AUDIENCE).split(",")))),
            user_claim=text("sasl.oauthbearer.sub.claim.name"),
            clock_skew_s=number("sasl.oauthbearer.clock.skew.seconds"),
        )
        if (keys_url := text(_KEYS_URL))
        else None,
    )


def token_contradictions(tokens: TokenConfig | None) -> Iterator[Problem]:
    """Yield the settings without which tokens that are meant for others would log in."""
    if tokens is not None and not tokens.issuer:
        yield Problem(
            _KEYS_URL,
            f"{_KEYS_URL} is set and {_ISSUER} is not, so tokens of the provider's other tenants "
            "could log in: set it to the iss claim of your tokens",
        )
    if tokens is not None and not tokens.audiences:
        yield Problem(
            _KEYS_URL,
            f"{_KEYS_URL} is set and {_AUDIENCE} is not, so tokens for other services could log "
            "in: set it to the aud claim of the tokens for this cluster",
        )
