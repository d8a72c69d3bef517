"""Real brokers for an application's tests, with fault injection.

Each broker is a process that runs ``ottla broker``, syncs nothing, and leaves no files behind.
Clients reach it through proxies in this process (:mod:`ottla.testing.kafka_proxy`), which can be
cut, delayed, or made to return errors. Brokers advertise the proxies' addresses, so no client
bypasses them. A :class:`~ottla.testing.link_proxy.LinkProxy` connects each pair of brokers.

    with OttlaCluster(size=3) as cluster:
        producer = Producer({"bootstrap.servers": cluster.kafka})
        cluster.leader_of("orders").kill()

The classes are for any test framework; :mod:`ottla.testing.plugin` makes pytest fixtures of them.
They block, and belong to no event loop: the proxies run in a thread.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from itertools import permutations
from pathlib import Path
from tempfile import TemporaryDirectory
from types import TracebackType
from typing import TYPE_CHECKING, Final, Self

from ottla.common.config.addresses import Address
from ottla.common.config.brokers.inter_broker_settings import SECRET, SECRET_LOCATION
from ottla.common.config.brokers.listeners import REPLICATION_LISTEN
from ottla.common.config.brokers.registry_settings import REGISTRY_LISTEN
from ottla.common.security.broker_secret import create_secret_file
from ottla.testing import forked_brokers
from ottla.testing.broker_process import BrokerDidNotStartError, BrokerProcess
from ottla.testing.cluster_processes import DEFAULTS
from ottla.testing.cluster_queries import ClusterQueries
from ottla.testing.kafka_errors import BrokerAddress
from ottla.testing.kafka_proxy import KafkaProxy
from ottla.testing.link_proxy import LinkProxy
from ottla.testing.loop_thread import LoopThread
from ottla.testing.ports import HOST, HeldPort
from ottla.testing.sandbox_broker import OttlaBroker, kafka_address, new_queue

if TYPE_CHECKING:
    from ottla.testing.sandbox_queue import OttlaQueue

__all__ = ["BrokerDidNotStartError", "OttlaBroker", "OttlaCluster"]

SETTINGS: Final = {
    "auto.broker.demotion.enable": "false",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "4",
    "transaction.state.log.num.partitions": "4",
}
"""Settings for a test that waits for nothing: groups that begin at once, few partitions to make,
and paused brokers that return at once.
"""

OWN_SETTINGS: Final = frozenset(
    {
        *("node.id", "controller.quorum.voters", "log.ephemeral", "log.dir", "log.dirs"),
        *("listeners", "advertised.listeners", "listener.security.protocol.map"),
        *("grpc.listen", "http.listen"),
    }
)
"""Settings by which brokers, proxies and clients find each other."""

GRPC_LISTENER_SETTINGS: Final = frozenset(
    {"grpc.advertised", "grpc.security.protocol.map", "grpc.inter.broker.listener"}
)
"""A test that has one of these arranges the gRPC listener itself, and gets no proxy for it."""

VOTERS_MAX: Final = 3
"""Brokers of a large cluster that vote, the first ones."""

START_TIMEOUT_S: Final = 30.0
"""The start timeout is generous, because a busy machine is not a broken broker."""

BROKERS_MAX: Final = 30
"""More brokers than this are a mistake, because each takes a hundred megabytes."""


class OttlaCluster:
    """Brokers on loopback; a context manager, also an asynchronous one.

    Args:
        size: the number of brokers; three or more replicate the records.
        settings: of every broker, by key; see docs/configuration.md.
        start_timeout_s: how long to wait until all are ready. On Linux, the time in which a broker
            waits for the CPU does not count.

    Raises :exc:`ValueError` for an invalid size, and for settings that the cluster sets itself.
    """

    def __init__(
        self,
        size: int = 3,
        settings: Mapping[str, str] | None = None,
        *,
        start_timeout_s: float = START_TIMEOUT_S,
    ) -> None:
        if not 1 <= size <= BROKERS_MAX:
            raise ValueError(f"a cluster must have 1 to {BROKERS_MAX} brokers, not {size}")
        if own := OWN_SETTINGS & (settings or {}).keys():
            raise ValueError(f"the cluster sets {', '.join(sorted(own))} itself; omit it")
        self.brokers: Sequence[OttlaBroker] = ()
        """The brokers by id, from 0; empty unless the cluster is started."""
        self._size = size
        self._settings = {**SETTINGS, **(settings or {})}
        self._start_timeout_s = start_timeout_s
        self._processes: Sequence[BrokerProcess] = ()
        self._links: dict[tuple[int, int], LinkProxy] = {}
        self._loop = LoopThread()
        self._questions = ClusterQueries(self._running)
        self._undo = ExitStack()

    @property
    def kafka(self) -> str:
        """``bootstrap.servers`` for clients of Kafka: all brokers."""
        return ",".join(broker.kafka for broker in self.brokers)

    @property
    def grpc(self) -> str:
        """``bootstrap_servers`` for :mod:`ottla.client`: all brokers."""
        return ",".join(broker.grpc for broker in self.brokers)

    @property
    def direct_grpc(self) -> str:
        """The brokers' gRPC addresses without the proxies' faults, for a test's own checks."""
        return ",".join(broker.direct_grpc for broker in self.brokers)

    @property
    def schema_registry_url(self) -> str:
        """The URL of the schema registry at the first broker that runs."""
        running = (broker for broker in self.brokers if broker.is_running)
        return next(running, self._any_broker()).schema_registry_url

    def start(self) -> Self:
        """Start every broker; return when all are ready. Does nothing if they already run.

        Raises :exc:`~ottla.testing.broker_process.BrokerDidNotStartError`, with the broker's
        last output; all are stopped then.
        """
        if not self.brokers:
            try:
                self._start()
            except BaseException:
                self.stop()
                raise
        return self

    def stop(self) -> None:
        """Kill every broker and delete its data. Does nothing if they are stopped."""
        self._undo.close()
        self.brokers = ()
        self._processes = ()
        self._links.clear()

    # --- Topics and who is responsible for them ---

    def topic(self, name: str | None = None, *, partitions: int = 1, **configs: str) -> str:
        """Create a topic; see :meth:`OttlaBroker.topic`."""
        return self._any_broker().topic(name, partitions=partitions, **configs)

    def queue(
        self, name: str | None = None, *, partitions: int = 1, **configs: str
    ) -> "OttlaQueue":
        """Create a queue; see :meth:`OttlaBroker.queue`."""
        return new_queue(self.brokers, name, partitions, configs)

    def leader_of(self, topic: str, partition: int = 0) -> OttlaBroker:
        """Return the broker that leads a partition, as soon as one does.

        Raises :exc:`TimeoutError`.
        """
        return self.brokers[self._questions.leader_of(topic, partition)]

    def coordinator_of(self, group_id: str) -> OttlaBroker:
        """Return the broker that coordinates a consumer group; :exc:`TimeoutError`."""
        return self.brokers[self._questions.coordinator_of(group_id)]

    def transaction_coordinator_of(self, transactional_id: str) -> OttlaBroker:
        """Return the broker that coordinates a producer's transactions; :exc:`TimeoutError`."""
        return self.brokers[self._questions.transaction_coordinator_of(transactional_id)]

    # --- Faults ---

    def cut(self, one: int, other: int) -> None:
        """Block all traffic between two brokers, in both directions.

        Raises :exc:`ValueError` unless both are among the first three of three or more.
        """
        if (one, other) not in self._links:
            raise ValueError(
                f"there is no link between {one} and {other} to cut; only brokers 0, 1 and 2 of a "
                "cluster with at least three brokers have such links"
            )
        for link in ((one, other), (other, one)):
            self._loop.call(self._links[link].cut)

    def isolate(self, broker_id: int) -> None:
        """Block all traffic between a broker and all others; clients still reach it."""
        for other in range(VOTERS_MAX):
            if other != broker_id:
                self.cut(broker_id, other)

    def heal(self) -> None:
        """End all faults of links and brokers."""
        for link in self._links.values():
            self._loop.call(link.heal)
        for broker in self.brokers:
            broker.heal()

    # --- With blocks ---

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.stop()

    async def __aenter__(self) -> Self:
        return await asyncio.to_thread(self.start)

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await asyncio.to_thread(self.stop)

    def __repr__(self) -> str:
        if not self.brokers:
            return f"<OttlaCluster of {self._size}, not started>"
        return f"<OttlaCluster {list(self.brokers)}>"

    # --- How it starts ---

    def _start(self) -> None:
        self._loop.start()
        self._undo.callback(self._loop.stop)
        directory = Path(self._undo.enter_context(TemporaryDirectory(prefix="ottla-test-")))
        ports = [HeldPort() for _ in range(self._size)]
        for port in ports:
            self._undo.callback(port.release)
        self._loop.run(lambda: self._open_links(ports))
        self._undo.callback(self._loop.run, self._close_links)
        made = [self._make(broker_id, directory, ports) for broker_id in range(self._size)]
        self._processes = [process for _, process, _ in made]
        for process in self._processes:
            self._undo.callback(process.leave)
            process.launch()
        for broker, process, _ in made:
            self._wait_ready(broker, process)
            broker.start()  # it runs, so this only opens its proxies
        addresses = [BrokerAddress(broker.id, HOST, proxy.port) for broker, _, proxy in made]
        for _, _, proxy in made:
            proxy.faults.brokers = addresses
        self.brokers = [broker for broker, _, _ in made]

    def _make(
        self, broker_id: int, directory: Path, ports: Sequence[HeldPort]
    ) -> tuple[OttlaBroker, BrokerProcess, KafkaProxy]:
        proxy = KafkaProxy(lambda: kafka_address(process))
        self._undo.callback(self._loop.run, proxy.close)
        registry = HeldPort()
        self._undo.callback(registry.release)
        settings = {
            REGISTRY_LISTEN: f"{HOST}:{registry.port}",
            **(DEFAULTS if self._size >= VOTERS_MAX else {}),
            **self._settings,
            "node.id": str(broker_id),
            "log.ephemeral": "true",
            "advertised.listeners": f"PLAINTEXT://{HOST}:{proxy.port}",
            REPLICATION_LISTEN: "",  # followers would bypass the proxies between brokers
        }
        grpc_proxy = None
        if not GRPC_LISTENER_SETTINGS & settings.keys():
            # Brokers use the first listener, and clients get the proxies of the second.
            behind = HeldPort()
            self._undo.callback(behind.release)
            grpc_proxy = KafkaProxy(lambda: (HOST, behind.port), proxy.faults, is_grpc=True)
            self._undo.callback(self._loop.run, grpc_proxy.close)
            settings["grpc.listen"] = (
                f"DIRECT://{HOST}:{ports[broker_id].port},PROXIED://{HOST}:{behind.port}"
            )
            settings["grpc.advertised"] = f"PROXIED://{HOST}:{grpc_proxy.port}"
        if self._size > 1:
            voters = range(VOTERS_MAX if self._size >= VOTERS_MAX else 1)
            settings["controller.quorum.voters"] = ",".join(
                f"{voter}@{HOST}:{self._port_of(broker_id, voter, ports)}" for voter in voters
            )
            if (
                not {SECRET, SECRET_LOCATION} & settings.keys()
            ):  # for settings that restrict clients
                create_secret_file(directory / "broker-secret")
                settings[SECRET_LOCATION] = str(directory / "broker-secret")
        process = BrokerProcess(
            data_directory=directory,
            grpc_port=ports[broker_id].port,
            http_port=0,
            kafka_port=0,
            subcommand=("broker",),
            arguments=[word for key in settings for word in ("--set", f"{key}={settings[key]}")],
            start_timeout_s=self._start_timeout_s,
            launcher=forked_brokers.launch,
        )
        broker = OttlaBroker(
            broker_id, process, proxy, self._loop, self._questions, grpc_proxy=grpc_proxy
        )
        return broker, process, proxy

    def _wait_ready(self, broker: OttlaBroker, process: BrokerProcess) -> None:
        try:
            process.wait_ready()
        except BrokerDidNotStartError as error:
            raise BrokerDidNotStartError(
                f"broker {broker.id} of {self._size} did not start: {error}"
            ) from None

    def _port_of(self, source: int, target: int, ports: Sequence[HeldPort]) -> int:
        link = self._links.get((source, target))
        return ports[target].port if link is None else link.port

    async def _open_links(self, ports: Sequence[HeldPort]) -> None:
        """Put a proxy between each two of the brokers that know each other from their settings."""
        voters = range(VOTERS_MAX if self._size >= VOTERS_MAX else 0)
        for source, target in permutations(voters, 2):
            link = LinkProxy(ports[target].port)
            self._links[source, target] = await link.__aenter__()

    async def _close_links(self) -> None:
        for link in self._links.values():
            await link.__aexit__(None, None, None)

    def _any_broker(self) -> OttlaBroker:
        assert self.brokers, "not started"
        return self.brokers[0]

    def _running(self) -> list[Address]:
        """Return where the brokers are that can be asked."""
        pairs = zip(self.brokers, self._processes, strict=True)
        return [kafka_address(process) for broker, process in pairs if broker.is_running]
