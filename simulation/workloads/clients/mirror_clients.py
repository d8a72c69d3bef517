"""The clients around a copy: the production mirror and promotion, a producer, and a group."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.common.config.mirroring import is_mirrored
from ottla.common.record.builder import BatchBuilder
from ottla.model.errors import GroupIdNotFoundError, OttlaError, PolicyViolationError
from ottla.model.ids import TopicPartition
from ottla.replication.leader import ACKS_ALL
from ottla.tools.mirror.promotion import promote
from ottla.tools.mirror.running import Mirror
from ottla.tools.mirror.settings import Selection
from ottla.tools.mirror.source import Source
from ottla.tools.mirror.status import TopicStatus
from ottla.tools.mirror.target import Target
from simulation.workloads.clients.admin_client import SimulatedAdmin
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.conversation import Produce
from simulation.workloads.clients.mirror_source import (
    COPIED_GROUP,
    SOURCE_GROUP,
    SimulatedSource,
    copy_of,
)
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

LOCAL: Final = b"local"
"""The key and value of the records that are produced to a copy."""

_OWN: Final = OffsetAndMetadata(0, metadata="own")


class MirrorParts(NamedTuple):
    """The parts whose places planted faults take."""

    target: Callable[[Admin], Target] = Target
    source: Callable[[CoroutineClient, Admin, Plan], Source] = SimulatedSource


class _AdminClient(CoroutineClient):
    def __init__(self, site: Site, plan: Plan) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._admin = SimulatedAdmin(site.network, self, site.brokers)
        self._plan = plan


class MirrorProcess(_AdminClient):
    """``ottla mirror run``."""

    def __init__(self, site: Site, plan: Plan, parts: MirrorParts) -> None:
        super().__init__(site, plan)
        self._target = parts.target(self._admin)
        self._source = parts.source(self, self._admin, plan)

    async def live(self) -> None:
        mirror = Mirror(self._target, self._source, Selection(), warn=self.note)
        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(mirror.run())
            while not self.ending:
                await self.wait(100, 300)
            running.cancel()


class Promoter(MirrorProcess):
    """``ottla mirror promote`` of all copies, repeated until none is left."""

    def __init__(self, site: Site, plan: Plan, parts: MirrorParts, names: Sequence[str]) -> None:
        super().__init__(site, plan, parts)
        self._names = names
        self.forced: set[str] = set()
        """The topics to promote despite their blockers."""
        self.promoted: list[TopicStatus] = []

    async def live(self) -> None:
        while any(not _is_promoted(self._plan, name) for name in self._names):
            try:
                await self._promote()
            except OttlaError as error:
                self.note(f"cannot promote: {error}")
            await self.wait(100, 500)

    async def _promote(self) -> None:
        topics = await self._target.topics(self._names.__contains__)
        for force in (True, False):
            if copies := [c for c in topics.values() if c and (c.name in self.forced) is force]:
                done = await promote(
                    self._target, self._source, copies, warn=self.note, force=force
                )
                self.note(f"promotes {len(done.promoted)} topics; blockers: {done.blockers}")
                self.world.counts["forced promotions" if force else "promotions"] += len(
                    done.promoted
                )
                self.promoted += done.promoted


def _is_promoted(plan: Plan, name: str) -> bool:
    topic = plan.invariants.image.topics.get(name)
    return topic is not None and not is_mirrored(topic.configs)


class EarlyProducer(_AdminClient):
    """Keeps writing to the copies, without waiting for their promotion."""

    def __init__(self, site: Site, plan: Plan, partitions: Sequence[TopicPartition]) -> None:
        super().__init__(site, plan)
        self._partitions = partitions
        self.accepted: set[TopicPartition] = set()

    async def live(self) -> None:
        while not self.ending:
            await self.wait(20, 400)
            partition = self.world.random.choice(self._partitions)
            if (leader := self.leader_of(partition)) is None:
                self.ask_metadata()
                continue
            builder = BatchBuilder()
            builder.append(key=LOCAL, value=LOCAL, timestamp_ms=self.clock.wall_ms())
            request = Produce(partition, builder.build(), ACKS_ALL, APPEND_TIMEOUT_MS)
            response = await self.ask(leader, request)
            if isinstance(response, PolicyViolationError):
                self.world.counts["writes rejected by copies"] += 1
            elif not isinstance(response, int):
                self.ask_metadata()
            elif _is_promoted(self._plan, partition.topic):
                self.accepted.add(partition)
            else:
                raise Violation("CopyHasOneWriter", f"{partition} accepts a record at {response}")


class MovingGroup(_AdminClient):
    """Commits at the source. If it ``moves``, it also commits once in the copy."""

    def __init__(self, site: Site, plan: Plan, partition: TopicPartition, *, moves: bool) -> None:
        super().__init__(site, plan)
        self._partition = partition
        self._moves_at = self.world.between(1, 10) if moves else None
        self._has_moved = self._may_have_moved = False
        self.is_committing = True
        self.offsets: tuple[int | None, int | None] = None, None
        """The offsets last seen in the copy and at the source, unless the group has moved."""

    async def live(self) -> None:
        """Return once the last look, after :attr:`ending`, has succeeded."""
        for step in count():
            await self.wait(100, 800)
            is_last = self.ending
            with suppress(OttlaError):
                if self.is_committing:
                    await self._commit(step)
                elif self._may_have_moved:  # It has read in both clusters, and stays in this one.
                    with suppress(GroupIdNotFoundError):
                        await self._admin.delete_group_offsets(SOURCE_GROUP, [self._partition])
                await self._look(is_last=is_last)
                if is_last:
                    return

    async def _commit(self, step: int) -> None:
        end = self._plan.invariants.ledger(self._partition).committed_end
        await self._admin.alter_group_offsets(SOURCE_GROUP, {self._partition: end})
        if self._moves_at is not None and step >= self._moves_at and not self._has_moved:
            await self._admin.describe_topics([copy_of(self._partition).topic])
            self._may_have_moved = True
            await self._admin.alter_group_offsets(COPIED_GROUP, {copy_of(self._partition): _OWN})
            self._has_moved = True
            self.world.counts["moved groups"] += 1

    async def _look(self, *, is_last: bool) -> None:
        copy = copy_of(self._partition)
        (here,) = (await self._admin.group_offsets(COPIED_GROUP, [copy])).values()
        is_own = here is not None and here.metadata == _OWN.metadata
        if self._has_moved and not is_own:
            raise Violation("MovedGroupStays", f"its commit for {copy} was replaced with {here}")
        if here is not None and here.offset > self._plan.invariants.ledger(copy).committed_end:
            raise Violation("OffsetsAreCopied", f"{here} is beyond the end of {copy}")
        if is_last and not self._may_have_moved:
            (there,) = (await self._admin.group_offsets(SOURCE_GROUP, [self._partition])).values()
            self.offsets = here and here.offset, there and there.offset
