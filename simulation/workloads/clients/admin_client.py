"""The production admin client, and the gRPC services that it calls, on the simulated network."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

from ottla.broker.grpc.access import AccessControlServicer
from ottla.broker.grpc.backups import BackupsServicer
from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.cluster import ClusterServicer
from ottla.broker.grpc.configs import ConfigsServicer
from ottla.broker.grpc.erasures import ErasuresServicer
from ottla.broker.grpc.groups import GroupsServicer
from ottla.broker.grpc.keys import KeysServicer
from ottla.broker.grpc.log import LogServicer
from ottla.broker.grpc.share_groups import ShareGroupsServicer
from ottla.broker.grpc.topics import TopicsServicer
from ottla.broker.grpc.transactions import TransactionsServicer
from ottla.client.addresses import Address
from ottla.client.admin.admin import Admin
from ottla.client.admin.session import AdminSession
from ottla.client.backoff import Backoff
from ottla.client.connections import Connections
from ottla.client.settings import ConnectionSettings
from ottla.cluster.api.services import Services
from ottla.common.runtime.clock import Clock
from ottla.model.replacing import replace
from ottla.v1.access_pb2_grpc import add_AccessControlServicer_to_server
from ottla.v1.cluster_pb2_grpc import add_ClusterServicer_to_server
from ottla.v1.configs_pb2_grpc import add_ConfigsServicer_to_server
from ottla.v1.groups_pb2_grpc import add_GroupsServicer_to_server
from ottla.v1.log_pb2_grpc import add_LogServicer_to_server
from ottla.v1.share_groups_pb2_grpc import add_ShareGroupsServicer_to_server
from ottla.v1.topics_pb2_grpc import add_TopicsServicer_to_server
from ottla.v1.transactions_pb2_grpc import add_TransactionsServicer_to_server
from simulation.machines.network import Network
from simulation.machines.process import Process
from simulation.machines.rpc import PORT, SimulatedChannel, address_of

TIMEOUT_MS: Final = 3_000
"""The timeout of a request with its retries: about one failover, so that some requests fail."""


def for_admin_clients(
    services: Services, clock: Clock, calls: Calls
) -> Sequence[Callable[[Any], None]]:
    """Return functions that add the services to a server."""
    assert services.backups is not None
    assert services.erasures is not None
    assert services.keys is not None
    return (
        lambda server: add_LogServicer_to_server(LogServicer(services, clock, calls), server),
        lambda server: add_TopicsServicer_to_server(TopicsServicer(services, calls), server),
        lambda server: add_ConfigsServicer_to_server(ConfigsServicer(services, calls), server),
        partial(add_ClusterServicer_to_server, ClusterServicer(services, clock, calls)),
        lambda server: add_GroupsServicer_to_server(GroupsServicer(services, clock, calls), server),
        partial(add_AccessControlServicer_to_server, AccessControlServicer(services, calls)),
        partial(add_TransactionsServicer_to_server, TransactionsServicer(services, calls)),
        KeysServicer(services.keys, calls).add_to,
        BackupsServicer(services.backups, calls).add_to,
        ErasuresServicer(services.erasures, calls).add_to,
        lambda server: add_ShareGroupsServicer_to_server(
            ShareGroupsServicer(services, clock, calls), server
        ),
    )


class SimulatedConnections(Connections):
    """The channels of a production client that runs in ``process``."""

    def __init__(self, settings: ConnectionSettings, network: Network, process: Process) -> None:
        super().__init__(settings)
        self._network = network
        self._process = process

    def now_ms(self) -> float:
        return self._process.clock.now_ms()

    def wall_ms(self) -> int:
        return self._process.clock.wall_ms()

    def backoff(self) -> Backoff:
        return replace(super().backoff(), random_source=self._process.world.random)

    def proxy_to(self, address: Address) -> None:
        """Ignore the environment of the real process."""

    def _is_too_slow_for_grpc(self, address: Address) -> bool:  # noqa: ARG002
        """Never open a real socket."""
        return False

    def _grpcio_channel(self, address: Address) -> SimulatedChannel:
        return SimulatedChannel(self._network, self._process, address.port - PORT)


class SimulatedAdmin(Admin):
    """Runs in ``process``. It connects with its first request, and needs no :meth:`start`."""

    def __init__(self, network: Network, process: Process, brokers: Sequence[int]) -> None:
        super().__init__(
            [str(address_of(each)) for each in brokers],
            request_timeout_ms=TIMEOUT_MS,
            connect_timeout_ms=TIMEOUT_MS,
            retry_backoff_max_ms=300,
        )
        connections = SimulatedConnections(self._settings, network, process)
        self._session = AdminSession(self._settings, connections)
