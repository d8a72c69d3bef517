"""A member's offset commits: manual, periodic, and for revoked partitions.

One commit is in flight at a time. So a partition is given up only after all its commits have
completed, and the member's last commit is the one that applies. An automatic commit covers only
records that are certainly processed (:mod:`ottla.client.consumer.delivered`), and never goes beyond
a position that the application has sought back to.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from typing import Final

from ottla.client.consumer.delivered import DeliveredRecords
from ottla.client.consumer.fetcher import Fetcher
from ottla.client.consumer.group_member import GroupMember
from ottla.client.consumer.rebalance_listener import is_listening
from ottla.client.consumer.uncommitted import after_commits
from ottla.client.coordinators import GroupCoordinator
from ottla.client.group_offsets import (
    Committer,
    MetadataWithEpochs,
    OffsetAndMetadata,
    commit_offsets,
)
from ottla.client.settings import ConsumerSettings
from ottla.common.runtime.futures import shield
from ottla.model.errors import FencedMemberEpochError, OttlaError, StaleMemberEpochError
from ottla.model.ids import TopicPartition

_log = logging.getLogger(__name__)

COMMIT_FAILED: Final = "group_commit_failed"
"""Log event, with group and reason: a commit in the background, which the next one repeats."""

Offsets = Mapping[TopicPartition, OffsetAndMetadata]


class GroupCommits:
    """See above.

    Args:
        coordinator: of the group.
        member: who commits.
        fetcher: knows positions.
        handed: knows what the application is done with.
        settings: of the consumer.
        speak: has a heartbeat sent at once, which brings the member's epoch.
    """

    def __init__(
        self,
        coordinator: GroupCoordinator,
        *,
        member: GroupMember,
        fetcher: Fetcher,
        handed: DeliveredRecords,
        settings: ConsumerSettings,
        speak: Callable[[], None],
    ) -> None:
        self._coordinator = coordinator
        self._member = member
        self._fetcher = fetcher
        self._handed = handed
        self._settings = settings
        self._speak = speak
        self._committed: dict[TopicPartition, int] = {}
        """Of partitions that are owned, as far as it was asked or committed here."""
        self._lost: dict[TopicPartition, range] = {}
        """What was not committed when the member was last removed from the group."""
        self._lock = asyncio.Lock()
        self._under_way: set[asyncio.Task[None]] = set()
        self._memberships = 0
        self._is_ending = False

    def begin(self, partition: TopicPartition, offset: int) -> None:
        """A partition was taken, for which this is committed."""
        self._committed[partition] = offset

    def end(self, partition: TopicPartition) -> None:
        """A partition was given up."""
        self._committed.pop(partition, None)

    def lost(self) -> None:
        """The group went on without the member: what is under way must not be tried again."""
        self._memberships += 1
        self._lost = self.uncommitted()
        self._committed.clear()

    def uncommitted(self) -> dict[TopicPartition, range]:
        """Return the offsets that the application has received, and that are not committed."""
        lost = self._lost if self._handed.has_lost else {}
        return lost | after_commits(self._handed.returned(), self._committed)

    def stopping(self) -> None:
        """Heartbeats have ended: an epoch that is behind stays behind."""
        self._is_ending = True

    async def by_hand(self, offsets: Offsets | None) -> None:
        """Commit the offsets given, or where the application is in every partition (``None``).

        Raises what keeps it from being committed; a member whose epoch is behind waits for its
        next heartbeat.
        """
        if offsets is None and self._handed.has_lost:
            raise self._fenced()
        # Who commits by hand says that everything handed out, up to now, is processed.
        requested = offsets
        before = dict(self._committed)
        if requested is None:
            handed = self._handed
            behind = handed.unsettled() if is_listening.get() else handed.waiting()
            requested = self._positions(self._member.owned, behind)
        memberships = self._memberships
        await self._finished(
            self._by_hand(requested, None if offsets is not None else before, memberships)
        )

    def metadata(self) -> MetadataWithEpochs:
        """Return who has processed what the application has in hand.

        Raises :exc:`FencedMemberEpochError` if others may have, by now.
        """
        if self._handed.has_lost:
            raise self._fenced()
        member = self._member
        metadata = MetadataWithEpochs(self._coordinator.group_id, member.member_id, member.epoch)
        metadata.topic_ids = dict(member.owned)
        return metadata

    async def _by_hand(
        self, requested: Offsets, before: Mapping[TopicPartition, int] | None, memberships: int
    ) -> None:
        async with self._lock:
            if self._memberships != memberships:
                raise self._fenced()
            if before is not None:
                requested = {
                    each: one
                    for each, one in requested.items()
                    if self._has_advanced(each, one, before)
                }
            await self._commit(requested)

    async def automatically(self, partitions: Iterable[TopicPartition]) -> None:
        """Commit what the application is done with, unless it commits itself; log a failure."""
        if self._settings.enable_auto_commit and not self._handed.is_transactional:
            await self._finished(self._quietly(list(partitions)))

    async def _quietly(self, partitions: Sequence[TopicPartition]) -> None:
        async with self._lock:
            offsets = self._positions(partitions, self._handed.unsettled())
            try:
                await self._commit(offsets)
            except OttlaError as error:
                _log.warning(
                    COMMIT_FAILED,
                    extra={"group": self._coordinator.group_id, "reason": str(error)},
                )

    async def _finished(self, commit: Coroutine[object, object, None]) -> None:
        """Wait for a commit, which goes on if the caller is cancelled.

        It may have been sent, and must be answered before the next is, or it could come in later.
        """
        task = asyncio.create_task(commit, name="ottla-consumer-commit")
        self._under_way.add(task)
        task.add_done_callback(self._ended)
        await shield(task)

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._under_way.discard(task)
        if not task.cancelled():
            task.exception()  # a caller that waited got it; else it does not matter

    async def settled(self) -> None:
        """Wait for the commits that are under way now, and for a moment with none in flight.

        Each ends after ``request_timeout_ms``. Later ones do not count, because a busy application
        asks for the next as soon as one has ended.
        """
        if self._under_way:
            await asyncio.wait(set(self._under_way))
        async with self._lock:
            return

    async def _commit(self, offsets: Offsets) -> None:
        memberships, topic_ids = self._memberships, dict(self._member.owned)
        deadline_ms = self._coordinator.now_ms() + self._settings.request_timeout_ms
        while offsets:
            committer = Committer(self._member.member_id, self._member.epoch)
            try:
                await commit_offsets(self._coordinator, offsets, committer, topic_ids=topic_ids)
            except StaleMemberEpochError:
                if self._is_ending or self._coordinator.now_ms() > deadline_ms:
                    raise
                self._member.report()
                self._speak()
                await asyncio.sleep(self._settings.retry_backoff_ms / 1000)
                if self._memberships != memberships:
                    # In its next membership they would be accepted, whatever others have
                    # committed meanwhile.
                    raise self._fenced() from None
            else:
                break
        if self._memberships == memberships:
            for partition, committed in offsets.items():
                if partition in self._member.owned:
                    self._committed[partition] = committed.offset

    def _positions(
        self, partitions: Iterable[TopicPartition], before: Mapping[TopicPartition, int]
    ) -> Offsets:
        """Return what to commit: the position, or an offset ``before`` it, if that has changed."""
        offsets: dict[TopicPartition, OffsetAndMetadata] = {}
        for partition in partitions:
            reader = self._fetcher.readers.get(partition)
            if reader is None or reader.position is None:
                continue
            offset = min(reader.position, before.get(partition, reader.position))
            committed = self._committed.get(partition, -1)
            # By hand, the application may have committed what it has in hand: that holds, unless
            # it sought back since.
            if offset > committed or reader.position < committed:
                offsets[partition] = OffsetAndMetadata(offset, reader.epochs.before(offset))
        return offsets

    def _has_advanced(
        self,
        partition: TopicPartition,
        requested: OffsetAndMetadata,
        before: Mapping[TopicPartition, int],
    ) -> bool:
        """Whether the partition was not given up since, nor as much committed as is asked."""
        committed = self._committed.get(partition, -1)
        has_changed = committed != before.get(partition, -1)
        return partition in self._member.owned and not (
            has_changed and committed >= requested.offset
        )

    def _fenced(self) -> FencedMemberEpochError:
        return FencedMemberEpochError(
            f"this member was removed from group {self._coordinator.group_id!r}, because it missed "
            "its heartbeats or did not poll in time; its uncommitted records will be read again"
        )
