"""Decides when committed offsets expire, and finds those that have.

An offset is *unused* ``offsets.retention.minutes`` after its commit. For a group with members, that
time starts only when the last one has left (KIP-211), so a group that has run for a year on an idle
topic keeps its offsets. These offsets are unused:

* in an empty group: all, once it has been empty for that long, except those committed since;
* in a group with members: old offsets of topics that they no longer subscribe to. For a classic
  group, the subscriptions are known only if its members are consumers and it is not rebalancing;
* without a group, for a standalone consumer: old offsets.

An old client's commit may specify its retention. That counts from the commit, except for topics
that members subscribe to.

Kafka removes unused offsets. A group that then returns looks like a new one, and repeats or skips
its records. So here they stay while they still *mark a place* in one of their topic's partitions
(:mod:`ottla.coordinator.known_logs`). Only a broker that is getting crowded removes those too. It
begins with the groups that have run at most once, as those of made-up group ids have.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Final

from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.coordinator.classic.group import ClassicGroup, ClassicState
from ottla.coordinator.effects import Effects
from ottla.coordinator.group_table import GROUPS_PER_SHARD_MAX, CommittingGroup, GroupTable
from ottla.coordinator.memory import CoordinatorMemory
from ottla.coordinator.offsets import CommittedOffsets, Expiry
from ottla.coordinator.stored_time import StoredTime
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace

EXPIRED_OFFSETS_PER_TICK_MAX: Final = 10_000
"""Offsets checked for expiry in one tick, unless a single group has more: a few milliseconds of the
event loop.
"""

CROWDED_FOR_ONE_RUN: Final = 0.4
CROWDED_FOR_ALL: Final = 0.55
"""The used shares of a broker's budget above which unused offsets expire although their records
remain. Both are below the share at which ``ottla doctor`` warns."""

_EPOCH_AFTER_ONE_RUN: Final = 2
"""A member has joined, and has left."""

_NEVER_MS: Final = -1


class OffsetExpiry:
    """Removes those unused offsets of a shard that may go."""

    def __init__(
        self, groups: GroupTable, offsets: CommittedOffsets, memory: CoordinatorMemory
    ) -> None:
        self._groups = groups
        self._offsets = offsets
        self._memory = memory
        self._used_share: float | None = None

    def forget_crowding(self) -> None:
        """Measure the broker's memory again when it is needed, which adds up all shards."""
        self._used_share = None

    def expire(
        self, group: CommittingGroup, expiry: Expiry, image: ClusterImage, effects: Effects
    ) -> None:
        """Remove them by topic, because a client may start a partition without one at its end."""
        unused = self._offsets.unused(group.group_id, expiry)
        needed = {
            name.topic
            for name, stored in unused
            if stored.expire_timestamp_ms is None
            and image.partition(name) is not None
            and stored.topic_id in {None, topic_id := image.topics[name.topic].topic_id}
            and self._memory.logs.marks_a_place(topic_id, name.partition, stored.offset)
        }
        if needed and self._is_crowded_for(group):
            effects.evicted_groups.append(group.group_id)
            needed.clear()
            self.forget_crowding()
        expired = [name for name, _ in unused if name.topic not in needed]
        self._offsets.delete(group.group_id, expired, effects)

    def _is_crowded_for(self, group: CommittingGroup) -> bool:
        if self._used_share is None:
            self._used_share = max(
                self._memory.used_share,
                len(self._groups) / GROUPS_PER_SHARD_MAX,
                self._offsets.used_share,
            )
        epoch = group.generation_id if isinstance(group, ClassicGroup) else group.epoch
        has_run_once = epoch <= _EPOCH_AFTER_ONE_RUN
        return self._used_share > (CROWDED_FOR_ONE_RUN if has_run_once else CROWDED_FOR_ALL)


def expiry_of(
    group: CommittingGroup, empty_since_ms: int, retention_ms: int, time: StoredTime, now_ms: int
) -> Expiry | None:
    """Return which offsets of a group are unused; ``None`` for none."""
    expiry_ms, plausible_ms = time.expiry_ms(now_ms), partial(time.plausible_ms, now_ms=now_ms)
    until_ms = expiry_ms - retention_ms
    expiry = Expiry(until_ms, expiry_ms, group.is_subscribed_to, plausible_ms)
    if isinstance(group, ClassicGroup):
        if group.protocol_type is None:
            return expiry
        if not group.is_empty and (group.state is not ClassicState.STABLE or group.topics is None):
            return None
    if group.is_empty and plausible_ms(empty_since_ms) > until_ms:
        return replace(expiry, until_ms=_NEVER_MS)
    return expiry


class ExpirySweep:
    """Goes over all groups at intervals, a bounded number of offsets at a time."""

    def __init__(self, settings: GroupSettings) -> None:
        """Make a sweep that has not begun."""
        self._interval_ms = settings.offsets_retention_check_interval_ms
        self._group_ids: deque[str] = deque()
        self.deadline_ms: int | None = None
        """When to ask which groups are due."""

    def begin(self, now_ms: int) -> None:
        """Begin to wait for the first time."""
        self.deadline_ms = now_ms + self._interval_ms

    def groups_due(
        self, now_ms: int, group_ids: Callable[[], Iterable[str]], count: Callable[[str], int]
    ) -> Iterator[str]:
        """Yield the groups to look at now, some of which may be gone, until they are enough."""
        if self.deadline_ms is None or now_ms < self.deadline_ms:
            return
        if not self._group_ids:
            self._group_ids.extend(group_ids())
        offsets = 0
        while self._group_ids and offsets < EXPIRED_OFFSETS_PER_TICK_MAX:
            group_id = self._group_ids.popleft()
            offsets += 1 + count(group_id)
            yield group_id
        # What is left is for the next tick, which is due at once.
        self.deadline_ms = now_ms if self._group_ids else now_ms + self._interval_ms
