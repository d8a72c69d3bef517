"""Consumer groups as table rows, each with a status that says whether it needs attention."""

from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from ottla.client.admin.lags import GroupLag
from ottla.model.errors import GroupAuthorizationError, OttlaError
from ottla.model.group_states import REBALANCING
from ottla.tools.health.group_watch import Observation

BEHIND_S: Final = 60

BLOCKED_S: Final = 5
"""Readers of a busy transactional producer wait for moments all the time."""

STATUSES: Final = {
    "stuck": "bad",
    "unavailable": "bad",
    "blocked": "warn",
    "behind": "warn",
    "rebalancing": "warn",
    "no consumers": "warn",
    "healthy": "ok",
    "idle": "idle",
    "unknown": "idle",
}
"""The statuses in order of urgency, each with the shape and colour of its badge."""

_RANKS: Final = {status: rank for rank, status in enumerate(STATUSES)}


class GroupRow(NamedTuple):
    """A group in a list."""

    name: str
    state: str
    status: str = "unknown"
    lag: GroupLag | None = None
    seconds: int | None = None
    note: str = ""
    """Why the lag is unknown or incomplete."""
    measured_at_ms: int = 0

    @property
    def topics(self) -> list[str]:
        """The topics that the group reads or has committed for."""
        partitions = self.lag.partitions if self.lag else ()
        return sorted({each.topic_partition.topic for each in partitions})


COLUMNS: Final[Mapping[str, Callable[[GroupRow], Any]]] = {
    "status": lambda row: (_RANKS[row.status], -(row.seconds or 0)),
    "name": lambda row: row.name,
    "state": lambda row: row.state,
    "members": lambda row: len(row.lag.group.members) if row.lag else -1,
    "records": lambda row: -1 if row.lag is None or row.lag.records is None else row.lag.records,
    "time": lambda row: -1 if row.seconds is None else row.seconds,
}
"""The sort key of each column."""


def group_row(lag: GroupLag, seen: Observation, now_ms: int) -> GroupRow:
    """Return the row of a group. It is stuck by the same rule as in ``ottla doctor``."""
    group, seconds = lag.group, lag.seconds(now_ms)
    if seen.backlog is not None and set(seen.backlog.unmoved).difference(lag.blocked):
        status = "stuck"
    elif lag.unavailable:
        status = "unavailable"
    elif group.state in REBALANCING:
        status = "rebalancing"
    elif any(each.pending_producer_id is not None for each in lag.partitions):
        status = "blocked"
    elif not group.members and lag.records:
        status = "no consumers"
    elif any(it.is_blocked and (it.seconds(now_ms) or 0) >= BLOCKED_S for it in lag.partitions):
        status = "blocked"
    elif (seconds or 0) > BEHIND_S:
        status = "behind"
    elif group.has_hidden_topics:
        status = "unknown"
    else:
        status = "healthy" if group.members else "idle"
    note = f"Incomplete: {lag.unavailable[0].error}" if lag.unavailable else ""
    if group.has_hidden_topics and not note:
        note = "Incomplete: it reads topics that you may not describe"
    return GroupRow(group.group_id, group.state, status, lag, seconds, note, now_ms)


def failed_row(name: str, state: str, error: OttlaError) -> GroupRow:
    """Return the row of a group that could not be measured."""
    status = "unknown" if isinstance(error, GroupAuthorizationError) else "unavailable"
    return GroupRow(name, state, status, note=str(error))


def sorted_rows(rows: list[GroupRow], sort: str = "status") -> list[GroupRow]:
    """Sort by a key of :data:`COLUMNS`; a leading ``-`` reverses the order."""
    column = COLUMNS.get(sort.removeprefix("-"), COLUMNS["status"])
    return sorted(sorted(rows, key=COLUMNS["name"]), key=column, reverse=sort.startswith("-"))
