"""Decides who may read ``/metrics``, with the same users and ACLs as the other ports."""

from typing import TYPE_CHECKING, cast

from msgspec import Struct

from ottla.broker.access_parts import authorizer_of, callers_of
from ottla.broker.grpc.callers import Callers
from ottla.broker.grpc.relay import peer_name
from ottla.broker.http.port.client import Client
from ottla.cluster.api.access import CALLER
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.entrances import metrics_need_login
from ottla.common.security.identity import authentication_of
from ottla.model.acls import CLUSTER, Operation
from ottla.model.errors import BrokerNotAvailableError, OttlaError

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context
    from ottla.common.security.tokens import TokenVerifier


class MetricsLogin:
    """Checks the logins of scrapers. No login is valid until the broker has read its users."""

    def __init__(self, config: BrokerConfig) -> None:
        self.is_required = metrics_need_login(config)
        self._config = config
        self._principals = config.access.metrics_principals
        self._callers: Callers | None = None
        self._authorizer: Authorizer | None = None

    def open(self, metadata: MetadataCache, tokens: TokenVerifier | None) -> None:
        """Admit users from now on; ``metadata`` is up to date."""
        if self.is_required or self._principals:
            self._callers = callers_of(
                self._config, metadata, tokens, checks_users=True, requires_user=True
            )
            self._authorizer = authorizer_of(self._config, metadata)

    async def admit(self, client: Client, authorization: str) -> bool:
        """Return whether the client is one of the principals that see all names.

        If a login is required, any other client must be a user who may describe the cluster;
        otherwise this raises :exc:`OttlaError`.
        """
        try:
            return client.is_private and await self._check(client, authorization)
        except OttlaError:
            if self.is_required:
                raise
            return False

    async def _check(self, client: Client, authorization: str) -> bool:
        if self._callers is None:
            raise BrokerNotAvailableError("the broker is starting, and cannot check logins yet")
        identified = await self._callers.caller_of(cast("Context", AsCall(client, authorization)))
        if identified.caller.principal in self._principals:
            return True
        if self.is_required and self._authorizer is not None:
            CALLER.set(identified.caller)
            self._authorizer.check(Operation.DESCRIBE, CLUSTER)
        return False


class AsCall(Struct, frozen=True):
    """An HTTP request as a gRPC call, which carries the same credentials in the same form."""

    client: Client
    authorization: str

    def peer(self) -> str:
        return peer_name(*self.client.remote)

    def invocation_metadata(self) -> list[tuple[str, str]]:
        return [("authorization", self.authorization)] if self.authorization else []

    def auth_context(self) -> dict[str, list[bytes]]:
        certificate = self.client.certificate
        return {} if certificate is None else authentication_of(certificate, None)
