"""Gathers the small concurrent appends of a partition, so that they share their steps.

A *group* has one deadline, one lookup of its keys, one append to the log and one wait for the
commit. It takes members for as long as each pass through the waiting writes brings more, so an idle
broker adds no wait, and a busy one has fewer rounds. Each keeps its own batch, which identifies
a repeat.

A group only ever succeeds for a member, or finds that the outcome is unknown. In every other case,
such as a conflict, a repeat or a long wait, the member *leaves*: nothing was appended, and it is
served alone.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from ottla.cluster.api.keys import KeyPartition
from ottla.common.record.batch import CODEC_MASK, RecordBatch
from ottla.common.record.keys import scan_keys, stand_in
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.scheduler import Work, scheduled, turn
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.errors import OttlaError, RequestTimedOutError
from ottla.model.keys import UNPACED_ITEMS
from ottla.model.limits import KIB
from ottla.replication.leader import PartitionLeader

MEMBERS_MAX: Final = 16
"""Deciding and appending this many takes about a millisecond, in one step."""

MEMBER_BYTES_MAX: Final = 4 * KIB

GROUP_WAIT_MAX_MS: Final = 100
"""How long one member's key, such as one in an open transaction, can delay the others."""

MEMBER_TIMEOUT_MIN_MS: Final = 10 * GROUP_WAIT_MAX_MS
"""A member's timeout does not count the wait of its group, which must be small beside it."""


class Member(Struct, eq=False):
    """One append of a group."""

    batch: RecordBatch
    conditions: Mapping[bytes, int]
    timeout_ms: int
    outcome: asyncio.Future[int | None]

    def end(self, outcome: int | OttlaError | None) -> None:
        """Report its base offset, an unknown outcome, or that it leaves. The first call counts."""
        if self.outcome.done():
            return
        if isinstance(outcome, OttlaError):
            may_go_unretrieved(self.outcome).set_exception(outcome)
        else:
            self.outcome.set_result(outcome)


def may_join(at: KeyPartition, batch: RecordBatch, conditions: Mapping[bytes, int]) -> bool:
    """Return whether an append is small and patient enough for a group."""
    return (
        batch.view.nbytes <= MEMBER_BYTES_MAX
        and max(batch.header.record_count, len(conditions)) <= UNPACED_ITEMS
        and not batch.header.attributes & CODEC_MASK
        and at.timeout_ms >= MEMBER_TIMEOUT_MIN_MS
    )


def independent(members: Iterable[Member]) -> list[Member]:
    """Return those for which the state before the group decides, whatever earlier ones append."""
    chosen: dict[int, Member] = {}
    written: set[bytes | None] = set()
    for member in members:
        header = member.batch.header
        if header.producer_id not in chosen and written.isdisjoint(
            map(stand_in, member.conditions)
        ):
            chosen[header.producer_id] = member
            written.update(scan_keys(header, bytes(member.batch.records)).keys)
    return list(chosen.values())


class AppendGroups:
    """The groups of one broker that still take members."""

    def __init__(
        self,
        serve: Callable[[KeyPartition, Sequence[Member]], Awaitable[None]],
        tasks: TaskSupervisor,
        linger_ms: int,
    ) -> None:
        """``serve`` ends every member of a group."""
        self._serve = serve
        self._tasks = tasks
        self._linger_ms = linger_ms
        self._open: dict[PartitionLeader, list[Member]] = {}

    def join(
        self,
        leader: PartitionLeader,
        at: KeyPartition,
        batch: RecordBatch,
        conditions: Mapping[bytes, int],
    ) -> asyncio.Future[int | None]:
        """Return the base offset of the committed batch, or ``None`` if it has left its group."""
        members = self._open.get(leader)
        if members is None or len(members) == MEMBERS_MAX:
            members = self._open[leader] = []
            self._tasks.run("appends by key", self._run(leader, at, members))
        outcome: asyncio.Future[int | None] = asyncio.get_running_loop().create_future()
        members.append(Member(batch, conditions, at.timeout_ms, outcome))
        return outcome

    async def _run(self, leader: PartitionLeader, at: KeyPartition, members: list[Member]) -> None:
        try:
            if self._linger_ms:
                await asyncio.sleep(self._linger_ms / 1000)
            count = 0
            while count < len(members) < MEMBERS_MAX:
                count = len(members)
                await turn(Work.WRITE)
            if self._open.get(leader) is members:
                del self._open[leader]
            await scheduled(self._serve(at, members), Work.WRITE)
        except asyncio.CancelledError:
            for member in members:
                member.end(RequestTimedOutError("the broker stops; the records may be committed"))
            raise
