"""A simulated broker: the machine it runs on, and one run of its process.

A :class:`BrokerMachine` has a disk and survives everything but being wiped. A
:class:`BrokerProcess` is one run: an event loop with a broker on it.

A process is either *killed* (it loses its memory and, depending on the seed, unsynced data),
*crashed* in the middle of a disk operation, *stopped* cleanly, or *failed* because its disk failed.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from pathlib import Path
from typing import Any, Final

from ottla.cluster.api.gate import GateState
from ottla.cluster.api.services import (
    FetchFailed,
    FetchLimits,
    PartitionToAppend,
    PartitionToFetch,
)
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.metrics.load import ThreadTimes
from ottla.common.record.batch import RecordBatch, split_batches
from ottla.common.runtime.scheduler import Work, scheduled
from ottla.controller.raft.fatal import NodeStoppedError
from ottla.controller.requests import Request
from ottla.model.errors import (
    BrokerNotAvailableError,
    InconsistentVoterSetError,
    InvalidTimestampError,
    OffsetOutOfRangeError,
    OttlaError,
)
from ottla.model.ids import LeaderEpoch, Offset, TopicPartition
from ottla.model.image import PartitionImage
from ottla.replication.leader import ACKS_ALL
from simulation.checks.true_time import check_timestamp, true_ms
from simulation.loop import SimulatedLoop
from simulation.machines.broker import SimulatedBroker
from simulation.machines.disk import SimulatedCrash
from simulation.machines.machine import Machine
from simulation.machines.network import LinkEnd
from simulation.machines.process import Process, ProcessClock
from simulation.machines.rpc import SimulatedServer
from simulation.machines.threads import DiskHang, SimulatedExecutor
from simulation.machines.verifier import Verifier
from simulation.workloads.clients.conversation import (
    Ask,
    AskCoordinator,
    AskGroup,
    AskInTurn,
    AskMetadata,
    AskRegistry,
    Deleted,
    Fetch,
    Fetched,
    Produce,
)
from simulation.world import Action, Violation

DATA: Final = Path("/data")
FETCH_BYTES_MAX: Final = 4_000
FETCH_WAIT_MS: Final = 100
REQUEST_TIMEOUT_MS: Final = 1_000
RESTART_MS: Final = (100, 500)
"""The range of the delay after which a supervisor restarts a broker that ended by itself."""

_WORK: Final[dict[type, Work]] = {Produce: Work.WRITE, Fetch: Work.READ, AskGroup: Work.CONTROL}


class BrokerMachine(Machine):
    """A machine, and the process of its broker."""

    process: BrokerProcess | None = None

    # --- Start and end ---

    def start(self) -> None:
        """Start a broker on it."""
        assert self.process is None
        rate = 1.0 + (self.world.random.random() - 0.5) / 5
        clock = ProcessClock(self.world, rate=rate, wall_offset_ms=self.wall_offset_ms)
        self.process = BrokerProcess(self, clock)
        self.process.perform(self.process.start)

    def kill(self, *, power: bool) -> None:
        """End the broker at once; with ``power``, the machine goes off.

        What was not synced may be lost in either case, unless :attr:`keeps_page_cache`.
        """
        process = self.process
        assert process is not None
        self.process = None
        self.disk.switch_off()
        process.die()
        self.network.died(process, silence=power)
        if self.keeps_page_cache or (not power and self.world.chance(1 / 2)):
            self.disk.settle()  # what a killed process wrote is in the page cache
        self.disk.crash()

    def stop(self) -> None:
        """Let the broker stop in good order."""
        if self.process is not None:
            self.process.run("stop", self.process.stop)

    def stopped(self, process: BrokerProcess) -> None:
        """Note that the broker ended by itself."""
        if self.process is process:
            self.process = None
            process.die()
            self.disk.program_ended()
            self.network.died(process, silence=False)

    def failed(self, process: BrokerProcess, reason: BaseException) -> None:
        """Note that the broker cannot go on."""
        if self.process is not process:
            return
        self.note(f"failed: {reason}")
        if self.has_unreadable_metadata and "replace the disk" in str(reason):
            self.kill(power=False)
            self.wipe()
            self.world.after(self.world.between(*RESTART_MS), "restart", self._restart)
            return
        if not self.disk_was_hurt and not isinstance(reason, InconsistentVoterSetError):
            raise Violation("BrokerKeepsRunning", f"broker {self.id} failed: {reason}")
        self.kill(power=False)
        if not self.disk_was_hurt:
            self.world.after(self.world.between(*RESTART_MS), "restart", self._restart)

    def _restart(self) -> None:
        if self.process is None:
            self.start()

    def set_clock(self, offset_ms: int) -> None:
        """Set the wall clock to the true time plus ``offset_ms``."""
        self.wall_offset_ms = offset_ms
        if self.process is not None:
            self.process.clock.wall_offset_ms = offset_ms

    def wipe(self) -> None:
        """Put in an empty disk."""
        assert self.process is None
        self.disk = self.new_disk()
        self.has_unreadable_metadata = False


class BrokerProcess(Process):
    """One run of a broker."""

    def __init__(self, machine: BrokerMachine, clock: ProcessClock) -> None:
        """Begin to live; :meth:`start` begins to work."""
        super().__init__(machine.world, machine.id, f"broker {machine.id}", clock)
        self.machine: Final = machine
        self.disk_hang: Final = DiskHang(self)
        self._loop = SimulatedLoop(self)
        self._loop.default_executor = SimulatedExecutor(self, machine.delay_of("asyncio"))
        self._server: SimulatedServer | None = None
        self._running: asyncio.Task[None] | None = None
        self._serves = False
        self._is_stopping = False

    @property
    def started(self) -> bool:
        """Whether it is wired, so that it can be asked."""
        return self._server is not None

    @property
    def is_serving(self) -> bool:
        """Whether it lets clients in."""
        return self.started and self.broker.gate.state is GateState.SERVING

    @property
    def is_controller(self) -> bool:
        """Whether it acts as the controller."""
        return self.started and self.broker.wired.control.driver.is_active

    # --- Start and stop ---

    def start(self) -> None:
        """Start the broker."""
        self.note("starts")
        self.broker = SimulatedBroker(self.machine, self, self._listen, self.disk_hang, self._times)
        self._running = self._loop.create_task(self._live())
        self._running.add_done_callback(self._check)

    async def _live(self) -> None:
        reason: BaseException
        try:
            await self.broker.start()
            self._serves = True
            self.note("serves")
            reason = await self.broker.wait_failed()
        except (OttlaError, NodeStoppedError, OSError) as error:
            reason = error
        self.world.after(0, "failed", lambda: self.machine.failed(self, reason))

    def stop(self) -> None:
        """Stop the broker in good order."""
        if not self._is_stopping:
            self._is_stopping = True
            self.note("stops")
            self.spawn(self._stop())

    async def _stop(self) -> None:
        assert self._running is not None
        try:
            if self._serves:
                await self.broker.stop()
            else:
                self._running.cancel()
                await asyncio.wait([self._running])
        except OttlaError as error:
            self.note(f"did not stop clean: {error}")
        self.note("stopped")
        self.world.after(0, "stopped", lambda: self.machine.stopped(self))

    def perform(self, action: Action) -> None:
        """Do something; the power may fail in the midst of it."""
        try:
            self._loop.turn(action)
        except SimulatedCrash:
            assert self.machine.disk.has_crashed
        if self.alive and self.machine.disk.has_crashed:
            self.note("crashes in the middle of a write")
            self.machine.kill(power=True)

    def die(self) -> None:
        """Be no more."""
        super().die()
        self._loop.close()
        self.broker.kill()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Do something that takes time; within a turn of this process."""
        self._loop.create_task(work).add_done_callback(self._check)

    def spend(self, time_ms: int) -> None:
        """Keep the event loop busy."""
        self._loop.spend(time_ms)

    def _times(self) -> ThreadTimes:
        return ThreadTimes(running_s=self._loop.spent_s, waiting_s=0.0)

    def _check(self, task: asyncio.Task[None]) -> None:
        error = None if task.cancelled() else task.exception()
        if error is not None and not self.machine.disk.has_crashed:
            raise error

    # --- The network ---

    def _listen(self, server: SimulatedServer) -> None:
        """Be reached by other brokers, and by clients."""
        self._server = server
        self.machine.network.listen(self, self)
        Verifier(self, self.broker).start()

    def accept(self, service: str, end: LinkEnd, hello: object) -> bool:
        """Take a connection of another broker."""
        del hello
        assert self._server is not None
        self._server.accept(service, end)
        return True

    def answer(self, request: object, respond: Callable[[object], None]) -> None:
        """Serve a call of a client."""

        async def serve() -> None:
            await scheduled(self._answer(request, respond), _WORK.get(type(request), Work.REQUEST))

        self.spawn(serve())

    async def _answer(self, request: object, respond: Callable[[object], None]) -> None:
        try:
            if not self.is_serving:
                raise BrokerNotAvailableError("the broker starts or stops")
            respond(await self._response(request))
        except OttlaError as error:
            respond(error)

    async def _response(self, request: object) -> object:
        broker = self.broker
        work: Awaitable[object]
        match request:
            case AskMetadata():
                return broker.wired.control.metadata.image
            case Produce():
                work = self.produce(request)
            case Fetch():
                work = self.fetch(request)
            case AskCoordinator():
                work = broker.services.groups.coordinator_of(request.group_id)
            case AskGroup():
                work = broker.services.groups.submit(request.request)
            case Ask():
                work = request.of(broker.services)
            case AskInTurn():
                work = request.of(broker.services, broker.gate)
            case AskRegistry():
                work = request.of(broker.schemas)
            case _:
                raise AssertionError(request)
        return await work

    async def produce(self, request: Produce) -> object:
        """Append as for a client, and return the base offset."""
        alone, asked_ms = self._led_alone(request.topic_partition), true_ms(self.world)
        pending = await self.broker.services.produce.prepare_and_begin(
            [
                PartitionToAppend(
                    request.topic_partition,
                    split_batches(request.batch),
                    transaction=request.transaction,
                )
            ],
            acks=request.acks,
            timeout_ms=request.timeout_ms,
        )
        (result,) = await pending.wait()
        if isinstance(result, InvalidTimestampError) and not self.world.counts["clock jumps"]:
            raise Violation("CorrectTimeIsAccepted", f"{self.name} rejects a record: {result}")
        if isinstance(result, OttlaError):
            raise result
        # An idempotent producer's retry gets the time of its first attempt.
        if result.log_append_time_ms >= 0 and not RecordBatch.at(request.batch).header.has_producer:
            stamp_ms = result.log_append_time_ms
            check_timestamp(self.world, stamp_ms, asked_ms=asked_ms, writer=self.name)
        if request.acks == ACKS_ALL:
            self.machine.watcher.acknowledging(
                self.machine.id, request.topic_partition, result.end_offset
            )
        elif alone and self._led_alone(request.topic_partition) is alone:
            self.machine.watcher.acknowledging_alone(request.topic_partition, result.end_offset)
        return result.base_offset

    def _led_alone(self, topic_partition: TopicPartition) -> PartitionImage | None:
        """Return the metadata of a partition if this broker is its only replica."""
        image = self.broker.wired.control.metadata.image.partition(topic_partition)
        return image if image is not None and image.replicas == (self.number,) else None

    async def fetch(self, request: Fetch) -> Fetched | Deleted:
        """Read as for a client."""
        topic_partition = request.topic_partition
        # A search for aborted transactions may let an answer be late, behind newer ones.
        leader_epoch = None if request.read_committed else self._epoch_led(topic_partition)
        archives, epoch = self.machine.settings.archives, self._epoch_led(topic_partition)
        is_deleted = archives and archives.is_deleted(topic_partition, request.offset, epoch)
        (result,) = await self.broker.services.fetch.fetch(
            [
                PartitionToFetch(
                    topic_partition,
                    request.offset,
                    FETCH_BYTES_MAX,
                    read_committed=request.read_committed,
                    without_aborted=request.without_aborted,
                )
            ],
            FetchLimits(max_wait_ms=FETCH_WAIT_MS, min_bytes=1, max_bytes=FETCH_BYTES_MAX),
        )
        if not isinstance(result, FetchFailed):
            if is_deleted:
                raise Violation("DeletedIsGone", f"{self.name} serves {request}")
            if leader_epoch is not None and leader_epoch == self._epoch_led(topic_partition):
                self.machine.watcher.showing(
                    self.machine.id, topic_partition, leader_epoch, result.high_watermark
                )
            return Fetched(
                bytes(result.records), result.next_offset, result.high_watermark, result.aborted
            )
        partition = self.partition(topic_partition)
        start_offset = request.offset if partition is None else partition.start_offset
        if isinstance(result.error, OffsetOutOfRangeError) and partition and partition.is_leader:
            self.machine.watcher.out_of_range(topic_partition, request.offset, start_offset)
        if isinstance(result.error, OffsetOutOfRangeError) and request.offset < start_offset:
            return Deleted(start_offset)
        raise result.error

    def _epoch_led(self, topic_partition: TopicPartition) -> LeaderEpoch | None:
        partition = self.partition(topic_partition)
        return partition.leader.leader_epoch if partition and partition.is_leader else None

    # --- For the checks ---

    def partition(self, topic_partition: TopicPartition) -> Partition | None:
        """Return a partition that is hosted here."""
        return self.broker.wired.replicas.partitions.get(topic_partition)

    def submit(self, request: Request, done: Callable[[object], None] = lambda _: None) -> None:
        """Ask the controller for something, once; ``done`` gets what came of it."""

        async def submit() -> None:
            answer: object
            try:
                answer = await self.broker.wired.control.controller.submit(
                    request, timeout_ms=REQUEST_TIMEOUT_MS
                )
            except OttlaError as error:
                answer = error
            done(answer)

        self.run("ask", lambda: self.spawn(submit()))

    def delete_before(self, topic_partition: TopicPartition, offset: Offset) -> None:
        """Delete committed records, as a client may ask the leader to."""

        async def delete() -> None:
            epoch = self._epoch_led(topic_partition)
            (result,) = await self.broker.services.offsets.delete_records(
                [(topic_partition, offset)]
            )
            if epoch is not None and not isinstance(result, OttlaError):
                self.machine.watcher.deletion_acknowledged(topic_partition, offset, epoch)

        self.run("delete records", lambda: self.spawn(delete()))
