"""One partition in a follower's stream: how far it has been sent, and how far acknowledged.

    log start      acknowledged        sent to          log end offset
    v              v                   v                v
    [ ............ | ... in flight ... | ... to send ... ]
                   on the follower's disk

Sending begins once both logs have been compared and agree. The follower's acknowledgements, and its
heartbeats, which repeat the last acknowledgement, become inputs of the partition's leader. If the
leader rejects one, the partition is no longer sent.
"""

from __future__ import annotations

import asyncio
from typing import Final, TypeAlias, cast

from ottla.cluster.partitions.partition import Partition
from ottla.cluster.partitions.pending import Pending
from ottla.cluster.partitions.recent_appends import RecentRead
from ottla.cluster.partitions.sent import Sent
from ottla.cluster.replication.divergence import divergence
from ottla.cluster.replication.follow_messages import Response
from ottla.model.errors import InvalidRequestError, OffsetOutOfRangeError, OttlaError
from ottla.model.ids import NO_OFFSET, BrokerId, LeaderEpoch, Offset
from ottla.model.limits import FOLLOW_MESSAGE_BYTES_MAX, ORDINARY_REQUEST_BYTES
from ottla.model.replacing import replace
from ottla.replication.leader import FollowerFetched, IsrMember, PartitionLeader
from ottla.storage.log.leader_epochs import EpochEnd
from ottla.storage.log_config import INT64_MAX
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.reader import LogRead
from ottla.storage.segment.tail import HeldBatches
from ottla.v1.replication_pb2 import FollowedPartition, FollowPartition
from ottla.v1.types_pb2 import Error

MESSAGE_CHARACTERS_MAX: Final = 500
"""Of one error: it may be sent for thousands of partitions at once."""

_ZERO: Final = Offset(0)

Read: TypeAlias = HeldBatches | RecentRead | LogRead


class PiecesToSend:
    """A large batch on its way to a follower: in pieces, so that neither end stands still for it.

    Copying fifty megabytes into a message, and out of it, holds an event loop for as long as a
    session between brokers can bear on a slow machine. So what is larger than an ordinary request
    is read on a thread, and travels among other messages.
    """

    __slots__ = ("_at", "_read", "_view")

    def __init__(self, read: LogRead) -> None:
        """Send what was read, which is one batch."""
        self._read = read
        self._view = memoryview(read.records)
        self._at = 0

    @property
    def rest_bytes(self) -> int:
        """How much was not taken yet."""
        return len(self._view) - self._at

    def take(self, size_bytes: int) -> LogRead:
        """Return the next piece."""
        assert size_bytes > 0, size_bytes
        piece = self._view[self._at : self._at + size_bytes]
        self._at += len(piece)
        return replace(self._read, records=piece)


class SendProgress:
    """See the module."""

    __slots__ = (
        "_acknowledged",
        "_follower",
        "_large",
        "_last_fetch",
        "_leader_epoch",
        "_log_start_offset",
        "_retained_from",
        "_sent_high_watermark",
        "_sent_log_start",
        "_sent_replicated_offset",
        "awaited",
        "changes",
        "cold_read",
        "generation",
        "handle",
        "is_behind",
        "is_queued",
        "is_removed",
        "leadership",
        "next_offset",
        "partition",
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
    ) -> None:
        """Prepare to copy what ``follower`` has requested for; :meth:`begin` does the rest."""
        self.partition = partition
        self.changes = changes
        self.updates = updates
        self.handle = requested.handle
        self.generation = requested.generation
        self.is_queued = False
        """Whether it waits for its turn, or for the disk on its behalf."""
        self.is_removed = False
        """Whether nothing more is to be sent of it."""
        self.is_behind = requested.catching_up
        """Whether its follower is catching up, and so may be throttled."""
        self.awaited: frozenset[BrokerId] = frozenset()
        """The leader's awaited followers when :meth:`decide_is_behind` last looked."""
        self.cold_read: asyncio.Future[LogRead | None] | None = None
        """What follows, being read from the disk, or read."""
        self._follower = follower
        self._large: PiecesToSend | None = None
        """The batch that follows, if a part of it was sent."""
        self.leadership: PartitionLeader | None = None
        """The leadership under which it began."""
        self._leader_epoch = LeaderEpoch(requested.leader_epoch)
        self.next_offset = Offset(requested.fetch_offset)
        self._acknowledged = Offset(
            requested.fetch_offset
            if partition.settings.log.write_caching
            else min(requested.fetch_offset, requested.durable_end_offset)
        )
        self._log_start_offset = (
            Offset(requested.log_start_offset) if requested.HasField("log_start_offset") else None
        )
        self._last_fetch: FollowerFetched | None = None
        self._sent_high_watermark = NO_OFFSET
        self._sent_log_start = NO_OFFSET
        self._sent_replicated_offset = Offset(0)
        self._retained_from = self.next_offset

    def __repr__(self) -> str:
        return (
            f"<SendProgress of {self.partition.topic_partition} to broker "
            f"{self._follower.broker_id}: sent to {self.next_offset}, acknowledged to "
            f"{self._acknowledged}>"
        )

    # --- Messages of the follower -

    def begin(self, last_fetched_epoch: LeaderEpoch | None) -> EpochEnd | None:
        """Compare the logs, and let the leader know of the follower if they agree.

        Returns where they part if they do not; nothing can be copied then.

        Raises:
            NotLeaderOrFollowerError, FencedLeaderEpochError, UnknownLeaderEpochError: the follower
                is wrong about who leads, or we are.
            OffsetOutOfRangeError: the follower has to begin at our log start.
            StaleBrokerEpochError: the follower has been restarted since.
            InvalidRequestError: the offsets contradict each other.
        """
        self.partition.check_leader_epoch(self._leader_epoch)
        if self._acknowledged < 0:
            raise InvalidRequestError(
                f"a follower reported {self._acknowledged} as its durable end offset of "
                f"{self.partition.topic_partition}; it must be 0 or more"
            )
        parts_at = divergence(
            self.partition.log,
            fetch_offset=self.next_offset,
            last_fetched_epoch=last_fetched_epoch,
            may_have_diverged=self.partition.had_unclean_election
            and self._follower.broker_id not in self.partition.leader.isr,
        )
        if parts_at is None:
            self.fetched()
            self.leadership = self.partition.leader
            self._retained_from = self.leadership.retained_from(self._follower.broker_id)
        return parts_at

    def acknowledge(
        self, end_offset: Offset, log_start_offset: Offset | None, now_ms: int | None
    ) -> None:
        """Take note that what is below ``end_offset`` is durable there, and step the leader.

        Its log begins at ``log_start_offset``, whatever happens; ``None``: not reported.
        ``now_ms`` is for :meth:`Partition.step_leader`. Raises what that does.
        """
        if end_offset > self.next_offset:
            raise OffsetOutOfRangeError(
                f"a follower acknowledged {self.partition.topic_partition} up to offset "
                f"{end_offset}, but was only sent records below {self.next_offset}"
            )
        if end_offset > self._acknowledged:  # noqa: PLR1730 -- no call
            self._acknowledged = end_offset
        if log_start_offset is not None:
            self._log_start_offset = log_start_offset
        broker_id, broker_epoch = self._follower
        self._last_fetch = FollowerFetched(
            broker_id, broker_epoch, self._leader_epoch, self._acknowledged, self._log_start_offset
        )
        self.partition.step_leader(self._last_fetch, now_ms)

    def fetched(self) -> None:
        """Step a heartbeat of the follower, which repeats its last acknowledgement."""
        self.acknowledge(self._acknowledged, None, None)

    def fetched_again(self) -> bool:
        """Like :meth:`fetched`, if neither end has anything new; return whether that was so."""
        return (
            self._last_fetch is not None
            and self.partition.log.log_start_offset == self._sent_log_start
            and self._replicated_offset() == self._sent_replicated_offset
            and self.partition.fetched_again(self._last_fetch)
        )

    # --- What is to be sent ---

    @property
    def is_unacknowledged(self) -> bool:
        """Whether whole batches were sent that the follower has not acknowledged."""
        return self._acknowledged < self.next_offset

    @property
    def has_more(self) -> bool:
        """Whether the log has records that were not sent."""
        return self.partition.log.log_end_offset > self.next_offset

    @property
    def is_reading(self) -> bool:
        """Whether a thread reads what follows."""
        return self.cold_read is not None and not self.cold_read.done()

    @property
    def holds_read(self) -> bool:
        """Whether something that a thread has read is not sent yet, or not all of it."""
        return self.cold_read is not None or self._large is not None

    @property
    def has_updates(self) -> bool:
        """Whether one of the partition's offsets is not what was sent last."""
        partition, leader = self.partition, self.partition.leadership
        return leader is not None and (
            leader.high_watermark != self._sent_high_watermark
            or partition.log.log_start_offset != self._sent_log_start
            or self._replicated_offset() != self._sent_replicated_offset
        )

    def decide_is_behind(self) -> bool:
        """Return what :attr:`is_behind` must become, and remember the leader's view.

        A follower is never behind while commits wait for it, and is behind again once they stop.
        """
        if self.cold_read is not None and self.is_reading:
            return self.is_behind  # it changes queues when the thread is done
        leader, follower = self.partition.leadership, self._follower.broker_id
        if leader is None:
            return False
        was_awaited, self.awaited = follower in self.awaited, leader.awaited
        return follower not in leader.awaited and (self.is_behind or was_awaited)

    def _replicated_offset(self) -> Offset:
        """Only compaction needs it, so other topics send no messages for it."""
        partition = self.partition
        if partition.settings.is_compacted and partition.is_leader:
            return partition.leader.replicated_offset
        return _ZERO

    def read(self, *, max_bytes: int, minimum_one: bool) -> Read | None:
        """Read what follows; ``None``: it has to be read from the disk first.

        Raises:
            NotLeaderOrFollowerError, FencedLeaderEpochError: we lead no more, or in another epoch.
            OffsetOutOfRangeError: what follows was deleted.
            StorageError: the disk failed.
        """
        partition, log = self.partition, self.partition.log
        if partition.leadership is not self.leadership:
            partition.check_leader_epoch(self._leader_epoch)
        if (
            self.cold_read is None
            and self._large is None
            and self.next_offset >= log.log_start_offset
        ):
            file = log.segments.active.log
            held = file.tail[-1] if file.tail else None
            if held is not None and (
                held.base_offset != self.next_offset or held.size_bytes > max_bytes
            ):
                held = file.read_tail(self.next_offset, INT64_MAX, max_bytes)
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
        """Read from a batch that does not fit; a thread does if it is larger than any message.

        Those behind may be throttled, so they get less than twice its size.
        """
        while max_bytes < FOLLOW_MESSAGE_BYTES_MAX:
            twice = min(2 * max_bytes, FOLLOW_MESSAGE_BYTES_MAX)
            max_bytes = twice if self.is_behind else FOLLOW_MESSAGE_BYTES_MAX
            cached = self._read_cached(max_bytes)
            if cached is None or cached.records:
                return cached
        return None

    def _read_cached(self, max_bytes: int) -> LogRead | RecentRead | None:
        log = self.partition.log
        return self.partition.take_recent(self.next_offset, max_bytes=max_bytes) or log.read(
            self.next_offset,
            max_bytes=max_bytes,
            end_offset=log.log_end_offset,
            minimum_one=False,
            cached_only=True,
        )

    def read_cold(self, *, max_bytes: int) -> LogRead | None:
        """Read what follows, and wait for the disk; on another thread. Raises as :meth:`read`."""
        log = self.partition.log
        return log.read(self.next_offset, max_bytes=max_bytes, end_offset=log.log_end_offset)

    def put(self, response: Response, read: Read | None) -> None:
        """Add to ``response`` what was read, or the offsets alone; while this broker leads."""
        partition, leader = self.partition, self.partition.leadership
        assert leader is not None, self
        self._sent_high_watermark = leader.high_watermark
        self._sent_log_start = partition.log.log_start_offset
        self._sent_replicated_offset = (
            leader.replicated_offset if partition.settings.is_compacted else _ZERO
        )
        sent = Sent(
            self.handle,
            self.generation,
            self._sent_high_watermark,
            self._sent_log_start,
            self._sent_replicated_offset,
            self._retained_from,
        )
        response.append(sent)
        if read is not None:
            sent.records = read.records
            if self._large is not None:
                sent.rest_bytes = self._large.rest_bytes
                if sent.rest_bytes:
                    return
                self._large = None
            self.next_offset = read.next_offset  # type: ignore[assignment]


def refused(handle: int, generation: int, error: OttlaError) -> FollowedPartition:
    """Answer that nothing, or nothing more, is copied, and why."""
    return FollowedPartition(
        handle=handle,
        generation=generation,
        error=Error(
            code=cast("Error.Code", error.code),
            message=str(error)[:MESSAGE_CHARACTERS_MAX],
            retriable=error.retriable,
        ),
    )
