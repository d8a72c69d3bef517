"""The production broker, without its client-facing servers, as it runs in a simulated process.

It starts and stops as described in :mod:`ottla.broker.lifecycle`. Its environment is simulated: the
disk, the clock, threads, connections to other brokers, and random numbers.
"""

import asyncio
from collections.abc import Callable, Coroutine, Mapping, Sequence
from functools import partial
from typing import Any, Final, cast
from uuid import UUID

from ottla.broker.environment import BrokerEnvironment
from ottla.broker.grpc.listeners import GrpcListeners
from ottla.broker.kafka.handling import ServedApi
from ottla.broker.kafka.network.server import KafkaServer
from ottla.broker.lifecycle import Broker
from ottla.broker.stored_voters import load_voters
from ottla.broker.wiring import BrokerParts, between_brokers
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.services import QuotasService, Services
from ottla.cluster.replicas.archive.archiver import ArchiveSizes
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BrokerConfig, broker_config
from ottla.common.metrics.load import ThreadTimes
from ottla.common.runtime.open_files import OpenFiles
from ottla.common.security.passwords import Credentials
from ottla.common.security.session import Sasl
from ottla.controller.degradation import Degradation
from ottla.controller.raft.consensus import ReplicatedStateMachine, RoleChanged
from ottla.controller.raft.engine import RaftEngine
from ottla.controller.raft.fatal import NodeStoppedError
from ottla.controller.raft.messages import Message
from ottla.controller.raft.transport import Transport
from ottla.controller.state_machine import MetadataStateMachine
from ottla.model.errors import OttlaError, StorageError
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.model.replacing import replace
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.journal.entries import TOKEN_BYTES
from ottla.storage.journal.journal import JournalSettings
from simulation.faults.wrong_journal import check_loss_is_reported
from simulation.machines.compactions import SimulatedCompactions
from simulation.machines.disk import SimulatedCrash
from simulation.machines.follow import SimulatedDialer, SimulatedPort
from simulation.machines.key_indexes import open_database, small_limits
from simulation.machines.machine import Machine
from simulation.machines.process import Process
from simulation.machines.producer_budget import EmptyProducerBudget
from simulation.machines.rpc import SimulatedChannels, SimulatedServer, address_of
from simulation.machines.schema_checker import SimulatedChecker
from simulation.machines.threads import DiskHang, SimulatedExecutor, SimulatedWorker
from simulation.machines.uploads import ImpatientClient, SimulatedUploads
from simulation.machines.watched import WatchedLogs, watched
from simulation.workloads.clients.admin_client import for_admin_clients
from simulation.world import Violation

DESCRIPTORS: Final = 4
"""A broker gets so few descriptors that files are closed and opened again all the time."""

DELAYS_PER_SWEEP: Final = 10
"""Sweeps of the archive are this few delays apart, so that a seed sees the periodic sweep."""

EXPIRY_INTERVAL_MS: Final = 1_000
"""The interval at which old segments and silent producers expire."""


class SimulatedBroker(Broker):
    """The production broker in a simulated environment, without its client-facing servers."""

    def __init__(
        self,
        machine: Machine,
        process: Process,
        listen: Callable[[SimulatedServer], None],
        disk_hang: DiskHang,
        processor_times: Callable[[], ThreadTimes],
    ) -> None:
        """Prepare it; ``listen`` lets other brokers reach its server."""
        self._process = process
        self._listen = listen
        self._disk_hang = disk_hang
        self._processor_times = processor_times
        self.machine = machine
        self.disk_watch_type = machine.machinery.disk_watch
        super().__init__(_config(machine), file_system=machine.disk, clock=process.clock)
        self._file_system = OpenFiles(machine.disk, descriptors_max=DESCRIPTORS)
        self.reports_logs = machine.machinery.reports_logs
        self._workers: list[SimulatedWorker[Any]] = []
        self.wired: BrokerParts
        self.services: Services

    @property
    def gate(self) -> Gate:
        """Whether it lets clients in."""
        return self._gate

    @property
    def directory_failure(self) -> StorageError | None:
        """Why it has given up its data directory, if it has."""
        return self._directory.failure

    # --- What surrounds it ---

    def _run_loop_watch(self, parts: BrokerParts, http: Address) -> None:
        """Start no thread: nothing blocks a simulated event loop."""

    def _surroundings(self) -> BrokerEnvironment:
        process, machine = self._process, self.machine
        index_sizes, leader_limits = small_limits(machine.world.seed)
        surroundings = BrokerEnvironment(
            clock=self._clock,
            file_system=self._file_system,
            certificates=self._certificate_files,
            random=machine.world.random,
            channels=lambda *_: SimulatedChannels(machine.network, process),
            dialer=lambda *_: SimulatedDialer(machine.network, process),
            worker=self._worker,
            threads=lambda name, _: self._thread(name),
            compactions=lambda: SimulatedCompactions(machine.disk, self._thread("compaction")),
            producer_expiry_interval_ms=EXPIRY_INTERVAL_MS,
            sync_threads=1,
            restart_point_bytes=machine.settings.restart_point_bytes,
            stopwatch=lambda: process.clock.now_ms() / 1000,
            processor_times=self._processor_times,
            degradation=partial(Degradation, probation_ms=machine.settings.probation_ms),
            schema_checker=lambda: SimulatedChecker(machine.world),
            catch_up=machine.machinery.catch_up,
            engine=self._engine,
            partition=watched(machine),
            due_reports=machine.machinery.due_reports,
            delivery=machine.machinery.delivery,
            groups=machine.machinery.groups,
            transactions=machine.machinery.transactions,
            open_database=partial(open_database, machine.disk, machine.world.counts),
            key_index_sizes=index_sizes,
            key_leader=lambda: partial(machine.machinery.key_leader, limits=leader_limits),
        )
        if (archives := machine.settings.archives) is None:
            return surroundings
        store = ImpatientClient(archives.store)
        return replace(
            surroundings,
            object_store=lambda _: store,
            uploads=lambda _: SimulatedUploads(machine.disk, store),
            archive_sizes=ArchiveSizes(
                chunk_bytes=archives.chunk_bytes,
                page_entries=archives.page_entries,
                in_memory_bytes=3 * archives.chunk_bytes,
            ),
        )

    def _thread(self, name: str) -> SimulatedExecutor:
        gate = self._disk_hang.gate(name)
        return SimulatedExecutor(self._process, self.machine.delay_of(name), gate)

    def _worker(self, name: str) -> SimulatedWorker[Any]:
        worker: SimulatedWorker[Any] = SimulatedWorker(
            self._process, self.machine.delay_of(name), self._disk_hang.gate(name)
        )
        self._workers.append(worker)
        return worker

    def kill(self) -> None:
        """End its threads, with the process."""
        for worker in self._workers:
            worker.kill()

    def _engine(self, **arguments: Any) -> RaftEngine:  # noqa: ANN401 -- passed through
        machine = self.machine
        arguments |= {
            "machine": _WatchedMetadata(machine, arguments["machine"]),
            "transport": _Overheard(machine, arguments["transport"]),
            # A node that waited for room on its disk would let no time pass.
            "file_system": self._file_system,
            "role_changed": self._role_changed,
            "settings": machine.settings.raft,
        }
        return machine.machinery.engine(**arguments)

    def _role_changed(self, change: RoleChanged) -> None:
        machine = self.machine
        machine.note(f"{change.role.value} in term {change.term}, leader {change.leader}")
        machine.watcher.raft_role(machine.id, change)

    # --- What it does not have ---

    def _run_until_undone(self, name: str, work: Coroutine[object, object, None]) -> None:
        if name == "archive" and self.machine.settings.archives is None:
            work.close()  # It would only wait, and delay every stop by a turn of the loop.
        else:
            super()._run_until_undone(name, work)

    async def _start_http(self) -> Address:
        return self._config.listeners.http

    async def _bind_kafka(self) -> KafkaServer:
        self._kafka = cast("KafkaServer", _NoKafka())
        return self._kafka

    def _kafka_apis(self, parts: BrokerParts, served: Services) -> Sequence[ServedApi]:
        del parts, served
        return ()

    async def _claim_directory(self) -> LogManager:
        machine = self.machine
        logs = WatchedLogs.claim(
            self._config.storage.log_dir,
            file_system=self._file_system,
            cluster_id=None,
            node_id=machine.id,
            new_directory_id=UUID(int=machine.world.random.getrandbits(128)),
            journal=JournalSettings(
                token=machine.world.random.randbytes(TOKEN_BYTES),
                file_bytes=machine.settings.journal_file_bytes,
            ),
        )
        assert isinstance(logs, WatchedLogs)
        if machine.settings.producer_expiration_ms is not None and machine.world.seed % 2:
            logs.producer_budget = EmptyProducerBudget(machine)
        logs.watch(machine)
        self._voters = load_voters(self._config, file_system=self._file_system)
        machine.directory_id = logs.meta.directory_id.bytes
        return logs

    async def _open_logs(self, parts: BrokerParts) -> bool:
        is_clean = await super()._open_logs(parts)
        check_loss_is_reported(parts.logs.logs, self.machine.durable_before_damage)
        self.machine.durable_before_damage = {}
        return is_clean

    async def _start_grpc(self, parts: BrokerParts, served: Services) -> GrpcListeners:
        self.wired, self.services = parts, served
        parts.archive.collector.delays_per_sweep = DELAYS_PER_SWEEP
        if self.machine.machinery.plant is not None:
            self.machine.machinery.plant(parts)
        port = SimulatedPort(parts.streams, parts.control.guard)
        server = SimulatedServer(self._tasks, port.accept)
        for_admins = for_admin_clients(served, self._process.clock, self._calls)
        for add_to in (*between_brokers(parts), *for_admins):
            add_to(cast("Any", server))
        self._listen(server)
        self._grpc = cast("GrpcListeners", _Listeners(address_of(self.machine.id)))
        self._undo.callback(server.close)
        self._undo.callback(parts.streams.close)
        return self._grpc

    # --- What goes wrong ---

    def _fail(self, task: str, error: BaseException) -> None:
        if isinstance(error, SimulatedCrash) or self.machine.disk.has_crashed:
            return  # the power is off
        if not isinstance(error, OttlaError | NodeStoppedError | OSError):
            what = f"{task} of broker {self.machine.id}: {type(error).__name__}: {error}"
            raise Violation("NothingUnexpected", what) from error
        super()._fail(task, error)


def _config(machine: Machine) -> BrokerConfig:
    settings = machine.settings
    voters = ",".join(f"{voter}@{address_of(voter)}" for voter in sorted(settings.voters))
    archive = {}
    if settings.archives is not None:
        archive = {
            "archive.location": settings.archives.store.location,
            "archive.delete.delay.ms": str(settings.archives.delete_delay_ms),
        }
    return broker_config(
        {
            **archive,
            "node.id": str(machine.id),
            "controller.quorum.voters": voters if machine.has_founders else "",
            "controller.quorum.bootstrap.servers": ",".join(
                str(address_of(each)) for each in machine.bootstrap_servers
            ),
            "log.dir": "/data",
            "schema.registry.listen": "off",
            "auto.broker.demotion.enable": str(settings.demotes).lower(),
            "log.disk.reserve.bytes": "0",
            "offsets.topic.num.partitions": "2",
            "offsets.topic.replication.factor": "3",
            "group.initial.rebalance.delay.ms": "100",
            "group.min.session.timeout.ms": "2000",
            "group.consumer.session.timeout.ms": "2000",
            "group.consumer.heartbeat.interval.ms": "200",
            "group.consumer.assignment.interval.ms": "100",
            "transaction.state.log.num.partitions": "2",
            "log.flush.offset.checkpoint.interval.ms": str(settings.checkpoint_interval_ms),
            "log.retention.check.interval.ms": str(EXPIRY_INTERVAL_MS),
            "log.cleaner.backoff.ms": str(settings.compaction_backoff_ms),
            "log.disk.timeout.ms": str(settings.disk_timeout_ms),
            "log.verification.interval.ms": "0",
            "broker.session.timeout.ms": str(settings.session_timeout_ms),
            "replica.lag.time.max.ms": str(settings.replica_lag_time_max_ms),
            **machine.static_settings,
        }
    )


class _NoKafka:
    """Stands for the Kafka server."""

    addresses: Mapping[str, Address] = {}
    registered = ()

    async def run(self) -> None:
        await asyncio.Event().wait()

    def serve(
        self, apis: Sequence[ServedApi], quotas: QuotasService, *, sasl: Sasl | None = None
    ) -> None:
        """Serve no client."""

    def end_revoked_logins(self, credentials: Credentials) -> None:
        """Have no connections to close."""

    def suspend(self) -> None:
        """Have no connections to drop."""

    def resume(self) -> None:
        """Have no connections to accept."""

    async def stop(self, *, grace_ms: int) -> None:
        """Have nothing to stop."""


class _Listeners:
    """Stands for the gRPC listeners: where the broker is."""

    registered = ()

    def __init__(self, address: Address) -> None:
        self.address = self.advertised = address

    async def announce(self, *, serving: bool) -> None:
        """Do nothing: no client asks for the health."""


class _Overheard:
    """The transport of a node, watched by an observer."""

    def __init__(self, machine: Machine, transport: Transport) -> None:
        self.machine = machine
        self._transport = transport

    def send(self, peer: BrokerId, message: Message) -> None:
        self._transport.send(peer, message)
        if self.machine.eavesdrop is not None:
            self.machine.eavesdrop(self.machine.id, peer, message)


class _WatchedMetadata:
    """The metadata machine of a node, watched by an observer."""

    def __init__(self, machine: Machine, metadata: MetadataStateMachine) -> None:
        self.machine = machine
        self._metadata = metadata
        self.snapshot = metadata.snapshot
        self.restore = metadata.restore

    def apply(self, index: MetadataOffset, entry: bytes) -> bytes:
        answer = self._metadata.apply(index, entry)
        machine = self.machine
        try:
            machine.watcher.metadata_applied(machine.id, index, entry, self._metadata.image)
        except Violation as violation:  # The node would take it for a failure of its own.
            machine.world.after(0, "violation", partial(_raise, violation))
        return answer


def _raise(violation: Violation) -> None:
    raise violation


_: type[ReplicatedStateMachine] = _WatchedMetadata
