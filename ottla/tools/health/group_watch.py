"""Tells a stuck group from a slow one, by comparing observations of it.

``ottla doctor`` looks twice, a few seconds apart. The console looks at every page load.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from ottla.client.admin.groups import GroupListing
from ottla.client.admin.lags import GroupLag, PartitionLag
from ottla.common.runtime.cache import Cache, entry_bytes
from ottla.model.group_states import REBALANCING
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from ottla.tools.health.facts import Backlog

WATCH_MS: Final = 6_000
"""Longer than a healthy rebalance, and than the five seconds between automatic commits."""

BACKLOG_AGE_MAX_MS: Final = 600_000
"""Twice the time that clients allow an application between two polls."""

SEEN_BYTES_MAX: Final = 64 * MIB
"""The memory for watched groups. It holds about 100,000, which is more than one run of the checks
reaches. With less, each group would displace the next one."""

_PARTITION_BYTES: Final = 250

REMEMBERED_MS: Final = 3_600_000
"""How long a group is remembered that is no longer observed, for example because it is deleted."""


def likeliest_trouble_first(groups: Iterable[GroupListing]) -> list[GroupListing]:
    """Sort the groups that are rebalancing first, and those without members last."""
    return sorted(groups, key=lambda each: (each.state not in REBALANCING, each.state == "Empty"))


class Observation(NamedTuple):
    """The problems of one group."""

    backlog: Backlog | None
    rebalancing_ms: int | None
    """How long one rebalance has been watched, if that is too long."""
    needs_second_look: bool


class _Seen(NamedTuple):
    """Records since when a group has been seen in its present state."""

    behind_since_ms: int | None = None
    offsets: Mapping[TopicPartition, tuple[int, int]] = {}
    """For each partition with old records, the sum of its member's offsets, and since when."""
    rebalance: tuple[int, int] | None = None
    """The epoch of a rebalance in progress, and since when."""
    at_ms: int = 0


class GroupWatch:
    """Remembers the groups that were last seen behind or rebalancing."""

    def __init__(self) -> None:
        self._seen: Cache[str, _Seen] = Cache(SEEN_BYTES_MAX, weigh=_seen_bytes)

    def observe(self, lag: GroupLag, now_ms: int) -> Observation:
        """Compare a group with what was seen of it before."""
        group = lag.group
        before = self._seen.discard(group.group_id) or _Seen()
        # A topic that the members no longer read is not their backlog.
        # A consumer may work through its partitions one at a time.
        progress = Counter[str]()
        for each in lag.partitions:
            progress[_owner(each)] += each.next_offset
        old = {
            each.topic_partition: (progress[_owner(each)], each.oldest_ms)
            for each in lag.partitions
            if (each.member is not None or not group.members)
            and each.oldest_ms is not None
            and each.oldest_ms < now_ms - BACKLOG_AGE_MAX_MS
        }
        offsets = {
            each: _since(before.offsets.get(each), offset, now_ms)
            for each, (offset, _) in old.items()
            if group.members
        }
        since_ms = None if not offsets else before.behind_since_ms or now_ms
        rebalance = None
        if group.state in REBALANCING:
            rebalance = _since(before.rebalance, group.epoch, now_ms)
        if offsets or rebalance:
            self._seen.put(group.group_id, _Seen(since_ms, offsets, rebalance, now_ms))
        while self._seen.evict_oldest_if(lambda seen: now_ms - seen.at_ms >= REMEMBERED_MS):
            pass

        unmoved = {each: at for each, (_, at) in offsets.items() if now_ms - at >= WATCH_MS}
        watched_ms = now_ms - max(unmoved.values(), default=since_ms or now_ms)
        backlog = None
        if old:
            backlog = Backlog(
                age_ms=now_ms - min(written_ms for _, written_ms in old.values()),
                partitions=tuple(old),
                unmoved=tuple(unmoved),
                watched_ms=watched_ms if watched_ms >= WATCH_MS else 0,
            )
        rebalancing_ms = 0 if rebalance is None else now_ms - rebalance[1]
        return Observation(
            backlog,
            rebalancing_ms if rebalancing_ms >= WATCH_MS else None,
            needs_second_look=bool(offsets or rebalance),
        )


def _seen_bytes(group_id: str, seen: _Seen) -> int:
    return entry_bytes(group_id) + _PARTITION_BYTES * (1 + len(seen.offsets))


def _owner(partition: PartitionLag) -> str:
    return "" if partition.member is None else partition.member.member_id


def _since(before: tuple[int, int] | None, value: int, now_ms: int) -> tuple[int, int]:
    return before if before is not None and before[0] == value else (value, now_ms)
