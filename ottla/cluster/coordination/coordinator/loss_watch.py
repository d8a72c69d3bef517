"""Finds the records that were deleted before a group read them; the shards store the counts.

Only a partition's leader knows where its log starts, so the coordinator asks it at two occasions:

* **A consumer fetches its committed offsets** to resume there.
* **A group has committed.** If the log starts between its last two commits, a running consumer was
  overtaken. Commits do not wait for this: each leader is asked once a second for all of them.

Applications such as Kafka Streams delete what they have just committed. So a start that comes from
``DeleteRecords`` counts only if the metadata had it before the commit.

A group that has read everything may still have committed before a transaction's marker. If a commit
rests just before the end of its log, the offsets after it are examined while they exist, so that
their deletion does not look like a loss.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from ottla.cluster.coordination.coordinator.group_shard import HostedGroups
from ottla.cluster.coordination.coordinator.lags import Measure
from ottla.cluster.replicas.partitions.lag_meter import Lag, Position
from ottla.common.config.brokers.resume_settings import resumes_at_log_start
from ottla.common.runtime.bounded_map import for_each
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.scheduler import paced
from ottla.common.runtime.waiting import wait_for_event
from ottla.coordinator.known_logs import KnownLogs
from ottla.coordinator.losses import Gap, UpdateLosses
from ottla.coordinator.requests import CommitOffsets, CommittedOffset
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_BROKER, BrokerId, Offset, TopicId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import GROUP_LAG_SERIES_MAX
from ottla.model.replacing import replace

CHECK_INTERVAL_MS: Final = 1_000

UNUSED_INTERVAL_MS: Final = 5_000
"""Between two looks at what the expiry of offsets wants to know, while no group commits."""

LEADER_TIMEOUT_MS: Final = 1_000
"""After this, the coordinator's own replica or the metadata tells where a log starts."""

DELETION_DELAY_MS: Final = 500
"""The time for a ``DeleteRecords`` that a leader has performed to reach this broker's metadata."""

MOVES_MAX: Final = 100_000
"""Commits that wait to be checked; further ones are not."""

EMPTY_OFFSETS_MAX: Final = 32
"""A commit that is further from the end of its log is taken to have records after it."""

GROUPS_AT_ONCE: Final = 64

_BEYOND_THE_END: Final = 2**62
"""A position whose lag needs no reading, and still comes with the log's offsets."""


class Move(NamedTuple):
    """One commit in one partition."""

    group_id: str
    topic_partition: TopicPartition
    position: Position
    """The new offset."""
    previous: int | None
    deleted_before: int
    """By ``DeleteRecords``, at the time of the commit."""


class LossWatch:
    """See above. Run :meth:`run` as a task."""

    def __init__(
        self,
        shard_of: Callable[[str], HostedGroups],
        image: Callable[[], ClusterImage],
        measure: Measure,
        *,
        broker_id: BrokerId,
        configured: Mapping[str, str],
        clock: Clock,
        known_logs: KnownLogs,
        sweep_interval_ms: int,
        deletion_delay_ms: int = DELETION_DELAY_MS,
    ) -> None:
        """``configured`` are this broker's static settings."""
        self._shard_of = shard_of
        self._image = image
        self._measure = measure
        self._broker_id = broker_id
        self._configured = configured
        self._deletion_delay_ms = deletion_delay_ms
        self._clock = clock
        self._known_logs = known_logs
        self._sweep_interval_ms = sweep_interval_ms
        self._moves: list[Move] = []
        self._last_moves: list[Move] = []
        self._has_moves = asyncio.Event()

    # --- Fetching offsets ---

    async def with_gaps(
        self, group_id: str, committed: Sequence[CommittedOffset]
    ) -> Sequence[CommittedOffset]:
        """Mark the offsets that lie before their logs' starts, and have the losses stored."""
        image = self._image()
        positions = {
            each.topic_partition: _position(image, each.topic_partition, each.offset)
            for each in committed
            if each.offset >= 0 and image.partition(each.topic_partition) is not None
        }
        logs = await self._logs(positions.values())
        gaps = {
            partition: Gap(partition, at.topic_id, range(at.offset, start))
            for partition, at in positions.items()
            if at.offset < (start := max(_start(logs, at), _deleted_before(image, partition)))
        }
        if not gaps:
            return committed
        await self._update(UpdateLosses(group_id=group_id, gaps=list(gaps.values())))
        settings = image.settings_of_broker(self._broker_id, self._configured)
        resumes = resumes_at_log_start(image.group_configs.get(group_id, {}), settings)
        return [
            each
            if (gap := gaps.get(each.topic_partition)) is None
            else replace(each, resume_offset=Offset(gap.offsets.stop))
            if resumes
            else replace(each, is_out_of_range=True)
            for each in committed
        ]

    # --- Committing ---

    async def commit(
        self, request: CommitOffsets, shard: HostedGroups
    ) -> Sequence[OttlaError | None]:
        """Submit a commit at once, and check it soon. One by an operator ends the losses."""
        image, group_id = self._image(), request.group_id
        partitions = [each.topic_partition for each in request.offsets]
        before = [shard.committed_offset(group_id, each) for each in partitions]
        outcomes = await shard.submit(request)
        if request.is_reset or request.is_forced:
            reset = [each for each, error in zip(partitions, outcomes, strict=True) if not error]
            ended = {(group_id, each) for each in reset}
            self._moves = [each for each in self._moves if each[:2] not in ended]
            await self._update(UpdateLosses(group_id=group_id, reset=reset))
        elif not request.is_mirrored and len(self._moves) < MOVES_MAX:
            for each, previous, error in zip(request.offsets, before, outcomes, strict=True):
                if error is None and each.offset != previous:
                    partition = each.topic_partition
                    position = _position(image, partition, each.offset)
                    deleted = _deleted_before(image, partition)
                    self._moves.append(Move(group_id, partition, position, previous, deleted))
                    self._has_moves.set()
        return outcomes

    async def run(self) -> None:
        """Check commits, and look up the logs of unused offsets, until cancelled."""
        while True:
            await wait_for_event(self._has_moves, UNUSED_INTERVAL_MS)
            await self.look_up_unused()
            await asyncio.sleep(CHECK_INTERVAL_MS / 1000)
            await self.check()
            if not (self._moves or self._last_moves):
                self._has_moves.clear()

    async def look_up_unused(self) -> None:
        """Answer the shards' questions; see :mod:`ottla.coordinator.known_logs`."""
        known = self._known_logs
        known.forget_old_answers(self._clock.now_ms(), self._sweep_interval_ms)
        if known.wanted:
            wanted = sorted(known.wanted)[:GROUP_LAG_SERIES_MAX]
            known.wanted.difference_update(wanted)
            found = await self._ask_leaders(Position(*each, _BEYOND_THE_END) for each in wanted)
            known.offsets |= {
                at[:2]: lag.offsets for at, lag in found.items() if lag.offsets is not None
            }

    async def check(self) -> None:
        """Check the commits since the last call, and those that have rested since then."""
        earlier, moves, self._moves = self._last_moves, self._moves, []
        self._last_moves = moves
        resting = {each[:2]: each async for each in paced(earlier)}
        async for each in paced(moves):
            resting.pop(each[:2], None)
        logs = await self._logs(each.position for each in (*moves, *resting.values()))
        gaps: dict[str, list[Gap]] = defaultdict(list)
        for move, offsets in await self._overtaken(moves, logs):
            gaps[move.group_id].append(Gap(move.topic_partition, move.position.topic_id, offsets))
        for move, offsets in await self._empty_ends(resting.values(), logs):
            gap = Gap(move.topic_partition, move.position.topic_id, offsets, is_empty=True)
            gaps[move.group_id].append(gap)
        updates = [UpdateLosses(group_id=group_id, gaps=its) for group_id, its in gaps.items()]
        await for_each(updates, self._update, at_once=GROUPS_AT_ONCE)

    async def _overtaken(
        self, moves: Sequence[Move], logs: Mapping[tuple[TopicId, int], range]
    ) -> list[tuple[Move, range]]:
        def gap(move: Move) -> range:
            start = _start(logs, move.position)
            if start <= _deleted_before(self._image(), move.topic_partition):
                start = move.deleted_before
            if move.previous is None or move.previous < 0 or start > move.position.offset:
                return range(0)  # Below the start, it commits what it had fetched in time.
            return range(move.previous, start)

        suspects = [each async for each in paced(moves) if gap(each)]
        if suspects:
            await asyncio.sleep(self._deletion_delay_ms / 1000)
        return [(each, offsets) for each in suspects if (offsets := gap(each))]

    async def _empty_ends(
        self, resting: Iterable[Move], logs: Mapping[tuple[TopicId, int], range]
    ) -> list[tuple[Move, range]]:
        near = [
            each
            async for each in paced(resting)
            if each.position.offset in logs.get(each.position[:2], range(0))[-EMPTY_OFFSETS_MAX:]
        ]
        lags = await self._ask_leaders(each.position for each in near)
        return [
            (each, range(each.position.offset, lag.offsets.stop))
            for each in near
            if (lag := lags.get(each.position)) and not lag.records
            if lag.offsets is not None and each.position.offset in lag.offsets
        ]

    async def _update(self, request: UpdateLosses) -> None:
        with suppress(OttlaError):  # The group is elsewhere now, or its log takes no records.
            await self._shard_of(request.group_id).submit(request)

    # --- Asking leaders ---

    async def _logs(self, positions: Iterable[Position]) -> dict[tuple[TopicId, int], range]:
        """Return the stable offsets of these partitions, from the leaders or else from here."""
        ends = {each._replace(offset=_BEYOND_THE_END): None async for each in paced(positions)}
        lags = await self._ask_leaders(ends)
        if unknown := [each for each in ends if each not in lags]:
            lags |= await self._measure(self._broker_id, unknown)
        return {at[:2]: lag.offsets for at, lag in lags.items() if lag.offsets is not None}

    async def _ask_leaders(self, positions: Iterable[Position]) -> dict[Position, Lag]:
        image = self._image()
        asked: dict[BrokerId, dict[Position, None]] = defaultdict(dict)
        async for each in paced(positions):
            name = image.topic_names.get(each.topic_id, "")
            partition = image.partition(TopicPartition(name, each.partition))
            if partition is not None and partition.leader != NO_BROKER:
                asked[partition.leader][each] = None
        lags: dict[Position, Lag] = {}

        async def ask(leader: BrokerId) -> None:
            with suppress(TimeoutError):
                async with asyncio.timeout(LEADER_TIMEOUT_MS / 1000):
                    wanted = list(asked[leader])[:GROUP_LAG_SERIES_MAX]
                    lags.update(await self._measure(leader, wanted))

        await asyncio.gather(*map(ask, asked))
        return lags


def _position(image: ClusterImage, partition: TopicPartition, offset: int) -> Position:
    return Position(image.topics[partition.topic].topic_id, partition.partition, offset)


def _start(logs: Mapping[tuple[TopicId, int], range], position: Position) -> int:
    return logs.get(position[:2], range(0)).start


def _deleted_before(image: ClusterImage, topic_partition: TopicPartition) -> int:
    partition = image.partition(topic_partition)
    return 0 if partition is None else partition.deleted_before
