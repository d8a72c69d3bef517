"""Who may do what: the rows of these settings for the table, and their typed values."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from ottla.config.group_settings import GroupRow
from ottla.config.values import Choices, Flag, Number, Principals, Text

MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")

ACCESS_ROWS: Final = (
    GroupRow(
        "authorizer.enable",
        Flag(),
        "false",
        "Whether clients may do only what [rules](access-control.md) allow. false: every client "
        "that reaches a port may do everything.",
    ),
    GroupRow(
        "super.users",
        Principals(),
        "",
        "Who may do everything, whatever the rules say: `User:admin;User:CN=ops`. Name one before "
        "you turn rules on, or no one can add any.",
    ),
    GroupRow(
        "allow.everyone.if.no.acl.found",
        Flag(),
        "false",
        "Whether everybody may use what no rule speaks of: on while a cluster is on its way to "
        "rules, off afterwards.",
    ),
    GroupRow(
        "sasl.enabled.mechanisms",
        Choices(MECHANISMS),
        ",".join(MECHANISMS),
        "How clients may prove a password, on listeners of the protocols SASL_PLAINTEXT and "
        "SASL_SSL. PLAIN sends it as it is: use it over TLS only. OAUTHBEARER needs the settings "
        "below.",
    ),
    GroupRow(
        "sasl.oauthbearer.jwks.endpoint.url",
        Text(),
        "",
        "Where your OpenID Connect provider publishes its keys: its `jwks_uri`. Clients then log "
        "in with its tokens, by OAUTHBEARER or, by gRPC, with `authorization: Bearer`.",
    ),
    GroupRow(
        "sasl.oauthbearer.expected.issuer",
        Text(),
        "",
        "The `iss` that a token must have. Not set: any.",
    ),
    GroupRow(
        "sasl.oauthbearer.expected.audience",
        Text(),
        "",
        "The `aud` that a token must have, or several with commas. Not set: any; then a token "
        "that was made for another service is good here, too.",
    ),
    GroupRow(
        "sasl.oauthbearer.sub.claim.name",
        Text(),
        "sub",
        "What in a token is the user's name.",
    ),
    GroupRow(
        "sasl.oauthbearer.clock.skew.seconds",
        Number(maximum=3_600, unit="s"),
        "30",
        "How far the clocks of the provider and the brokers may differ.",
    ),
    GroupRow(
        "connections.max.reauth.ms",
        Number(maximum=2**63 - 1, unit="ms"),
        "0",
        "How long a proof by password or token counts: a client has to give it again within this "
        "time, which clients do by themselves, on the same connection. 0: until the connection "
        "ends, or the token does.",
    ),
    GroupRow(
        "grpc.authentication.required",
        Flag(),
        "false",
        "Whether gRPC clients must show a user with its password, or a certificate. false: those "
        "that show nothing are `User:ANONYMOUS`.",
    ),
    GroupRow(
        "http.metrics.authentication.required",
        Flag(),
        "false",
        "Whether `/metrics` [needs a login](monitoring.md#access-control): a password, a token or "
        "a certificate. With `authorizer.enable`, the user also needs describe on the cluster.",
    ),
    GroupRow(
        "authorizer.metrics.names.enable",
        Flag(),
        "false",
        "Whether `/metrics` names topics and groups although "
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
