"""How far the copies are from their source, and what blocks their promotion. No I/O."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

from ottla.model.ids import TopicPartition
from ottla.model.mirroring import MirrorStatus
from ottla.model.wording import counted, named
from ottla.tools.mirror.group_status import GroupState, GroupStatus, undoing
from ottla.tools.mirror.origin import Stop
from ottla.tools.mirror.source import Bounds
from ottla.tools.mirror.target import Copy

MISSING_AT_SOURCE: Final = (
    "the source does not have this topic, or the user may not describe it; grant describe and "
    "read there, or keep the copy with a forced promotion"
)

MISSED_TOMBSTONES: Final = (
    "the copy may have keys that the source has deleted, because it was behind for longer than "
    "delete.retention.ms; raise that setting at the source, and delete the copy so that it is "
    "copied again"
)

_INEXACT: Final = frozenset({GroupState.UNKNOWN, GroupState.DIVERGED, GroupState.OMITTED})


def why_not_written(name: str, existing: Copy | None) -> str:
    """Return the message for a topic here that is not a copy of the source's topic of that name."""
    if existing is None:
        return (
            f"{name} is not copied, because it was promoted or already existed in this cluster; "
            f"`ottla mirror status {name}` tells which"
        )
    return (
        f"{name} is not copied, because it is a copy of another cluster ({existing.address}, id "
        f"{existing.origin.cluster_id}); delete or promote it"
    )


class PartitionStatus(Struct, frozen=True, kw_only=True):
    """One partition in both clusters."""

    partition: TopicPartition
    copied_end: int | None
    """The end offset of the copy; ``None`` if the copy is unavailable."""
    source: Bounds | None
    """The bounds of the source's partition; ``None`` if it is unavailable or another log by now."""
    stop: Stop | None = None
    problem: str = ""
    """Why ``source`` is missing."""
    report: MirrorStatus | None = None

    @property
    def lag(self) -> int | None:
        """Offsets that are not yet copied; without the source, as last reported."""
        if self.source is None or self.copied_end is None:
            is_reported = self.report is not None and self.report.source_end_offset >= 0
            return self.report.lag_offsets if self.report and is_reported else None
        begin = self.copied_end or self.source.start
        return max(0, self.source.end - begin)

    @property
    def stop_text(self) -> str | None:
        """Why the partition is stopped, with the offsets that show it."""
        if self.stop is None or self.source is None:
            return self.stop and self.stop.text
        return (
            f"{self.stop.text} (the copy ends at offset {self.copied_end}, and the source has "
            f"{self.source.start} to {self.source.end})"
        )


class TopicStatus(Struct, frozen=True, kw_only=True):
    """One copy."""

    copy: Copy
    partitions: Sequence[PartitionStatus]
    """The status of each partition, including those that only the source has so far."""
    groups: Mapping[str, GroupStatus] = {}
    groups_problem: str = ""
    """Why the groups are unknown."""

    @property
    def lag(self) -> int | None:
        """The total lag of all partitions; ``None`` if the lag of one is unknown."""
        lags = [each.lag for each in self.partitions]
        return None if None in lags else sum(filter(None, lags))

    @property
    def report_age_ms(self) -> int | None:
        """How long ago a mirror last reported on any partition, as far as the leaders know."""
        reports = filter(None, (each.report for each in self.partitions))
        return min(
            (each.report_age_ms for each in reports if each.problem or each.source_end_offset >= 0),
            default=None,
        )

    @property
    def warnings(self) -> list[str]:
        """What users should know, though it blocks nothing."""
        return [
            f"group {name} continues at its own offsets in this cluster, not at the source's; if "
            f"it only tried the copy, {undoing(name, self.copy.name)}"
            for name, group in self.groups.items()
            if group.state is GroupState.MOVED and not group.is_equal
        ]

    def blockers(self, earlier: TopicStatus | None = None) -> list[str]:
        """Return why a promotion would lose something. An ``earlier`` status shows what moves."""
        earlier = earlier or self
        before = {each.partition: each.source for each in earlier.partitions}
        by_reason: dict[str, list[TopicPartition]] = defaultdict(list)
        for each in self.partitions:
            for reason in _reasons(each, before.get(each.partition)):
                by_reason[reason].append(each.partition)
        found = [f"{named(partitions)}: {reason}" for reason, partitions in by_reason.items()]
        if self.copy.origin.may_lack_tombstones:
            found.append(f"{self.copy.name}: {MISSED_TOMBSTONES}")
        if problem := self.groups_problem or earlier.groups_problem:
            return [*found, f"the groups' offsets cannot be compared: {problem}"]
        for name, group in self.groups.items():
            was = earlier.groups.get(name)
            # Flink's consumers are no members.
            is_committing = was is None or was.offsets != group.offsets
            if blocker := group.blocker(name, self.copy.name):
                found.append(blocker)
            elif is_committing:
                found.append(f"group {name} is committing at the source; stop its consumers")
        return found

    def losses(self) -> list[str]:
        """Return what a forced promotion gives up."""
        ends = [f"{p.partition} from offset {p.copied_end}" for p in self.partitions if p.lag != 0]
        lost = []
        if all(each.source is not None for each in self.partitions):
            if ends:
                lost.append(f"{counted(self.lag or 0, 'offset')} not copied: {named(ends)}")
        else:
            last = "" if self.lag is None else f" (the last reported lag was {self.lag:,})"
            lost.append(f"every record that the source had beyond the copy's end{last}")
        if lost:
            lost.append("transactions may be complete in some partitions and missing in others")
        if self.groups_problem or any(g.state is GroupState.ACTIVE for g in self.groups.values()):
            lost.append("commits since the offsets were last copied, so groups may repeat records")
        if inexact := [name for name, group in self.groups.items() if group.state in _INEXACT]:
            lost.append(
                f"the source's offsets of {named(inexact)}, which may skip or repeat records"
            )
        return lost


def _reasons(status: PartitionStatus, before: Bounds | None) -> Iterator[str]:
    source = status.source
    if status.stop is not None:
        yield status.stop.text
    elif source is None:
        yield status.problem
    elif status.copied_end is None:
        yield "the copy's partition is unavailable or not yet created"
    elif before is None:
        yield "it was not available at the source when the promotion began"
    elif before.end != source.end:
        yield "producers are writing at the source; stop them"
    elif source.stable_end < source.end:
        yield "a transaction is open at the source; end it, or wait for its timeout"
    elif status.copied_end < source.end:
        problem = status.report and status.report.problem
        yield f"not yet completely copied ({problem or 'or producers are still writing'})"
