"""Which erasures a backup has to apply to each log. Years of finished ones cost no search.

Fetched records need no filter once the brokers have confirmed the log's last erasure, because each
replica applies them in order. That holds while the leader stays the same: another one may have
been started from older files since. So the backup discards such a copy after an election.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from ottla.client.admin.admin import Admin
from ottla.model.erasures import Erasure, ReachKind
from ottla.model.errors import OttlaError
from ottla.tools.backup.cut import LogId


class _Reach(NamedTuple):
    number: int
    end_offset: int


class OfLog(NamedTuple):
    """The erasures of one log."""

    erasures: Sequence[Erasure] = ()
    """All of the cluster's."""
    reaches: Sequence[_Reach] = ()
    is_confirmed: bool = False

    @property
    def total(self) -> int:
        """How many erasures the cluster has."""
        return len(self.erasures)

    def since(self, first: int) -> list[Erasure]:
        """Return those from a number on, for records that an earlier backup has stored."""
        numbers = dict.fromkeys(each.number for each in self.reaches if each.number >= first)
        return [self.erasures[each] for each in numbers]

    def for_fetching(self, offset: int) -> list[Erasure]:
        """Return those whose records the leader may still have, from an offset on."""
        reaches = () if self.is_confirmed else self.reaches
        numbers = dict.fromkeys(each.number for each in reaches if each.end_offset > offset)
        return [self.erasures[each] for each in numbers]


class LogErasures:
    """The erasures of all logs, during one backup."""

    def __init__(self) -> None:
        self._erasures: Sequence[Erasure] = ()
        self._reaches: defaultdict[LogId, list[_Reach]] = defaultdict(list)
        self._confirmed: set[LogId] = set()
        self._distrusted: set[LogId] = set()

    def learn(self, erasures: Sequence[Erasure]) -> None:
        """Begin a round, whose cut has these erasures."""
        for number in range(len(self._erasures), len(erasures)):
            for topic in erasures[number].topics:
                for each in topic.partitions if topic.kind is not ReachKind.SOURCE else ():
                    log = topic.topic_id, each.partition
                    self._reaches[log].append(_Reach(number, each.end_offset))
        self._erasures, self._confirmed = erasures, set()

    async def ask_brokers(self, admin: Admin, copied: Mapping[LogId, int]) -> None:
        """Find the logs that need no filter, of those with erasures beyond their ``copied`` end."""
        last = {
            log: self._erasures[reaches[-1].number]
            for log, reaches in self._reaches.items()
            if log not in self._distrusted
            and any(each.end_offset > copied.get(log, 0) for each in reaches)
        }
        ids = {log: each.parent_id or each.erasure_id for log, each in last.items()}
        with suppress(OttlaError):  # The filter is only slower.
            statuses = await admin.describe_erasures(sorted(set(ids.values()))) if ids else ()
            done = {it.erasure_id for it in statuses if all(each.name for each in it.holders)}
            self._confirmed = {log for log, each in ids.items() if each in done}

    def of(self, log: LogId) -> OfLog:
        """Return the erasures of one log."""
        return OfLog(self._erasures, self._reaches.get(log, ()), log in self._confirmed)

    def distrust(self, log: LogId) -> bool:
        """Filter a log in all later rounds; return whether this round did not."""
        self._distrusted.add(log)
        return log in self._confirmed
