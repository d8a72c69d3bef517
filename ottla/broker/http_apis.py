"""Wires the APIs of a broker's HTTP port and its registry's. Each is imported at its first request.

All share one cross-site guard, and log in alike. Another API needs its routes, and a prefix here.
"""

import socket
from collections.abc import Callable, Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Final

from ottla.broker.grpc.calls import Calls
from ottla.broker.http.port.cross_site import CrossSiteGuard
from ottla.broker.http.port.errors import headers_of
from ottla.broker.http.port.server import Handler, Response
from ottla.broker.http_login import HttpLogin
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import Services
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.metrics.instruments import Instruments
from ottla.common.runtime.posix import open_files_limit
from ottla.model.errors import OttlaError
from ottla.model.limits import GRPC_CALLS_MAX, KIB

if TYPE_CHECKING:
    from ottla.broker.http.api.converting import Converting
    from ottla.broker.http.port.api import Api
    from ottla.cluster.api.schemas import SchemaService
    from ottla.common.security.tokens import TokenVerifier


DESCRIPTORS_FOR_HTTP_SHARE: Final = 8
"""API requests get at most 1/N of the process's file descriptors."""

MEMORY_PER_HTTP_REQUEST_BYTES: Final = 256 * KIB
"""One concurrent API request is allowed per this much of the memory limit. An idle one needs a
tenth of it.
"""


class HttpApis:
    """The port listens before the services exist; until then, the closed gate rejects requests."""

    def __init__(self, config: BrokerConfig, calls: Calls, instruments: Instruments) -> None:
        self._config = config
        self._calls = calls
        self._instruments = instruments
        self._opened: tuple[Services, MetadataCache, TokenVerifier | None] | None = None
        self.converting: Callable[[], Converting] | None = None
        """Set by the owner of the schemas."""

    @property
    def requests_max(self) -> int:
        """How many requests all APIs may serve at a time."""
        return min(
            GRPC_CALLS_MAX // 2,
            self._config.connections.connections_max,
            open_files_limit() // DESCRIPTORS_FOR_HTTP_SHARE,
            self._calls.memory.budget.limit_bytes // MEMORY_PER_HTTP_REQUEST_BYTES,
        )

    @property
    def by_prefix(self) -> Mapping[bytes, Callable[[], Handler]]:
        """What creates the API for each path prefix."""
        return {b"/v1/": self.pubsub}

    def open(self, served: Services, metadata: MetadataCache, tokens: TokenVerifier | None) -> None:
        """Provide the services and the users; call it before the gate opens."""
        self._opened = served, metadata, tokens

    def pubsub(self) -> Api:
        """Create the API that writes and reads records."""
        from ottla.broker.http.api.keys.handlers import KeyHandlers  # noqa: PLC0415
        from ottla.broker.http.api.publishing import Publishing  # noqa: PLC0415
        from ottla.broker.http.api.routes import routes_of  # noqa: PLC0415
        from ottla.broker.http.api.subscribing import Subscribing  # noqa: PLC0415
        from ottla.broker.http.port.api import Api  # noqa: PLC0415

        memory, limits = self._calls.memory, self._config.connections
        body_bytes_max = min(limits.request_bytes_max, memory.budget.message_bytes)
        publishing = Publishing(
            lambda: _wired(self._served()[0].publish),
            access=lambda: _wired(self._served()[0].access),
            converting=_wired(self.converting),
            contract_of=lambda topic: _wired(self._served()[0].contracts).known(topic),
            body_bytes_max=body_bytes_max,
            memory=memory,
        )
        subscribing = Subscribing(
            lambda: _wired(self._served()[0].subscribe),
            converting=_wired(self.converting),
            guard=self._guard,
            memory=memory.responses,
        )
        keys = KeyHandlers(
            lambda: _wired(self._served()[0].keys),
            publish=lambda: _wired(self._served()[0].publish),
            access=lambda: _wired(self._served()[0].access),
            converting=_wired(self.converting),
            contract_of=lambda topic: _wired(self._served()[0].contracts).known(topic),
            body_bytes_max=body_bytes_max,
            memory=memory.responses,
        )
        config = self._config
        login = self._login(config.listeners.http, is_enabled=config.http_api.is_enabled)
        routes = routes_of(publishing, subscribing, keys)
        return Api(routes, guard=self._guard, login=login, memory=memory.requests)

    def registry(self, service: Callable[[], SchemaService], listen: Address) -> Api:
        """Create the API of the schema registry."""
        from ottla.broker.http.api.registry.routes import RegistryApi, routes_of  # noqa: PLC0415

        login, memory = self._login(listen, is_enabled=True), self._calls.memory.requests
        return RegistryApi(routes_of(service), guard=self._guard, login=login, memory=memory)

    def _served(self) -> tuple[Services, MetadataCache, TokenVerifier | None]:
        assert self._opened is not None, "no request is admitted before the gate opens"
        return self._opened

    def _login(self, listen: Address, *, is_enabled: bool) -> HttpLogin:
        return HttpLogin(
            self._config,
            self._calls,
            self._instruments,
            lambda: self._served()[1:],
            listen=listen,
            is_enabled=is_enabled,
        )

    @cached_property
    def _guard(self) -> CrossSiteGuard:
        config, listeners = self._config, self._config.listeners
        addresses = (
            listeners.http,
            config.quorum.voters.get(config.node.node_id),
            *(listener.advertised for listener in listeners.grpc_listeners),
            *(listener.advertised for listener in listeners.kafka),
        )
        hosts = [str(address) for address in addresses if address is not None]
        urls = config.registry.advertised.values()
        hosts += [url.rpartition("://")[2].partition("/")[0] for url in urls]
        return CrossSiteGuard(
            hosts=[socket.gethostname(), *hosts, *listeners.console_hosts, *config.http_api.hosts],
            allowed_origins=config.http_api.allowed_origins,
        )


def registry_error(error: OttlaError) -> Response:
    """Return the registry's response to a request that its server rejects."""
    from ottla.broker.http.api.registry.messages import CONTENT_TYPE, error_json  # noqa: PLC0415

    return Response(*error_json(error), CONTENT_TYPE, tuple(headers_of(error)))


def _wired[T](service: T | None) -> T:
    assert service is not None, "a whole broker has every service"
    return service
