"""Wires a broker's schema registry. Service and API are imported when they are first used."""

from collections.abc import Callable, Collection, Iterable
from functools import cached_property, partial
from typing import TYPE_CHECKING, Final

from ottla.broker.access_parts import authorizer_of
from ottla.broker.control_wiring import ControlParts
from ottla.broker.grpc.listeners import GrpcListeners
from ottla.broker.http.port.server import HttpServer
from ottla.broker.http_apis import HttpApis, registry_error
from ottla.broker.registry_port import listen_for_registry, registry_urls
from ottla.cluster.api.contracts import ContractsService
from ottla.cluster.api.publish import RecordToPublish
from ottla.cluster.api.services import Services
from ottla.cluster.serving.contracts.learning import Contracts
from ottla.cluster.serving.contracts.service import BrokerContractsService
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.schemas.codec.framing import Part
from ottla.common.schemas.model import SchemaChecker
from ottla.model.image import RegistryUrl
from ottla.model.replacing import replace

if TYPE_CHECKING:
    from ottla.broker.http.api.converting import Converting
    from ottla.cluster.api.schemas import SchemaService
    from ottla.common.schemas.worker_process import WorkerProcess

REGISTRY_REQUESTS_MAX: Final = 256
"""Concurrent requests to the registry. Clients cache schemas, so they come in bursts at most."""


class SchemaParts:
    """The service, the checker that it needs, and the server of the REST API."""

    def __init__(self, config: BrokerConfig, apis: HttpApis) -> None:
        self.urls: tuple[RegistryUrl, ...] = ()
        self.address: Address | None = None
        """Both are set by :meth:`start`."""
        self._config = config
        self._apis = apis
        self._control: ControlParts | None = None
        self._contracts: ContractsService | None = None
        self._checker: SchemaChecker | None = None
        self._server: HttpServer | None = None
        self._worker: WorkerProcess | None = None
        apis.converting = lambda: self.converting

    @property
    def url(self) -> str | None:
        """The URL for clients of the first gRPC listener; ``None`` if the API is not served."""
        return self.urls[0].url if self.urls else None

    @cached_property
    def service(self) -> SchemaService:
        """The service, which enforces the broker's ACLs."""
        from ottla.cluster.serving.schemas.rights import SubjectRights  # noqa: PLC0415
        from ottla.cluster.serving.schemas.service import BrokerSchemaService  # noqa: PLC0415

        control = self._control
        assert control is not None, "not started"
        self._checker = control.surroundings.schema_checker()
        rights = SubjectRights(authorizer_of(self._config, control.metadata))
        return BrokerSchemaService(control.controller, control.catch_up, self._checker, rights)

    @cached_property
    def converting(self) -> Converting:
        """What encodes and decodes records for the HTTP API and for Publish."""
        from ottla.broker.http.api.converting import Converting  # noqa: PLC0415
        from ottla.broker.http.api.schema_worker import SchemaWorker  # noqa: PLC0415

        self._worker = worker = SchemaWorker()
        assert self._contracts is not None, "not wired"
        return Converting(self.service, worker, self._contracts)

    def add_contracts_to(
        self, services: Services, contracts: Contracts, control: ControlParts
    ) -> Services:
        """Add the service to ``services``, which already apply the caller's rights."""
        self._control = control
        self._contracts = BrokerContractsService(
            contracts, control.metadata, services.access, lambda: self.service
        )
        return replace(services, contracts=self._contracts)

    async def encode(
        self, topic: str, records: Iterable[RecordToPublish], parts: Collection[Part]
    ) -> list[RecordToPublish]:
        """Encode the JSON in these parts of published records by the topic's schemas."""
        return await self.converting.encode_implied(topic, records, parts)

    async def start(
        self, control: ControlParts, new_server: Callable[..., HttpServer], grpc: GrpcListeners
    ) -> None:
        """Listen, unless the settings say otherwise. Raises :exc:`OSError`."""
        self._control = control
        settings = self._config.registry
        if settings.listen is None:
            return
        self._server = server = new_server(
            apis={b"": partial(self._apis.registry, lambda: self.service, settings.listen)},
            api_requests_max=min(REGISTRY_REQUESTS_MAX, self._apis.requests_max),
            api_error=registry_error,
        )
        listen = await listen_for_registry(server, settings.listen, or_any=settings.is_automatic)
        self.address = listen
        self.urls = registry_urls(self._config, listen, lambda one: grpc.addresses_of(one)[1])

    async def stop(self) -> None:
        """Close the port, and end the worker processes."""
        if self._server is not None:
            await self._server.stop()
        if self._checker is not None:
            await self._checker.stop()
        if self._worker is not None:
            await self._worker.stop()
