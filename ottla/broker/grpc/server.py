"""The broker's gRPC port.

Start: bind, listen, and report to the health service when the broker serves. Stop: report
``NOT_SERVING``, accept no more calls, let calls in progress finish within the grace period, and
cancel the rest.

Bounds: the message size, the number of calls per connection and in total, and the idle time before
a keepalive ping. gRPC's own call limit neither distinguishes clients from brokers nor gives a
helpful error, so it is set above that of :class:`Calls`. :mod:`ottla.broker.grpc.admission` bounds
the memory of requests.
"""

import asyncio
import errno
from collections.abc import Callable, Mapping, Sequence
from typing import Final, cast

import grpc
from grpc_health.v1 import health, health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection

from ottla.broker.grpc.access import AccessControlServicer
from ottla.broker.grpc.admitted_calls import AdmittedCalls
from ottla.broker.grpc.archives import ArchivesServicer
from ottla.broker.grpc.backups import BackupsServicer
from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.certified_calls import CertifiedCalls
from ottla.broker.grpc.cluster import ClusterServicer
from ottla.broker.grpc.configs import ConfigsServicer
from ottla.broker.grpc.contracts import ContractsServicer
from ottla.broker.grpc.erasures import ErasuresServicer
from ottla.broker.grpc.groups import GroupsServicer
from ottla.broker.grpc.keys import KeysServicer
from ottla.broker.grpc.log import LogServicer
from ottla.broker.grpc.misdirected_calls import MisdirectedCalls
from ottla.broker.grpc.pubsub import PubSubServicer
from ottla.broker.grpc.reflection import enable_reflection
from ottla.broker.grpc.relay import Relay, RelayedCalls
from ottla.broker.grpc.request_time import RequestTime
from ottla.broker.grpc.share_groups import ShareGroupsServicer
from ottla.broker.grpc.topics import TopicsServicer
from ottla.broker.grpc.transactions import TransactionsServicer
from ottla.cluster.api.services import Services
from ottla.common.grpc.windows import fixed_window
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.listening import Place, listen_at, places_of
from ottla.model.limits import (
    GRPC_CALLS_MAX,
    GRPC_KEEPALIVE_INTERVAL_MS,
    GRPC_KEEPALIVE_TIMEOUT_MS,
    GRPC_METADATA_BYTES_MAX,
    REQUEST_BYTES_MAX,
)
from ottla.model.memory_budget import MemoryBudget
from ottla.v1 import (
    access_pb2,
    access_pb2_grpc,
    archives_pb2,
    archives_pb2_grpc,
    backups_pb2,
    cluster_pb2,
    cluster_pb2_grpc,
    configs_pb2,
    configs_pb2_grpc,
    contracts_pb2,
    contracts_pb2_grpc,
    erasures_pb2,
    groups_pb2,
    groups_pb2_grpc,
    keys_pb2,
    log_pb2,
    log_pb2_grpc,
    pubsub_pb2,
    pubsub_pb2_grpc,
    share_groups_pb2,
    share_groups_pb2_grpc,
    topics_pb2,
    topics_pb2_grpc,
    transactions_pb2,
    transactions_pb2_grpc,
)

GRPC_CALLS_PER_CONNECTION_MAX: Final = 1_000
"""Concurrent gRPC calls per connection. A client needs a handful; each costs the broker a few
kilobytes.
"""

GRPC_CALLS_RESERVED: Final = 5_000
"""gRPC calls allowed in addition to ``GRPC_CALLS_MAX``. They keep clients from locking out other
brokers (up to 1,000, with four calls each), and are used to reject excess client calls.
"""

GRPC_CLIENT_PING_INTERVAL_MIN_MS: Final = 400
"""A gRPC client that pings more often than this is disconnected. gRPC handles pings without Python;
Ottla's clients send one per second.
"""

URGENT_METHODS: Final = {
    "ottla.v1.Quorum": ("Link",),
    "ottla.v1.Controller": ("Session",),
    "ottla.v1.Replication": ("Follow",),
}
"""The methods that each have their own queue of new calls, because waiting behind clients could
cost a broker its role."""

_OPTIONS: Final = [
    ("grpc.max_send_message_length", REQUEST_BYTES_MAX),
    # Between these two limits gRPC rejects calls at random.
    ("grpc.max_metadata_size", GRPC_METADATA_BYTES_MAX),
    ("grpc.absolute_max_metadata_size", GRPC_METADATA_BYTES_MAX),
    ("grpc.max_concurrent_streams", GRPC_CALLS_PER_CONNECTION_MAX),
    ("grpc.keepalive_time_ms", GRPC_KEEPALIVE_INTERVAL_MS),
    ("grpc.keepalive_timeout_ms", GRPC_KEEPALIVE_TIMEOUT_MS),
    ("grpc.http2.ping_timeout_ms", GRPC_KEEPALIVE_TIMEOUT_MS),  # recent versions go by this one
    ("grpc.http2.min_ping_interval_without_data_ms", GRPC_CLIENT_PING_INTERVAL_MIN_MS),
    # Two brokers on one port must be an error: clients would reach either.
    ("grpc.so_reuseport", 0),
]

_SERVICE_NAMES: Final = tuple(
    service.full_name
    for module in (
        access_pb2,
        archives_pb2,
        backups_pb2,
        contracts_pb2,
        erasures_pb2,
        keys_pb2,
        log_pb2,
        pubsub_pb2,
        topics_pb2,
        configs_pb2,
        cluster_pb2,
        groups_pb2,
        share_groups_pb2,
        transactions_pb2,
    )
    for service in module.DESCRIPTOR.services_by_name.values()
)

_CLIENT_SERVICES: Final = (*_SERVICE_NAMES, health.SERVICE_NAME, reflection.SERVICE_NAME)


def _memory_options(budget: MemoryBudget) -> list[tuple[str, int]]:
    """Bound the connections, a request, and what a call may send before it is admitted."""
    return [
        ("grpc.max_allowed_incoming_connections", budget.grpc_connections),
        ("grpc.max_receive_message_length", budget.message_bytes),
        ("grpc.per_message_decompression", 0),  # Admission does that, within the broker's memory.
        *fixed_window(budget.grpc_window_bytes),
    ]


class _SparingServer:
    """Adds services to a server, and registers only the urgent methods with gRPC's core.

    Recent versions of grpcio keep a task for each registered method, and wait for all of them anew
    for every call that they accept.
    """

    def __init__(self, server: grpc.aio.Server) -> None:
        self._server = server
        self.add_generic_rpc_handlers = server.add_generic_rpc_handlers

    def add_registered_method_handlers(self, service: str, handlers: Mapping[str, object]) -> None:
        """Generated code adds each handler in both ways, so the others are served too."""
        if urgent := {name: handlers[name] for name in URGENT_METHODS.get(service, ())}:
            self._server.add_registered_method_handlers(service, urgent)  # type: ignore[attr-defined]


class GrpcServer:
    """Serves the API on one port."""

    def __init__(
        self,
        services: Services,
        clock: Clock,
        calls: Calls,
        *,
        credentials: Callable[[], grpc.ServerCredentials] | None = None,
        certified: CertifiedCalls | None = None,
        relay: Relay | None = None,
        between_brokers: Sequence[Callable[[grpc.aio.Server], None]] = (),
        listener: str = "",
        cluster_id: Callable[[], str] = str,
    ) -> None:
        """Prepare; ``credentials`` turn TLS on, as a ``relay`` may. Call on the serving event loop.

        ``between_brokers`` add the services that only other brokers call. ``listener`` is the name
        by which clients of this port get the addresses of other brokers. Calls for another cluster
        than ``cluster_id`` are rejected.
        """
        self._credentials = credentials
        self._certified = certified
        self._relay = relay
        self._server = grpc.aio.server(
            interceptors=[
                MisdirectedCalls(cluster_id, _CLIENT_SERVICES),
                *(() if certified is None else (certified,)),
                *(() if relay is None else (RelayedCalls(relay, _CLIENT_SERVICES),)),
                AdmittedCalls(calls, _CLIENT_SERVICES),
                RequestTime(services.quotas),
            ],
            options=[*_OPTIONS, *_memory_options(calls.memory.budget)],
            maximum_concurrent_rpcs=GRPC_CALLS_MAX + GRPC_CALLS_RESERVED,
        )
        calls.calls_max = GRPC_CALLS_MAX
        self.calls: Final = calls
        server = cast("grpc.aio.Server", _SparingServer(self._server))
        self._health = health.aio.HealthServicer()  # type: ignore[attr-defined]
        # gRPC asks each service in this order, so those with the most calls come first.
        pubsub_pb2_grpc.add_PubSubServicer_to_server(PubSubServicer(services, calls), server)
        log_pb2_grpc.add_LogServicer_to_server(LogServicer(services, clock, calls), server)
        topics_pb2_grpc.add_TopicsServicer_to_server(TopicsServicer(services, calls), server)
        configs_pb2_grpc.add_ConfigsServicer_to_server(ConfigsServicer(services, calls), server)
        cluster_pb2_grpc.add_ClusterServicer_to_server(
            ClusterServicer(services, clock, calls, listener=listener), server
        )
        access_pb2_grpc.add_AccessControlServicer_to_server(
            AccessControlServicer(services, calls), server
        )
        groups_pb2_grpc.add_GroupsServicer_to_server(
            GroupsServicer(services, clock, calls, listener=listener), server
        )
        share_groups_pb2_grpc.add_ShareGroupsServicer_to_server(
            ShareGroupsServicer(services, clock, calls),
            server,
        )
        transactions_pb2_grpc.add_TransactionsServicer_to_server(
            TransactionsServicer(services, calls, listener=listener), server
        )
        _add_optional_services(server, services, calls)
        for add_to in between_brokers:
            add_to(server)
        health_pb2_grpc.add_HealthServicer_to_server(self._health, server)
        enable_reflection(_CLIENT_SERVICES, server)

    async def start(self, host: str, port: int) -> int:
        """Bind and listen; return the port, which is a free one if 0 was asked for.

        Raises:
            OSError: the address cannot be bound; ``EADDRINUSE`` if the port is taken.
        """
        if self._relay is not None:
            bound = await self._relay.start(host, port)
            self._server.add_insecure_port(self._relay.target)
            if not self._relay.is_encrypted:
                self.calls.logins.ports |= {bound}
        else:
            places = await asyncio.to_thread(places_of, host)
            _, bound = listen_at(places, port, self._listen)
            self.calls.logins.ports |= {bound}
            if self._certified is not None:
                self._certified.listens_at(bound)
        await self.announce(serving=False)
        await self._server.start()
        return bound

    def _listen(self, place: Place, port: int) -> tuple[str, int]:
        address = place.at(port)
        try:
            if self._credentials is None:
                bound = self._server.add_insecure_port(address)
            else:
                bound = self._server.add_secure_port(address, self._credentials())
        except RuntimeError as error:
            raise OSError(errno.EADDRINUSE, str(error), address) from None
        if bound == 0:
            raise OSError(
                errno.EADDRINUSE, "address in use, or not an address of this machine", address
            )
        return address, bound

    async def announce(self, *, serving: bool) -> None:
        """Tell the health service whether requests are accepted."""
        status = (
            health_pb2.HealthCheckResponse.SERVING
            if serving
            else health_pb2.HealthCheckResponse.NOT_SERVING
        )
        names: Sequence[str] = ("", *_SERVICE_NAMES)
        for name in names:
            await self._health.set(name, status)

    async def stop(self, *, grace_s: float) -> None:
        """Refuse new calls, wait up to ``grace_s`` for those under way, and close the port."""
        await self._health.enter_graceful_shutdown()
        await self._server.stop(grace_s)
        if self._relay is not None:
            await self._relay.stop()


def _add_optional_services(server: grpc.aio.Server, services: Services, calls: Calls) -> None:
    if services.keys is not None:
        KeysServicer(services.keys, calls).add_to(server)
    if services.contracts is not None:
        contracts = ContractsServicer(services.contracts, calls)
        contracts_pb2_grpc.add_ContractsServicer_to_server(contracts, server)
    if services.archives is not None:
        archives = ArchivesServicer(services.archives, calls)
        archives_pb2_grpc.add_ArchivesServicer_to_server(archives, server)
    if services.backups is not None:
        BackupsServicer(services.backups, calls).add_to(server)
    if services.erasures is not None:
        ErasuresServicer(services.erasures, calls).add_to(server)
