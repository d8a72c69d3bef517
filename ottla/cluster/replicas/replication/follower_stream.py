"""The leader's side of one follower's stream: sends batches as they are appended.

A round is sent by the code that builds it. The *writer*, a task, sends what the send queue has of
other records. The follower's messages are handled in the callback that receives them, except for
begins and heartbeats: those concern many partitions, so a task handles them in slices.

    append ─┬─► round ───────────────────────┬─► message ──► follower
            └─► changes ─► queue ─► writer ──┘                  │
                            leader's high watermark ◄── acknowledgement, credit

A follower may learn of a new leader before that leader does. Its request is then *deferred*,
rechecked with each new cluster image, and rejected only after ``DEFERRED_MS``, because repeated
retries would make leader changes slow.
"""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Executor
from typing import Final, NamedTuple
from uuid import UUID

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.replication.catch_up_slices import CatchUpSlices
from ottla.cluster.replicas.replication.follow_call import FollowCall
from ottla.cluster.replicas.replication.follow_messages import (
    Acknowledgement,
    acknowledgements_of,
    decode_request,
    encode,
    encode_arrivals,
    encode_probe,
)
from ottla.cluster.replicas.replication.send_progress import SendProgress, rejection_of
from ottla.cluster.replicas.replication.send_queue import SendQueue
from ottla.cluster.replicas.replication.throttle import ByteRate
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.cluster.replicas.rounds.sent import SentRounds
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.scheduler import Work, paced
from ottla.model.errors import InvalidRequestError, OffsetOutOfRangeError, OttlaError
from ottla.model.ids import LeaderEpoch, Offset, TopicId
from ottla.model.limits import LOGS_PER_DIRECTORY_MAX
from ottla.replication.confirmation import Probes
from ottla.replication.leader import IsrMember
from ottla.v1.replication_pb2 import (
    DivergingEpoch,
    FollowedPartition,
    FollowPartition,
    FollowRequest,
)

DEFERRED_MS: Final = 500
"""How long a follower that may be ahead of our metadata waits for us: several round trips to the
controller."""


_TOPIC_ID_BYTES: Final = 16


class _Deferred(NamedTuple):
    requested: FollowPartition
    until_s: float
    """The deadline, by the event loop's clock."""


class FollowerStream:
    """The leader's side of one follower's call."""

    def __init__(
        self,
        follower: IsrMember,
        call: FollowCall,
        *,
        find: Callable[[TopicId, int], Partition],
        is_ahead: Callable[[TopicId, int, LeaderEpoch], bool],
        clock: Clock,
        readers: Executor,
        catch_up_rate: ByteRate,
        rounds: Rounds,
        confirmed: Callable[[], None] = lambda: None,
        space_reported: Callable[[int], None] = lambda _rejected_uses: None,
    ) -> None:
        """Serve the ``call`` of ``follower``; ``readers`` are the threads for reads from the disk.

        ``find`` returns a hosted partition, or raises why there is none. ``is_ahead`` returns
        whether a follower with a given leader epoch may have newer metadata than this broker.
        ``catch_up_rate`` limits the catch-up queues of all streams.
        ``confirmed`` is called when the follower has echoed a probe, or begun partitions, and
        ``space_reported`` with what its disk rejects, while that is anything.
        """
        self.follower: Final = follower
        self._call = call
        self.probes: Final = Probes()
        self._confirmed = confirmed
        self._space_reported = space_reported
        self._find = find
        self._clock = clock
        self._is_ahead = is_ahead
        self._loop = asyncio.get_running_loop()
        self._send_queue = SendQueue(
            send=call.send,
            readers=readers,
            failed=self._reject,
            catch_up_rate=catch_up_rate,
            slices=CatchUpSlices(),
        )
        self._rounds = rounds
        self._sent_rounds = SentRounds(follower.broker_id, self._send_queue)
        self._partitions: dict[int, SendProgress] = {}
        self._deferred: dict[int, _Deferred] = {}
        self._deferred_timer: asyncio.TimerHandle | None = None
        self._ended: asyncio.Future[None] = may_go_unretrieved(self._loop.create_future())
        self._is_full = False
        self._indexing: frozenset[int] = frozenset()
        """The handles whose key index is far behind at the follower."""

    def __repr__(self) -> str:
        return (
            f"<FollowerStream of broker {self.follower.broker_id}: {len(self._partitions)} begun, "
            f"{len(self._deferred)} deferred, {self._send_queue}>"
        )

    # --- Start and end ---

    async def run(self, first: FollowRequest) -> None:
        """Serve from the message ``first`` on, until the follower closes its side.

        Raises the reason given to :meth:`end`, and the errors of invalid messages, reads and
        writes.
        """
        self._rounds.add_follower(self._sent_rounds)
        reader = asyncio.create_task(self._read(first))
        writer = asyncio.create_task(self._write())
        try:
            await asyncio.wait({reader, writer, self._ended}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._close()
            reader.cancel()
            writer.cancel()
            await asyncio.gather(reader, writer, return_exceptions=True)
        ends: tuple[asyncio.Future[None], ...] = (self._ended, reader, writer)
        for end in ends:
            if end.done() and not end.cancelled():
                end.result()

    def end(self, reason: OttlaError) -> None:
        """End the call; :meth:`run` raises ``reason``."""
        if not self._ended.done():
            self._ended.set_exception(reason)

    def _close(self) -> None:
        """Remove this stream; the leaders keep the follower's progress."""
        for handle in list(self._partitions):
            self._drop(handle)
        self._deferred.clear()
        self._rounds.remove_follower(self._sent_rounds, self._clock.now_ms())
        self._send_queue.close()
        if self._deferred_timer is not None:
            self._deferred_timer.cancel()
        if not self._ended.done():
            self._ended.cancel()

    async def _read(self, first: FollowRequest) -> None:
        await self._handle_in_slices(first)
        while (message := await self._call.receive(self._handle_at_once)) is not None:
            await self._handle_in_slices(decode_request(message))

    async def _write(self) -> None:
        while not self._ended.done():
            await self._call.writable()
            message = await self._send_queue.next_response()
            if not isinstance(message, bytes):
                message = encode(message)
                self._sent_rounds.measure_room()
            self._call.send(message)
            await asyncio.sleep(0)  # Neither wait above may have returned to the event loop.

    # --- Metadata ---

    def image_published(self) -> None:
        """Commit what waited for a smaller in-sync set, and retry what was requested too early."""
        self._sent_rounds.report_waiting(self._clock.now_ms())
        for deferred in list(self._deferred.values()):
            self._begin(deferred.requested, until_s=deferred.until_s)

    # --- Confirmation of leadership ---

    def follows(self, partition: Partition) -> bool:
        """Whether the follower replicates ``partition`` on this stream, in the current epoch."""
        return any(
            isinstance(progress, SendProgress)
            and progress.leadership is partition.leadership
            and self._partitions.get(progress.handle) is progress
            for progress in partition.followers
        )

    def probe(self, ticket: int) -> None:
        """Ask the follower to echo ``ticket``, unless a probe is in flight."""
        if self.probes.begin(ticket):
            self._send_queue.send_next(encode_probe(ticket))

    # --- Messages from the follower ---

    def _handle_at_once(self, message: memoryview) -> bool:
        if self._ended.done():
            return True  # The reader has yet to be cancelled.
        request = decode_request(message)
        if request.alive or request.begin:
            return False
        self._handle_before_begins(request)
        self._handle_after_begins(request)
        return True

    async def _handle_in_slices(self, request: FollowRequest) -> None:
        self._handle_before_begins(request)
        if request.begin:
            await self._begin_all(request.begin)
        self._handle_after_begins(request)
        if request.alive:
            await self._fetched_all()

    def _handle_before_begins(self, request: FollowRequest) -> None:
        if request.HasField("indexing"):  # before whatever could let a partition join
            self._note_indexing(frozenset(request.indexing.handles))
        if number := request.acknowledged_round:
            self._rounds.acknowledge(
                self._sent_rounds, number, request.excluded, self._clock.now_ms()
            )

    def _handle_after_begins(self, request: FollowRequest) -> None:
        for handle in request.end:
            self._deferred.pop(handle, None)
            self._drop(handle)
        if request.packed_acknowledgements or request.acknowledgements:
            self._acknowledge(acknowledgements_of(request))
        self._send_queue.acknowledged()
        if request.echoed_probe:  # only after the partitions that have ended are dropped
            self.probes.echo(request.echoed_probe)
            self._confirmed()
        self._apply_limits(request)

    def _apply_limits(self, request: FollowRequest) -> None:
        if request.HasField("catch_up_bytes_per_second"):
            self._limit_catch_up(request.catch_up_bytes_per_second)
        if request.rejected_uses or self._is_full:
            self._is_full = bool(request.rejected_uses)
            self._space_reported(request.rejected_uses)
        if request.credit_bytes:
            self._send_queue.grant(request.credit_bytes)
            self._sent_rounds.measure_room()

    def _note_indexing(self, handles: frozenset[int]) -> None:
        """The leaders learn of it with the next acknowledgement or heartbeat."""
        for handle in handles ^ self._indexing:
            if (progress := self._partitions.get(handle)) is not None:
                progress.fetch.is_indexing = handle in handles
        self._indexing = handles

    async def _begin_all(self, partitions: Sequence[FollowPartition]) -> None:
        async for requested in paced(partitions, Work.BROKER):
            self._begin(requested, until_s=self._loop.time() + DEFERRED_MS / 1000)
        self._confirmed()

    def _begin(self, requested: FollowPartition, *, until_s: float) -> None:
        self._deferred.pop(requested.handle, None)
        self._drop(requested.handle)
        if len(self._partitions) >= LOGS_PER_DIRECTORY_MAX:
            raise InvalidRequestError(
                f"a follower can replicate at most {LOGS_PER_DIRECTORY_MAX} partitions from one "
                "leader"
            )
        topic_id = _topic_id(requested)
        epoch = LeaderEpoch(requested.leader_epoch)
        try:
            partition, queue = self._find(topic_id, requested.partition), self._send_queue
            progress = SendProgress(
                partition,
                requested,
                self.follower,
                changes=queue.changes,
                updates=queue.updates,
                sent_rounds=self._sent_rounds,
            )
            self._add(progress, requested)
        except OttlaError as error:
            may_wait = self._is_ahead(topic_id, requested.partition, epoch)
            if may_wait and self._loop.time() < until_s:
                self._defer(_Deferred(requested, until_s))
            else:
                self._reject_request(requested, error)

    def _add(self, progress: SendProgress, requested: FollowPartition) -> None:
        """Start sending if both logs agree; otherwise respond where they diverge."""
        progress.fetch.is_indexing = requested.handle in self._indexing
        last_epoch = requested.last_fetched_epoch
        parts_at = progress.begin(LeaderEpoch(last_epoch) if last_epoch >= 0 else None)
        if parts_at is not None:
            diverging = DivergingEpoch(epoch=parts_at.epoch, end_offset=parts_at.end_offset)
            self._send_queue.reject(
                FollowedPartition(
                    handle=requested.handle,
                    generation=requested.generation,
                    diverging=diverging,
                    high_watermark=progress.partition.high_watermark,
                    log_start_offset=progress.partition.log.log_start_offset,
                )
            )
            return
        self._partitions[requested.handle] = progress
        progress.partition.followers[progress] = None
        progress.changes.add(progress)
        arrivals = progress.partition.log.arrivals
        if requested.reads_arrivals and requested.fetch_offset < arrivals.end_offset:
            self._send_queue.send_next(encode_arrivals(requested, arrivals.marks))

    def _acknowledge(self, acknowledgements: Iterable[Acknowledgement]) -> None:
        partitions, now_ms = self._partitions, self._clock.now_ms()
        for handle, generation, end_offset, log_start_offset in acknowledgements:
            if (
                handle not in partitions
                or (progress := partitions[handle]).generation != generation
            ):
                self._acknowledge_deferred(handle, generation, end_offset, log_start_offset)
                continue
            progress.updates = self._send_queue.updates
            try:
                progress.acknowledge(end_offset, log_start_offset, now_ms)
            except OttlaError as error:
                self._reject(progress, error)
                continue
            leader = progress.partition.leadership
            if leader is None or leader.awaited is not progress.awaited:
                self._send_queue.reclassify(progress)

    def _acknowledge_deferred(
        self, handle: int, generation: int, end_offset: Offset, log_start_offset: Offset | None
    ) -> None:
        deferred = self._deferred.get(handle)
        if deferred is not None and deferred.requested.generation == generation:
            # The follower will not repeat it, because it considers the partition begun.
            requested = deferred.requested
            requested.durable_end_offset = max(requested.durable_end_offset, end_offset)
            if log_start_offset is not None:
                requested.log_start_offset = log_start_offset
        # Otherwise it has crossed the rejection that ended the partition.

    def _limit_catch_up(self, bytes_per_second: int) -> None:
        if bytes_per_second < 0:
            raise InvalidRequestError(
                f"{bytes_per_second} bytes per second is not a valid rate; use 0 for no limit"
            )
        self._send_queue.limit_catch_up(bytes_per_second or None)

    async def _fetched_all(self) -> None:
        async for progress in paced(list(self._partitions.values()), Work.BROKER):
            if progress.is_removed or progress.fetched_again():
                continue
            try:
                progress.fetched()
            except OttlaError as error:
                self._reject(progress, error)
            else:
                # Retention raises the log start without calling this.
                progress.changes.add(progress)

    # --- Rejections ---

    def _reject(self, progress: SendProgress, error: OttlaError) -> None:
        """Stop sending a partition, and tell the follower why."""
        self._drop(progress.handle)
        self._send_rejection(progress, error, progress.partition)

    def _reject_request(self, requested: FollowPartition, error: OttlaError) -> None:
        """Tell the follower why a partition is not sent."""
        try:
            partition = self._find(_topic_id(requested), requested.partition)
        except OttlaError:
            partition = None
        self._send_rejection(requested, error, partition)

    def _send_rejection(
        self, of: SendProgress | FollowPartition, error: OttlaError, partition: Partition | None
    ) -> None:
        rejection = rejection_of(of.handle, of.generation, error)
        if partition is not None:
            log = partition.log
            rejection.log_start_offset = log.log_start_offset
            if partition.archive is not None and isinstance(error, OffsetOutOfRangeError):
                # If the follower leads later, it must recognise retries of archived batches.
                rejection.producer_snapshot, rejection.earlier_batches = log.producer_states.before(
                    log.log_start_offset, high_watermark=partition.high_watermark
                )
        self._send_queue.reject(rejection)

    def _drop(self, handle: int) -> None:
        progress = self._partitions.pop(handle, None)
        if progress is not None:
            del progress.partition.followers[progress]
            self._send_queue.forget(progress)

    # --- Deferred requests ---

    def _defer(self, deferred: _Deferred) -> None:
        if len(self._deferred) >= LOGS_PER_DIRECTORY_MAX:
            raise InvalidRequestError("a follower requested more partitions than a broker can have")
        self._deferred[deferred.requested.handle] = deferred
        if self._deferred_timer is None:
            self._deferred_timer = self._loop.call_at(deferred.until_s, self._expire_deferred)

    def _expire_deferred(self) -> None:
        """Reject the deferred requests that have expired, and keep waiting for the others."""
        self._deferred_timer = None
        now_s = self._loop.time()
        for deferred in list(self._deferred.values()):
            if deferred.until_s <= now_s:
                self._begin(deferred.requested, until_s=deferred.until_s)
        if self._deferred and self._deferred_timer is None:
            first_s = min(deferred.until_s for deferred in self._deferred.values())
            self._deferred_timer = self._loop.call_at(first_s, self._expire_deferred)


def _topic_id(requested: FollowPartition) -> TopicId:
    if len(requested.topic_id) != _TOPIC_ID_BYTES:
        raise InvalidRequestError(
            f"a topic id has {len(requested.topic_id)} bytes instead of {_TOPIC_ID_BYTES}"
        )
    return TopicId(UUID(bytes=requested.topic_id))
