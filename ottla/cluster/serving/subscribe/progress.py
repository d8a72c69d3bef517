"""The partitions of a subscription in a consumer group: what to commit, and when to release them.

::

    assigned ──► starting ── its offset is known ──► reading ── revoked ──► draining ──► released

A partition's commit is its first unacknowledged record, so its next reader skips nothing.
A revoked partition is released when all its records are acknowledged and committed, so that its
next owner neither repeats nor overtakes them. That wait has two bounds: the client must keep
acknowledging, and must be done within its acknowledgement timeout.
"""

from collections.abc import Collection, Mapping
from typing import Final

from msgspec import Struct

from ottla.cluster.serving.subscribe.ledger import Ledger
from ottla.common.record.subscription_ids import EARLIEST_OFFSET

REVOCATION_SILENCE_MAX_MS: Final = 30_000
"""A revoked partition is released after this long without any acknowledgement."""


class Ownership(Struct, eq=False):
    """One partition, from its assignment to its release."""

    partition: int
    next_offset: int | None = None
    """After the delivered records; ``None`` while the partition is starting."""
    committed: int = EARLIEST_OFFSET
    revoked_at_ms: int | None = None


class Progress:
    """The partitions of one member; the lanes of its ledger are their numbers."""

    def __init__(self, ledger: Ledger[int], *, ack_timeout_ms: int) -> None:
        self.owned: dict[int, Ownership] = {}
        """Only this class changes it."""
        self._ledger = ledger
        self._ack_timeout_ms = ack_timeout_ms
        self._draining: dict[int, Ownership] = {}
        self._acknowledged_at_ms = 0

    @property
    def is_draining(self) -> bool:
        """Whether another member waits for a partition."""
        return bool(self._draining)

    def assign(self, partitions: Collection[int], now_ms: int) -> list[int]:
        """Take a new assignment; return the partitions that must not be read any more."""
        wanted = set(partitions)
        revoked = [each for each in self.owned if each not in wanted and each not in self._draining]
        for partition in revoked:
            self._draining[partition] = self.owned[partition]
            self.owned[partition].revoked_at_ms = now_ms
        for partition in sorted(wanted):
            self.owned.setdefault(partition, Ownership(partition))
        return revoked

    def lose_all(self, now_ms: int) -> None:
        """Forget all partitions, because the group has removed the member."""
        self._ledger.expire(0, self._ledger.next_number, now_ms)
        self.owned.clear()
        self._draining.clear()

    def starting(self) -> list[Ownership]:
        """Return the partitions whose offset must be looked up."""
        return [each for each in self.owned.values() if self._is_starting(each)]

    def start(self, ownership: Ownership, *, offset: int, committed: int) -> bool:
        """Take a partition's offset; return whether to read it, as it may be revoked by now."""
        if not self._is_starting(ownership):
            return False
        ownership.next_offset, ownership.committed = offset, committed
        return True

    def advance(self, partition: int, next_offset: int) -> None:
        """Note where the next delivery of a partition starts."""
        self.owned[partition].next_offset = next_offset

    def acknowledged(self, now_ms: int) -> None:
        """Note that the client is making progress."""
        self._acknowledged_at_ms = now_ms

    def rewind(self, number: int, now_ms: int) -> dict[int, int]:
        """Take back the deliveries from ``number`` on; return the offsets to read again from."""
        offsets: dict[int, int] = {}
        for run in self._ledger.expire(number, self._ledger.next_number, now_ms):
            offsets.setdefault(run.lane, run.first_offset)
        for partition, offset in offsets.items():
            self.advance(partition, offset)
        return {each: offsets[each] for each in offsets if each not in self._draining}

    def uncommitted(self) -> dict[Ownership, int]:
        """Return the offsets to commit."""
        first_offsets = self._ledger.first_offsets()
        offsets = {}
        for partition, ownership in self.owned.items():
            offset = first_offsets.get(partition, ownership.next_offset)
            if offset is not None and offset not in {ownership.committed, EARLIEST_OFFSET}:
                offsets[ownership] = offset
        return offsets

    def committed(self, offsets: Mapping[Ownership, int]) -> None:
        """Note that offsets are stored."""
        for ownership, offset in offsets.items():
            ownership.committed = offset

    @property
    def deadline_ms(self) -> int | None:
        """When :meth:`release` stops waiting for the acknowledgements of some partition."""
        if not self._draining:
            return None
        waiting = self._draining.keys() & self._ledger.first_offsets().keys()
        return min((self._deadline_of(self._draining[each]) for each in waiting), default=None)

    def release(self, now_ms: int) -> bool:
        """Release the revoked partitions that are finished; return whether there were any."""
        if not self._draining:
            return False
        first_offsets = self._ledger.first_offsets()
        overdue = {
            partition
            for partition, ownership in self._draining.items()
            if partition in first_offsets and self._deadline_of(ownership) <= now_ms
        }
        for partition in overdue:
            self.advance(partition, first_offsets.pop(partition))
        self._ledger.expire_lanes(overdue.__contains__, now_ms)
        uncommitted = self.uncommitted()
        finished = [
            partition
            for partition, ownership in self._draining.items()
            if partition not in first_offsets and ownership not in uncommitted
        ]
        for partition in finished:
            del self.owned[partition], self._draining[partition]
        return bool(finished)

    def _is_starting(self, ownership: Ownership) -> bool:
        return (
            ownership.next_offset is None
            and ownership.revoked_at_ms is None
            and self.owned.get(ownership.partition) is ownership
        )

    def _deadline_of(self, ownership: Ownership) -> int:
        revoked_at_ms = ownership.revoked_at_ms
        assert revoked_at_ms is not None, ownership
        silent_since_ms = max(revoked_at_ms, self._acknowledged_at_ms)
        return min(
            silent_since_ms + REVOCATION_SILENCE_MAX_MS, revoked_at_ms + self._ack_timeout_ms
        )
