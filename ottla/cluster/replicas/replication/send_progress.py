"""One partition in a follower's stream: how far it has been sent, and how far acknowledged.

    log start      acknowledged        sent to          log end offset
    v              v                   v                v
    [ ............ | ... in flight ... | ... to send ... ]
                   on the follower's disk

Sending begins once both logs have been compared and agree. The follower's acknowledgements, and its
heartbeats, which repeat the last acknowledgement, become inputs of the partition's leader. If the
leader rejects one, the partition is no longer sent.
"""

import asyncio
from typing import Final, cast

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.recent_appends import RecentRead
from ottla.cluster.replicas.partitions.sent import Sent
from ottla.cluster.replicas.replication.divergence import divergence
from ottla.cluster.replicas.replication.follow_messages import Response
from ottla.cluster.replicas.rounds.part import RoundPart
from ottla.cluster.replicas.rounds.pending import Pending
from ottla.cluster.replicas.rounds.sent import SentRounds
from ottla.common.record.batch import read_header
from ottla.model.errors import InvalidRequestError, OffsetOutOfRangeError, OttlaError
from ottla.model.ids import NO_OFFSET, BrokerId, LeaderEpoch, Offset
from ottla.model.limits import FOLLOW_MESSAGE_BYTES_MAX, ORDINARY_REQUEST_BYTES
from ottla.model.replacing import replace
from ottla.replication.leader import FollowerFetched, IsrMember, PartitionLeader
from ottla.storage.log.leader_epochs import EpochEnd
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.reader import LogRead
from ottla.storage.segment.tail import HeldBatches
from ottla.v1.replication_pb2 import FollowedPartition, FollowPartition
from ottla.v1.types_pb2 import Error

MESSAGE_CHARACTERS_MAX: Final = 500
"""The longest error message, which may be sent for thousands of partitions at once."""

_ZERO: Final = Offset(0)

type Read = HeldBatches | RecentRead | LogRead


class PiecesToSend:
    """A large batch that is sent to a follower in pieces, so that neither broker pauses.

    On a slow machine, copying fifty megabytes into and out of a message blocks an event loop for as
    long as a broker's session lasts. So a batch larger than an ordinary request is read on a
    thread, and its pieces alternate with other messages.
    """

    __slots__ = ("_at", "_read", "_view")

    def __init__(self, read: LogRead) -> None:
        """Send what was read, which is one batch."""
        self._read = read
        self._view = memoryview(read.records)
        self._at = 0

    @property
    def rest_bytes(self) -> int:
        """The bytes that were not taken yet."""
        return len(self._view) - self._at

    def take(self, size_bytes: int) -> LogRead:
        """Return the next piece."""
        assert size_bytes > 0, size_bytes
        piece = self._view[self._at : self._at + size_bytes]
        self._at += len(piece)
        return replace(self._read, records=piece)


class SendProgress:
    """How far one partition has been sent to one follower, and acknowledged by it."""

    __slots__ = (
        "_large",
        "_retained_from",
        "_sent_log_start",
        "_sent_replicated_offset",
        "_sent_rounds",
        "awaited",
        "batch_bytes",
        "changes",
        "cold_read",
        "fetch",
        "generation",
        "handle",
        "is_catching_up",
        "is_queued",
        "is_removed",
        "leadership",
        "next_offset",
        "partition",
        "sent_high_watermark",
        "updates",
    )

    def __init__(
        self,
        partition: Partition,
        requested: FollowPartition,
        follower: IsrMember,
        *,
        changes: Pending[SendProgress],
        updates: Pending[SendProgress],
        sent_rounds: SentRounds,
    ) -> None:
        """Prepare to send the partition that ``follower`` has requested; see :meth:`begin`."""
        self.partition = partition
        self.changes = changes
        self.updates = updates
        self.handle = requested.handle
        self.generation = requested.generation
        self.is_queued = False
        """Whether the partition waits for its turn, or for a read from the disk."""
        self.is_removed = False
        """Whether the stream no longer sends the partition."""
        self.is_catching_up = requested.catching_up
        """Whether its follower is catching up, and so may be throttled."""
        self.awaited: frozenset[BrokerId] = frozenset()
        """The leader's awaited followers at the last :meth:`decide_is_catching_up`."""
        self.cold_read: asyncio.Future[LogRead | None] | None = None
        """The running or finished read of the next batches from the disk."""
        self._sent_rounds = sent_rounds
        self.batch_bytes: int | None = None
        """The size of the first batch in the last read from a segment."""
        self._large: PiecesToSend | None = None
        """The next batch, if a piece of it was sent."""
        self.leadership: PartitionLeader | None = None
        """The leadership under which sending began."""
        self.next_offset = Offset(requested.fetch_offset)
        acknowledged = requested.fetch_offset
        if not partition.settings.log.write_caching:
            acknowledged = min(acknowledged, requested.durable_end_offset)
        self.fetch: Final = FollowerFetched(
            *follower,
            LeaderEpoch(requested.leader_epoch),
            Offset(acknowledged),
            Offset(requested.log_start_offset) if requested.HasField("log_start_offset") else None,
        )
        """What the follower has acknowledged, which the leader may not have been told yet."""
        self.sent_high_watermark = NO_OFFSET
        self._sent_log_start = NO_OFFSET
        self._sent_replicated_offset = Offset(0)
        self._retained_from = self.next_offset

    def __repr__(self) -> str:
        return (
            f"<SendProgress of {self.partition.topic_partition} to broker "
            f"{self.fetch.replica}: sent to {self.next_offset}, acknowledged to "
            f"{self.fetch.fetch_offset}>"
        )

    # --- Messages from the follower ---

    def begin(self, last_fetched_epoch: LeaderEpoch | None) -> EpochEnd | None:
        """Compare the logs, and report the follower to the leader if they agree.

        Otherwise returns where they diverge, and nothing can be sent.

        Raises:
            NotLeaderOrFollowerError, FencedLeaderEpochError, UnknownLeaderEpochError: the follower
                is wrong about who leads, or we are.
            OffsetOutOfRangeError: the follower has to begin at our log start.
            StaleBrokerEpochError: the follower has been restarted since.
            InvalidRequestError: the offsets contradict each other.
        """
        self.partition.check_leader_epoch(self.fetch.leader_epoch)
        if self.fetch.fetch_offset < 0:
            raise InvalidRequestError(
                f"a follower reported {self.fetch.fetch_offset} as its durable end offset of "
                f"{self.partition.topic_partition}; it must be 0 or more"
            )
        parts_at = divergence(
            self.partition.log,
            fetch_offset=self.next_offset,
            last_fetched_epoch=last_fetched_epoch,
            may_have_diverged=self.partition.had_unclean_election
            and self.fetch.replica not in self.partition.leader.isr,
        )
        if parts_at is None:
            self.fetched()
            self.leadership = self.partition.leader
            self._retained_from = self.leadership.retained_from(self.fetch.replica)
        return parts_at

    def acknowledge(
        self, end_offset: Offset, log_start_offset: Offset | None, now_ms: int | None
    ) -> None:
        """Record that the follower has synced up to ``end_offset``, and step the leader.

        ``log_start_offset`` is its durable log start offset, or ``None`` if it reports none.
        ``now_ms`` and the errors are those of :meth:`Partition.step_leader`.
        """
        if end_offset > self.next_offset:
            raise OffsetOutOfRangeError(
                f"a follower acknowledged {self.partition.topic_partition} up to offset "
                f"{end_offset}, but was only sent records below {self.next_offset}"
            )
        fetch = self.fetch
        fetch.fetch_offset = max(fetch.fetch_offset, end_offset)
        if log_start_offset is not None:
            fetch.log_start_offset = log_start_offset
        self.partition.step_leader(fetch, now_ms)

    def fetched(self) -> None:
        """Step a heartbeat of the follower, which repeats its last acknowledgement."""
        self.acknowledge(self.fetch.fetch_offset, None, None)

    def fetched_again(self) -> bool:
        """Act as :meth:`fetched` if neither end has anything new; return whether that was so."""
        return (
            self.partition.log.log_start_offset == self._sent_log_start
            and self._replicated_offset() == self._sent_replicated_offset
            and self.partition.fetched_again(self.fetch)
        )

    # --- Sending ---

    def join(self, part: RoundPart) -> bool:
        """Send ``part`` with its round if that is possible, and its records otherwise."""
        if (
            self._sent_rounds.has_room
            and self.next_offset == part.batches.base_offset
            and self.leadership is part.leader
            and self.fetch.replica in part.leader.awaited
            and not self.is_queued
        ):
            self.next_offset = part.batches.next_offset
            self._sent_rounds.joined[self] = part
            return True
        self.changes.add(self)
        return False

    @property
    def end_offset(self) -> Offset:
        """The end of the records that may be sent: later ones wait for their round."""
        assert self.leadership is not None, self
        return self.leadership.log_end_offset

    @property
    def has_more(self) -> bool:
        """Whether there are records to send."""
        return self.end_offset > self.next_offset

    @property
    def is_reading(self) -> bool:
        """Whether a thread is reading the next batches."""
        return self.cold_read is not None and not self.cold_read.done()

    @property
    def holds_read(self) -> bool:
        """Whether some of the batches that a thread has read are not sent yet."""
        return self.cold_read is not None or self._large is not None

    @property
    def has_updates(self) -> bool:
        """Whether one of the partition's offsets has changed since it was last sent."""
        partition, leader = self.partition, self.partition.leadership
        return leader is not None and (
            leader.high_watermark != self.sent_high_watermark
            or partition.log.log_start_offset != self._sent_log_start
            or self._replicated_offset() != self._sent_replicated_offset
        )

    def decide_is_catching_up(self) -> bool:
        """Return the new value of :attr:`is_catching_up`, and remember the leader's view.

        A follower is never catching up while commits wait for it, and is again once they stop.
        """
        if self.cold_read is not None and self.is_reading:
            return self.is_catching_up  # it changes queues when the thread is done
        leader, follower = self.partition.leadership, self.fetch.replica
        if leader is None:
            return False
        was_awaited, self.awaited = follower in self.awaited, leader.awaited
        return follower not in leader.awaited and (self.is_catching_up or was_awaited)

    def _replicated_offset(self) -> Offset:
        """Return the replicated offset if compaction needs it; other topics save the messages."""
        partition = self.partition
        if partition.settings.is_compacted and partition.is_leader:
            return partition.released_offset
        return _ZERO

    def read(self, *, max_bytes: int, minimum_one: bool) -> Read | None:
        """Read the next batches; ``None`` if they must be read from the disk first.

        Raises:
            NotLeaderOrFollowerError, FencedLeaderEpochError: we lead no more, or in another epoch.
            OffsetOutOfRangeError: what follows was deleted.
            StorageError: the disk failed.
        """
        partition, log = self.partition, self.partition.log
        if partition.leadership is not self.leadership:
            partition.check_leader_epoch(self.fetch.leader_epoch)
        if (
            self.cold_read is None
            and self._large is None
            and self.next_offset >= log.log_start_offset
        ):
            held = log.segments.active.log.read_tail(self.next_offset, self.end_offset, max_bytes)
            if held is not None:
                return held
        try:
            return self._read(max_bytes=max_bytes, minimum_one=minimum_one)
        except DamagedLogError as error:
            self.partition.damage_found(error)
            raise

    def _read(self, *, max_bytes: int, minimum_one: bool) -> LogRead | RecentRead | None:
        if self._large is not None:
            return self._large.take(max_bytes)
        if self.cold_read is not None:
            read = self.cold_read.result()
            assert read is not None, "a read that may wait does not give up"
            if len(read.records) > max_bytes and not minimum_one:
                return LogRead(
                    records=b"", base_offset=self.next_offset, next_offset=self.next_offset
                )
            self.cold_read = None
            if len(read.records) <= ORDINARY_REQUEST_BYTES:
                return read
            self._large = PiecesToSend(read)
            return self._large.take(max_bytes)
        cached = self._read_cached(max_bytes)
        if cached is None or cached.records or not (minimum_one and self.has_more):
            return cached
        return self._read_larger_than(max_bytes)

    def _read_larger_than(self, max_bytes: int) -> LogRead | RecentRead | None:
        """Read a batch that exceeds ``max_bytes``; ``None`` if it is larger than any message.

        The catch-up queue may be throttled, so it gets less than twice the batch's size.
        """
        while max_bytes < FOLLOW_MESSAGE_BYTES_MAX:
            twice = min(2 * max_bytes, FOLLOW_MESSAGE_BYTES_MAX)
            max_bytes = twice if self.is_catching_up else FOLLOW_MESSAGE_BYTES_MAX
            cached = self._read_cached(max_bytes)
            if cached is None or cached.records:
                return cached
        return None

    def _read_cached(self, max_bytes: int) -> LogRead | RecentRead | None:
        log = self.partition.log
        return self.partition.take_recent(self.next_offset, max_bytes=max_bytes) or log.read(
            self.next_offset,
            max_bytes=max_bytes,
            end_offset=self.end_offset,
            minimum_one=False,
            cached_only=True,
        )

    def read_cold(self, *, max_bytes: int) -> LogRead | None:
        """Read the next batches from the disk, on another thread. Raises as :meth:`read`."""
        log = self.partition.log
        return log.read(self.next_offset, max_bytes=max_bytes, end_offset=self.end_offset)

    def put(self, response: Response, read: Read | None) -> None:
        """Add to ``response`` what was read, or the offsets alone; while this broker leads."""
        partition, leader = self.partition, self.partition.leadership
        assert leader is not None, self
        self.sent_high_watermark = leader.high_watermark
        self._sent_log_start = partition.log.log_start_offset
        self._sent_replicated_offset = (
            partition.released_offset if partition.settings.is_compacted else _ZERO
        )
        sent = Sent(
            self.handle,
            self.generation,
            self.sent_high_watermark,
            self._sent_log_start,
            self._sent_replicated_offset,
            self._retained_from,
        )
        response.append(sent)
        if read is not None:
            sent.records = read.records
            if self._large is not None:
                self.batch_bytes = FOLLOW_MESSAGE_BYTES_MAX
                sent.rest_bytes = self._large.rest_bytes
                if sent.rest_bytes:
                    return
                self._large = None
            elif isinstance(read, LogRead):
                self.batch_bytes = read_header(read.records).size_bytes
            self.next_offset = Offset(read.next_offset)


def rejection_of(handle: int, generation: int, error: OttlaError) -> FollowedPartition:
    """Return the response that rejects a partition, with the reason."""
    return FollowedPartition(
        handle=handle,
        generation=generation,
        error=Error(
            code=cast("Error.Code", error.code),
            message=str(error)[:MESSAGE_CHARACTERS_MAX],
            retriable=error.retriable,
        ),
    )
