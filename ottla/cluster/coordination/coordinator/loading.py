"""Loads a coordinator's log into a new state machine, and rewrites it when it grows long.

Reading and decoding run on a thread. Only the last record of each key matters, as in a compacted
log, so those are collected first and the others dropped: a log may repeat keys many times, and
replaying every record would be most of the work. Replay runs on the event loop in small steps, so
that a long log does not delay other tasks.

Compaction skips the active segment, which may hold a million records. So the coordinator also
shortens its log itself::

    start                    first                     end
      | records, most of them  | every current record    |
      | obsolete               | rewritten, plus records |
      |                        | appended meanwhile      |

Once everything up to the end is committed, all current state before *first* has been repeated after
it, and that prefix is deleted. Current records are written in chunks, each read from the state
machine and appended in one turn of the event loop, so that an older value cannot overwrite a
concurrent change. A coordinator that dies partway only leaves some records twice.
"""

from collections.abc import Callable, Sequence
from itertools import islice
from typing import Final, NamedTuple

from ottla.cluster.coordination.coordinator.log import GroupLog, LogContents
from ottla.cluster.coordination.coordinator.machine import ShardMachine
from ottla.cluster.coordination.coordinator.open_transactions import OpenTransactions
from ottla.common.runtime.scheduler import Work, paced
from ottla.coordinator.effects import GroupRecord
from ottla.model.limits import GROUP_LOG_RECORDS_MIN

RECORDS_PER_APPEND_MAX: Final = 2_000
"""Live records that are written again in one append."""

GROUP_LOG_GARBAGE_MAX: Final = 4
"""A coordinator's log is rewritten when it has this many times the records that it needs."""

COMMIT_TIMEOUT_MS: Final = 5_000
"""For a piece that was rewritten; then it is left for another time."""


class Replayed(NamedTuple):
    """The contents of a log to its end."""

    record_count: int
    live_count: int
    """Of those, how many still hold."""
    transactions: OpenTransactions
    """Those that have not ended, of which nothing was replayed."""


async def replay_log(log: GroupLog, machine: ShardMachine) -> Replayed:
    """Replay all of ``log``, as it is when this returns.

    Raises what :meth:`GroupLog.read` raises.
    """
    contents = LogContents()
    offset = log.start_offset
    while offset < log.end_offset:
        offset = await log.read(offset, contents)
    live_count = 0
    async for key, value in paced(contents.latest.items(), Work.BROKER):
        if key is not None and value is not None:
            machine.replay(key, value)
            live_count += 1
    log.check_ours()
    return Replayed(contents.record_count, live_count, contents.transactions)


class LogShortener:
    """Keeps one group log short while one machine leads it."""

    def __init__(
        self,
        log: GroupLog,
        machine: ShardMachine,
        *,
        append: Callable[[Sequence[GroupRecord]], None],
        live_count: int,
        records_min: int = GROUP_LOG_RECORDS_MIN,
    ) -> None:
        """Shorten ``log``, which needs ``live_count`` of its records now; ``append`` appends to it.

        A log of fewer than ``records_min`` records is left alone.
        """
        self._log = log
        self._machine = machine
        self._append = append
        self._records_min = records_min
        self._due_at_records = records_min
        self._set_due(live_count)

    @property
    def is_due(self) -> bool:
        """Whether it is worth a look."""
        return self._length >= self._due_at_records

    def postpone(self) -> None:
        """Let the log become longer before the next look."""
        self._due_at_records = self._length + self._records_min

    @property
    def _length(self) -> int:
        return self._log.end_offset - self._log.start_offset

    async def shorten(self) -> int:
        """Rewrite the log if most of it is out of date; return how many records were deleted.

        Raises:
            CoordinatorNotAvailableError: what was written was not committed in time.
            OttlaError: the log takes no records, or the machine was resigned.
        """
        live = await self._count()
        self._set_due(live)
        if not self.is_due:
            return 0
        before, first = self._log.start_offset, self._log.end_offset
        # Records of open transactions are nowhere else.
        unstable = self._log.first_unstable_offset
        if unstable is not None:
            first = min(first, unstable)
        if first - before <= live:
            self.postpone()
            return 0
        self._set_due(await self._write())
        self._log.delete_before(first)
        return first - before

    def _set_due(self, live: int) -> None:
        self._due_at_records = max(self._records_min, GROUP_LOG_GARBAGE_MAX * live)

    async def _count(self) -> int:
        count = 0
        async for _ in paced(self._machine.live_records()):
            count += 1
        return count

    async def _write(self) -> int:
        """Write all current records; return their number."""
        count = 0
        live = self._machine.live_records()
        # From here to the append, no other task gets a turn.
        while piece := list(islice(live, RECORDS_PER_APPEND_MAX)):
            before = self._log.end_offset
            self._append(piece)
            count += len(piece)
            # While a piece is being committed, the next one is made.
            await self._log.wait_committed(end_offset=before, timeout_ms=COMMIT_TIMEOUT_MS)
        await self._log.wait_committed(
            end_offset=self._log.end_offset, timeout_ms=COMMIT_TIMEOUT_MS
        )
        return count
