"""Who may do what: the rows of these settings for the table, and their typed values."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from ottla.config.broker_setting import BrokerSetting, Section
from ottla.config.values import Choices, Flag, Number, Principals, Text

MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")

ACCESS_ROWS: Final = (
    BrokerSetting(
        key="authorizer.enable",
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Whether clients may do only what [rules](access-control.md) allow. false: "
        "every client that reaches a port may do everything.",
    ),
    BrokerSetting(
        key="super.users",
        section=Section.ACCESS,
        kind=Principals(),
        default="",
        documentation="Who may do everything, whatever the rules say: `User:admin;User:CN=ops`. "
        "Name one before you turn rules on, or no one can add any.",
    ),
    BrokerSetting(
        key="allow.everyone.if.no.acl.found",
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Whether everybody may use what no rule speaks of: on while a cluster is on "
        "its way to rules, off afterwards.",
    ),
    BrokerSetting(
        key="sasl.enabled.mechanisms",
        section=Section.ACCESS,
        kind=Choices(MECHANISMS),
        default=",".join(MECHANISMS),
        documentation="How clients may prove a password, on listeners of the protocols "
        "SASL_PLAINTEXT and SASL_SSL. PLAIN sends it as it is: use it over TLS only. OAUTHBEARER "
        "needs the settings below.",
    ),
    BrokerSetting(
        key="sasl.oauthbearer.jwks.endpoint.url",
        section=Section.ACCESS,
        kind=Text(),
        default="",
        documentation="Where your OpenID Connect provider publishes its keys: its `jwks_uri`. "
        "Clients then log in with its tokens, by OAUTHBEARER or, by gRPC, with `authorization: "
        "Bearer`.",
    ),
    BrokerSetting(
        key="sasl.oauthbearer.expected.issuer",
        section=Section.ACCESS,
        kind=Text(),
        default="",
        documentation="The `iss` that a token must have. Not set: any.",
    ),
    BrokerSetting(
        key="sasl.oauthbearer.expected.audience",
        section=Section.ACCESS,
        kind=Text(),
        default="",
        documentation="The `aud` that a token must have, or several with commas. Not set: any; "
        "then a token that was made for another service is good here, too.",
    ),
    BrokerSetting(
        key="sasl.oauthbearer.sub.claim.name",
        section=Section.ACCESS,
        kind=Text(),
        default="sub",
        documentation="What in a token is the user's name.",
    ),
    BrokerSetting(
        key="sasl.oauthbearer.clock.skew.seconds",
        section=Section.ACCESS,
        kind=Number(maximum=3_600, unit="s"),
        default="30",
        documentation="How far the clocks of the provider and the brokers may differ.",
    ),
    BrokerSetting(
        key="connections.max.reauth.ms",
        section=Section.ACCESS,
        kind=Number(maximum=2**63 - 1, unit="ms"),
        default="0",
        documentation="How long a proof by password or token counts: a client has to give it again "
        "within this time, which clients do by themselves, on the same connection. 0: until the "
        "connection ends, or the token does.",
    ),
    BrokerSetting(
        key="grpc.authentication.required",
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Whether gRPC clients must show a user with its password, or a certificate. "
        "false: those that show nothing are `User:ANONYMOUS`.",
    ),
    BrokerSetting(
        key="http.metrics.authentication.required",
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Whether `/metrics` [needs a login](monitoring.md#access-control): a "
        "password, a token or a certificate. With `authorizer.enable`, the user also needs "
        "describe on the cluster.",
    ),
    BrokerSetting(
        key="authorizer.metrics.names.enable",
        section=Section.ACCESS,
        kind=Flag(),
        default="false",
        documentation="Whether `/metrics` names topics and groups although "
        "`authorizer.enable` is true. false: it has [totals](monitoring.md#access-control).",
    ),
)


class TokenConfig(Struct, frozen=True, kw_only=True):
    """What a token must have."""

    keys_url: str
    """Where the provider publishes its keys (JWKS)."""
    issuer: str
    """Empty: any."""
    audiences: tuple[str, ...]
    """One of these; none: any."""
    user_claim: str
    clock_skew_s: int


class AccessConfig(Struct, frozen=True, kw_only=True):
    """The same as values."""

    is_enforced: bool
    super_users: tuple[str, ...]
    """Principals."""
    allows_without_rule: bool
    mechanisms: tuple[str, ...]
    session_max_ms: int | None
    """After so long a client proves anew who it is; ``None``: when its token ends."""
    grpc_requires_user: bool
    metrics_require_user: bool
    metrics_have_names: bool
    """Those of topics and groups."""
    tokens: TokenConfig | None
    """``None``: no tokens are taken."""


def access_config(
    flag: Callable[[str], bool], text: Callable[[str], str], number: Callable[[str], int]
) -> AccessConfig:
    """Return the values; the arguments return that of a key."""
    return AccessConfig(
        is_enforced=flag("authorizer.enable"),
        super_users=tuple(filter(None, text("super.users").split(";"))),
        allows_without_rule=flag("allow.everyone.if.no.acl.found"),
        mechanisms=tuple(text("sasl.enabled.mechanisms").split(",")),
        session_max_ms=number("connections.max.reauth.ms") or None,
        grpc_requires_user=flag("grpc.authentication.required"),
        metrics_require_user=flag("http.metrics.authentication.required"),
        metrics_have_names=flag("authorizer.metrics.names.enable") or not flag("authorizer.enable"),
        tokens=TokenConfig(
            keys_url=keys_url,
            issuer=text("sasl.oauthbearer.expected.issuer"),
            audiences=tuple(filter(None, text("sasl.oauthbearer.expected.audience").split(","))),
            user_claim=text("sasl.oauthbearer.sub.claim.name"),
            clock_skew_s=number("sasl.oauthbearer.clock.skew.seconds"),
        )
        if (keys_url := text("sasl.oauthbearer.jwks.endpoint.url"))
        else None,
    )
