"""Takes appends to their commit in rounds: one write to the journal for all logs of a directory.

A *round* covers everything appended while the previous round was in progress, and the rounds that
leaders have sent meanwhile. The methods of :class:`Rounds` follow a record that a leader appends:

1. :meth:`~Rounds.add`: the append waits until its followers are ready for another round.
2. ``_begin_round``: its batches become a *part*, which goes to the journal and to each follower.
   A follower passes the round to :meth:`~Rounds.receive`, and it joins step 2 there.
3. ``_written``: the journal has the part. A follower now acknowledges the round.
4. :meth:`~Rounds.acknowledge`: a follower has the part.

The last of the responses in steps 3 and 4 commits the part. Rounds that overlap are sent ahead if
the journal is in the middle of a write, so that they wait for the current writes of the leader and
its followers at the same time.

    append ─► tail in memory ─► round ─┬─► journal, one entry ─────┬─► durable
                   │                   └─► sync of the log itself ─┘
                   └─► written behind ─► checkpoint: synced, and its entries are released

A log is synced directly (:mod:`ottla.cluster.replicas.rounds.log_syncs`) if its new batches are
large, if it has rolled a segment, or if the journal is full.
:mod:`ottla.cluster.replicas.rounds.journal_checkpoints` frees the journal.
"""

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Executor
from functools import partial
from math import inf
from operator import attrgetter
from typing import Final

from msgspec import Struct, field

from ottla.cluster.replicas.rounds.cycle import (
    BETWEEN_WRITES,
    Gather,
    RoundCycle,
    RoundState,
    WriteFailed,
    WriteOutcome,
)
from ottla.cluster.replicas.rounds.incoming import IncomingRounds, ReceivedRound
from ottla.cluster.replicas.rounds.journal_writer import Job, JournalWriter
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes
from ottla.cluster.replicas.rounds.log_syncs import LogSyncs
from ottla.cluster.replicas.rounds.managed_logs import ManagedLogs
from ottla.cluster.replicas.rounds.outgoing import OutgoingRounds
from ottla.cluster.replicas.rounds.overlap import RoundOverlap
from ottla.cluster.replicas.rounds.part import Partition, RoundPart
from ottla.cluster.replicas.rounds.sent import SentRounds
from ottla.common.metrics.instruments import Instruments
from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.scheduler import Work, running_scheduler
from ottla.common.runtime.worker import Worker, WorkerThread
from ottla.model.ids import BrokerId, Offset
from ottla.model.limits import MIB
from ottla.storage.journal.journal import Journal
from ottla.storage.log.log import PartitionLog
from ottla.storage.segment.tail import HeldBatches
from ottla.v1.replication_pb2 import ExcludedPart

JOURNAL_ENTRY_BYTES_MAX: Final = 3 * MIB
"""The largest journal entry, which holds one round. Logs that do not fit are synced instead."""

_LOG_OF: Final = attrgetter("log")
_USED_S: Final = attrgetter("used_s")


class _Entry(Struct):
    """The journal entry of a round, while it is built and written."""

    room_bytes: int
    buffers: list[Buffer] = field(default_factory=list)
    ends: dict[LogFlushes, Offset] = field(default_factory=dict)
    """The end offsets of the logs whose tails are in the entry."""
    parts: dict[LogFlushes, RoundPart] = field(default_factory=dict)
    """Those of them that followers were offered too."""
    followed: list[LogFlushes] = field(default_factory=list)
    """The logs whose parts in the entry were sent by leaders."""

    def add_part(self, flushes: LogFlushes) -> tuple[bytes, HeldBatches] | None:
        """Add what a log has that is not durable, if the journal can take it."""
        part = flushes.log.journal_part(flushes.key, self.room_bytes)
        if part is not None:
            header, held = part
            self.buffers += (header, held.records)
            self.ends[flushes] = held.next_offset
            self.room_bytes -= held.size_bytes
        return part


class Rounds:
    """Makes the logs of one data directory durable, in rounds. Used on the event loop."""

    def __init__(
        self,
        *,
        instruments: Instruments,
        syncs: LogSyncs | None = None,
        worker: Worker[Job] | None = None,
        stopwatch: Callable[[], float] = time.perf_counter,
    ) -> None:
        """Sync each log until :meth:`use_journal`, which starts ``worker``."""
        self._instruments = instruments
        self._syncs = syncs or LogSyncs(instruments=instruments)
        self._worker = worker or WorkerThread[Job]("ottla-journal")
        self._stopwatch = stopwatch
        self._loop = asyncio.get_running_loop()
        self.logs: Final = ManagedLogs(self, self._syncs)
        self._behind, self._checkpoints = self.logs.behind, self.logs.checkpoints
        lanes = running_scheduler().lanes
        overlap = RoundOverlap(lambda: sum(map(_USED_S, lanes.values())), self._loop.time())
        self.outgoing: Final = OutgoingRounds[LogFlushes](overlap, lambda: lanes[Work.WRITE].used_s)
        self.incoming: Final = IncomingRounds(self._behind)
        self._followers: dict[BrokerId, SentRounds] = {}
        """Those that read rounds."""
        self._review: asyncio.TimerHandle | None = None
        self._review_at_s = inf
        self._ended: asyncio.Future[None] = may_go_unretrieved(self._loop.create_future())
        self._cycle: RoundCycle[LogFlushes] = RoundCycle()
        self._round_waiters: list[asyncio.Future[None]] = []
        self._writer: JournalWriter | None = None
        self._writing: asyncio.Future[None] | None = None
        self._entry_bytes_max = 0
        """It is 0 until there is a journal."""

    # --- Start and end ---

    def use_journal(
        self,
        journal: Journal,
        journaled: Iterable[PartitionLog | None],
        *,
        grower: Executor,
    ) -> None:
        """Write rounds to ``journal``.

        ``journaled`` are the logs that have entries in it; ``None`` for one that is not open.
        """
        self._entry_bytes_max = JOURNAL_ENTRY_BYTES_MAX
        worker = self._worker
        self._writer = JournalWriter(journal, worker=worker, grower=grower, guard=self._guard)
        self._writing = self._writer.start()
        self._writing.add_done_callback(self._watch)
        self.logs.use_journal(self._writer, journaled)

    async def run(self) -> None:
        """Run until :meth:`stop`; raise any error of a callback or a thread."""
        syncing, *others = (
            asyncio.create_task(work)
            for work in (self._syncs.run(), self._behind.run(), self._checkpoints.run())
        )
        for task in (syncing, *others):
            task.add_done_callback(self._watch)
        try:
            await self._ended
            for task in others:
                task.cancel()
            await self.barrier()
            self.logs.apply_journaled()
            self._syncs.stop()
            await syncing
        finally:
            self._cycle.stop()
            if self._review is not None:
                self._review.cancel()
            for task in (syncing, *others):
                task.cancel()
            if self._writer is not None:
                self._writer.stop()
                self._writer.close()
        if self._writing is not None:
            await self._writing

    def stop(self) -> None:
        """Finish what was requested before this call; :meth:`run` then returns."""
        if not self._ended.done():
            self._ended.set_result(None)

    def waits(self) -> list[DiskWait]:
        """Return what the threads are waiting for."""
        return self._syncs.waits() + (self._writer.waits() if self._writer else [])

    def _watch(self, work: asyncio.Future[None]) -> None:
        if not work.cancelled():
            self._guard(work.result)

    def _guard(self, call: Callable[..., object], *arguments: object) -> None:
        try:
            call(*arguments)
        except BaseException as error:
            if self._ended.done():
                raise
            self._ended.set_exception(error)

    # --- Barriers ---

    async def barrier(self, *, with_background: bool = True) -> None:
        """Wait until all earlier requests have completed and their results are delivered.

        Without ``with_background``, the syncs of replicas that are not in sync may still wait.
        """
        postponed = self._cycle.enter_barrier()
        try:
            for flushes in postponed:
                self.logs.sync(flushes)
            await self._round_finished()
            self._begin_round()
            await self._round_finished()
            await self._syncs.barrier(with_background=with_background)
        finally:
            self._cycle.leave_barrier()

    async def _round_finished(self) -> None:
        if self._cycle.state not in BETWEEN_WRITES:
            self._round_waiters.append(finished := self._loop.create_future())
            await finished

    def forget(self, flushes: LogFlushes) -> None:
        """Let no append of a log wait for a round any longer."""
        self.outgoing.forget(flushes)

    # --- Followers ---

    def add_follower(self, sent: SentRounds) -> None:
        """Send rounds to a follower from now on, instead of to its earlier stream."""
        if (earlier := self._followers.get(sent.follower)) is not None:
            earlier.is_open = earlier.has_room = False
        self._followers[sent.follower], sent.is_open = sent, True
        if self.outgoing.release(sent.follower):
            self._pace()

    def remove_follower(self, sent: SentRounds, now_ms: int) -> None:
        """Wait no longer for a stream that has ended; the follower may have opened another."""
        sent.close(now_ms)
        if self._followers.get(sent.follower) is sent:
            del self._followers[sent.follower]
            if self.outgoing.release(sent.follower):
                self._pace()

    # --- 1. Work waits for its round ---

    def add(self, flushes: LogFlushes, awaited: frozenset[BrokerId], size_bytes: int) -> bool:
        """Let an append wait for the next round, unless none of ``awaited`` reads rounds."""
        if awaited.isdisjoint(self._followers):
            return False
        if self.outgoing.add(flushes, awaited, size_bytes, self._loop.time()):
            self._pace()
        return True

    def receive(self, received: ReceivedRound) -> None:
        """Journal the parts of a leader's round that are accepted by the end of this callback."""
        self.incoming.add(received)
        self._gather(self._cycle.on_work())

    def request(self, flushes: LogFlushes) -> None:
        """Have any other append made durable in the next round, or later, as its settings say."""
        cycle = self._cycle
        if flushes not in cycle.gathered:
            if flushes in cycle.after_sync or (
                flushes.log.config.write_caching and not flushes.is_due()
            ):
                return
            if cycle.state not in BETWEEN_WRITES and flushes.log not in self._behind.logs:
                self._behind.add(flushes.log, 0)  # the journal may hang, and memory is bounded
        self._gather(cycle.on_work(flushes))

    def _pace(self) -> None:
        """Begin the outgoing round if it is due, and review the appends that wait in time."""
        outgoing = self.outgoing
        if outgoing.is_due:
            if outgoing.overlap.is_worthwhile and self._cycle.state is RoundState.WRITING:
                self._loop.call_soon(self._guard, self._send_ahead)
            self._gather(self._cycle.on_work())
        if (at_s := outgoing.review_at_s) < self._review_at_s:
            if self._review is not None:
                self._review.cancel()
            self._review_at_s = at_s
            self._review = self._loop.call_at(at_s, self._guard, self._review_outgoing)

    def _review_outgoing(self) -> None:
        now_s = max(self._loop.time(), self._review_at_s)  # A timer may ring a little early.
        self._review, self._review_at_s = None, inf
        self.outgoing.review(now_s)
        if self.outgoing.is_overdue:  # A journal that hangs must not keep records from followers.
            for flushes in self.outgoing.take():
                _partition_of(flushes).replicate()
                self.request(flushes)
        self._pace()

    def _gather(self, gather: Gather | None) -> None:
        if gather is not None:
            self._loop.call_soon(self._guard, self._gathered, gather)

    def _gathered(self, gather: Gather) -> None:
        due_count = len(self.outgoing.waiting) if self.outgoing.is_due else 0
        if further := self._cycle.on_gathered(gather, due_count, self._stopwatch()):
            self._gather(further)
        else:
            self._begin_round()

    # --- 2. A round begins ---

    def _begin_round(self) -> None:
        cycle, outgoing = self._cycle, self.outgoing
        if not cycle.may_begin:
            return
        entry = _Entry(0 if self._checkpoints.has_failed_entry else self._entry_bytes_max)
        if not entry.room_bytes:
            self.incoming.withdraw_all()  # first, because their logs then join this round
        gathered = cycle.begin()
        # What the journal gets before its round would be sent per partition.
        is_needed = outgoing.is_due or cycle.barriers or (gathered and outgoing.has_any(gathered))
        led = outgoing.take() if is_needed else {}
        for flushes in led:
            self._add_led(entry, flushes)
        for flushes in gathered:
            if flushes not in led and entry.add_part(flushes) is None:
                self._flush_otherwise(entry, flushes)
        if entry.ends:
            size_bytes = JOURNAL_ENTRY_BYTES_MAX - entry.room_bytes
            self._behind.add_all(map(_LOG_OF, entry.ends), size_bytes)
        self.incoming.begin_write(entry.buffers, entry.followed, room_bytes=entry.room_bytes)
        if entry.buffers:
            assert self._writer is not None
            cycle.on_writing()
            written = partial(self._written, entry, self._stopwatch())
            self._writer.write(body := b"".join(entry.buffers), written)
            self._instruments.journal_written(len(body))
        else:
            self._acknowledge_incoming()
        if led:
            self._send()

    def _add_led(self, entry: _Entry, flushes: LogFlushes) -> None:
        """Add a leader's new records to the entry, and offer the same bytes to its followers."""
        partition, journaled = flushes.partition, entry.add_part(flushes)
        assert partition is not None, flushes.log
        leader = partition.leadership
        if journaled is None:
            if flushes.log.unflushed_records:
                self._flush_otherwise(entry, flushes)
            partition.replicate()
        elif leader is not None and journaled[1].base_offset == leader.log_end_offset:
            entry.parts[flushes] = part = RoundPart(partition, leader, *journaled, missing=1)
            part.offer()
        else:
            _offer_unsent(flushes)

    def _send_ahead(self) -> None:
        if self._cycle.state is RoundState.WRITING and self.outgoing.may_precede_journal:
            for flushes in self.outgoing.take():
                _offer_unsent(flushes)
                self.request(flushes)
            self._send()

    def _flush_otherwise(self, entry: _Entry, flushes: LogFlushes) -> None:
        """Sync a log, unless a sync is under way after which the journal can take it."""
        log = flushes.log
        can_wait = flushes.syncs and entry.room_bytes > 0 and log.unwritten_bytes
        if can_wait and self._cycle.postpone(flushes):
            self._behind.add(log, 0)
            if flushes.is_awaited:
                self.logs.hurry(flushes)
        else:
            self.logs.sync(flushes)

    def _send(self) -> None:
        now_s, outgoing = self._loop.time(), self.outgoing
        for follower, sent in self._followers.items():
            if sent.joined:
                sent.send()
                if outgoing.overlap.is_worthwhile and outgoing.is_busy(follower):
                    self._instruments.round_overlapped()
                outgoing.on_sent(follower, now_s)

    # --- 3. The journal responds ---

    def _written(self, entry: _Entry, began_s: float, outcome: WriteOutcome) -> None:
        logs = [*entry.ends, *entry.followed]
        self._checkpoints.add_entry(logs, outcome)
        state = self._cycle.on_written(outcome)
        if state is RoundState.DURABLE:
            self._syncs.last_write_s = seconds = self._stopwatch() - began_s
            self._instruments.flush_round_finished(logs=len(logs), seconds=seconds)
            for flushes, end_offset in entry.ends.items():
                flushes.journaled(end_offset, entry.parts.get(flushes))
        elif state is RoundState.DIVERTED:
            self.incoming.withdraw_all()
            for flushes in entry.ends:
                self.logs.sync(flushes)
        else:
            assert isinstance(outcome, WriteFailed), (state, outcome)
            self.incoming.withdraw_all()
            for flushes in entry.ends:
                flushes.failed(outcome.error)
        for part in entry.parts.values():
            part.responded()
        self._acknowledge_incoming()
        self._checkpoints.start_if_due()
        self._gather(self._cycle.finish())
        for finished in self._round_waiters:
            if not finished.done():
                finished.set_result(None)
        self._round_waiters.clear()

    def _acknowledge_incoming(self) -> None:
        if self.incoming.end_write():
            self._gather(self._cycle.on_work())

    # --- 4. A follower responds ---

    def acknowledge(
        self, sent: SentRounds, number: int, excluded: Sequence[ExcludedPart], now_ms: int
    ) -> None:
        """Commit what an acknowledgement completes; raises as :meth:`SentRounds.acknowledge`."""
        sent.acknowledge(number, excluded, now_ms)
        follower, in_flight = sent.follower, len(sent.in_flight)
        is_current = self._followers.get(follower) is sent
        if is_current and self.outgoing.on_acknowledged(follower, in_flight, self._loop.time()):
            self._pace()

    # --- Syncs of single logs ---

    def synced(self, flushes: LogFlushes) -> None:
        """Record that a sync has returned, whatever its result."""
        flushes.syncs -= 1
        if not flushes.syncs:
            self._gather(self._cycle.on_synced(flushes))


def _partition_of(flushes: LogFlushes) -> Partition:
    assert flushes.partition is not None, flushes.log
    return flushes.partition


def _offer_unsent(flushes: LogFlushes) -> None:
    """Offer the followers a part that differs from the journal's, and so does not wait for it."""
    partition = _partition_of(flushes)
    leader = partition.leadership
    if leader and (unsent := flushes.log.part_from(leader.log_end_offset, flushes.key)):
        RoundPart(partition, leader, *unsent).offer()
    else:
        partition.replicate()
