"""Wires a broker's authentication and authorization."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from ottla.broker.grpc.callers import Callers
from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.connections import Connections
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import QuotasService, Services
from ottla.cluster.api.transactions import TransactionMarkersService
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.markers import AbortOnlyMarkersService
from ottla.cluster.serving.services.throttled_records import (
    ThrottledFetchService,
    ThrottledProduceService,
)
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.entrances import grpc_needs_login
from ottla.common.config.brokers.inter_broker_settings import SECRET_LOCATION
from ottla.common.security.passwords import Credentials, Passwords
from ottla.common.security.session import Sasl
from ottla.model.errors import InvalidConfigError
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.storage.directory.checkpoints import MetaProperties

if TYPE_CHECKING:
    from ottla.common.security.tokens import TokenVerifier


def authorizer_of(config: BrokerConfig, metadata: MetadataCache) -> Authorizer | None:
    """Return what decides by rules; ``None``: everybody may do everything."""
    if not config.access.is_enforced:
        return None
    return Authorizer(
        metadata,
        super_users=config.access.super_users,
        allow_without_rule=config.access.allows_without_rule,
    )


def markers_for_clients(
    config: BrokerConfig, markers: TransactionMarkersService
) -> TransactionMarkersService:
    """Return the service behind Kafka's ``WriteTxnMarkers``, whose callers are never brokers."""
    return AbortOnlyMarkersService(markers) if config.restricts_clients else markers


def know_callers(
    calls: Calls,
    config: BrokerConfig,
    metadata: MetadataCache,
    quotas: QuotasService,
    tokens: TokenVerifier | None,
) -> None:
    """Have gRPC find out who calls, and bound the connections of each."""
    calls.connections = Connections(quotas, per_host_max=config.connections.connections_per_ip_max)
    calls.callers = callers_of(
        config,
        metadata,
        tokens,
        checks_users=config.access.is_enforced or config.tls.login_suffices,
        requires_user=grpc_needs_login(config),
    )


def callers_of(
    config: BrokerConfig,
    metadata: MetadataCache,
    tokens: TokenVerifier | None,
    *,
    checks_users: bool,
    requires_user: bool,
) -> Callers:
    """Return what verifies the credentials that come with a call."""
    return Callers(
        _passwords(metadata),
        tokens,
        checks_users=checks_users or requires_user,
        requires_user=requires_user,
        session_max_ms=config.access.session_max_ms,
    )


def for_grpc(services: Services) -> Services:
    """Return the services with produce and fetch at the rates of quotas."""
    return replace(
        services,
        produce=ThrottledProduceService(services.produce, services.quotas),
        fetch=ThrottledFetchService(services.fetch, services.quotas),
    )


def sasl_of(
    config: BrokerConfig, metadata: MetadataCache, tokens: TokenVerifier | None
) -> Sasl | None:
    """Return how clients of Kafka's protocol prove who they are, where listeners ask for that."""
    if not any(listener.has_sasl for listener in config.listeners.kafka):
        return None
    from ottla.common.security.sasl import mechanisms  # noqa: PLC0415 -- few brokers do

    return Sasl(
        mechanisms(_passwords(metadata), tokens, config.access.mechanisms),
        config.access.session_max_ms,
    )


def tokens_of(config: BrokerConfig) -> TokenVerifier | None:
    """Return what checks tokens; both protocols share it, and so the provider's keys."""
    if config.access.tokens is None:
        return None
    from ottla.common.security.tokens import TokenVerifier  # noqa: PLC0415 -- few brokers do

    return TokenVerifier(config.access.tokens)


def end_revoked_logins(metadata: MetadataCache, *servers: Callable[[Credentials], None]) -> None:
    """From now on, give ``servers`` the credentials whenever those change."""
    known = metadata.image.user_credentials

    def applied(image: ClusterImage) -> None:
        nonlocal known
        if image.user_credentials is not known:
            known = image.user_credentials
            for end_logins in servers:
                end_logins(known)

    metadata.subscribe(applied)


def _passwords(metadata: MetadataCache) -> Passwords:
    return Passwords(lambda: metadata.image.user_credentials)


def check_broker_credentials(
    config: BrokerConfig, meta: MetaProperties, *, is_sole_voter: bool
) -> None:
    """Raise :exc:`InvalidConfigError` if the broker could not authenticate to the voters.

    A sole voter needs no other broker. It starts, and rejects all calls between brokers.
    """
    if not config.lacks_broker_credentials or is_sole_voter:
        return
    message = (
        "brokers must authenticate to each other, because clients are restricted, but the "
        "inter-broker listener requires no certificate and no secret is configured; write a secret "
        "to a file (openssl rand -hex 32), and set "
        f"{SECRET_LOCATION} to a copy of that file on every broker"
    )
    if meta.cluster_id and not meta.requires_authentication:
        message += (
            ". If the other brokers run 0.7.0 without a secret, return this one to 0.7.0, restart "
            "each broker with the secret, and then upgrade"
        )
    raise InvalidConfigError(message)
