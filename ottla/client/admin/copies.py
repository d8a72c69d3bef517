"""Summarizes what the leaders of a copy know of its mirror, for commands, console and doctor."""

from collections.abc import Mapping
from enum import Enum
from typing import NamedTuple

from ottla.client.admin.values import TopicDescription
from ottla.model.mirroring import MirrorStatus
from ottla.model.wording import counted, duration, named, plural


class MirrorState(Enum):
    """The worst state comes first. The values are the words that people see."""

    SILENT = "mirror not running"
    STOPPED = "mirror stopped"
    BEHIND = "mirror behind"
    COPYING = "read-only copy"

    @property
    def is_failure(self) -> bool:
        """Whether nothing is being copied."""
        return self in (MirrorState.SILENT, MirrorState.STOPPED)


class CopyHealth(NamedTuple):
    """A copy, in the state of its worst partition."""

    source: str
    state: MirrorState
    detail: str
    """A clause with the figure or the cause."""


def state_of(status: MirrorStatus) -> MirrorState:
    """Return the state of one partition. The last report of a silent mirror is outdated."""
    if status.is_silent:
        return MirrorState.SILENT
    if status.has_problem:
        return MirrorState.STOPPED
    return MirrorState.BEHIND if status.is_behind else MirrorState.COPYING


def copy_health(statuses: Mapping[int, MirrorStatus]) -> CopyHealth | None:
    """Summarize the statuses of a topic's partitions, by number; ``None`` if there are none."""
    if not statuses:
        return None
    state = min(map(state_of, statuses.values()), key=list(MirrorState).index)
    worst = {number: each for number, each in sorted(statuses.items()) if state_of(each) is state}
    first = next(iter(worst.values()))
    lag = counted(sum(each.lag_offsets for each in statuses.values()), "offset")
    match state:
        case MirrorState.SILENT:
            age_ms = max(each.report_age_ms for each in worst.values())
            detail = f"no mirror has reported for {duration(age_ms)}"
        case MirrorState.STOPPED:
            numbers = [number for number, each in worst.items() if each.problem == first.problem]
            which = f"{plural(len(numbers), 'partition')} {named(numbers)}"
            detail = f"the mirror does not copy {which}: {first.problem}"
        case MirrorState.BEHIND:
            behind_ms = max(each.behind_ms for each in worst.values())
            detail = f"it is {lag} and {duration(behind_ms)} behind"
        case MirrorState.COPYING if any(each.source_end_offset < 0 for each in worst.values()):
            detail = "it waits for the mirror's report"
        case MirrorState.COPYING:
            detail = f"it is {lag} behind"
    return CopyHealth(first.source, state, detail)


def copy_health_of(topic: TopicDescription) -> CopyHealth | None:
    """Summarize a topic, as far as :func:`with_sizes` has reached its leaders."""
    return copy_health({each.partition: each.mirror for each in topic.partitions if each.mirror})
