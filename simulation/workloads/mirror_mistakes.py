"""People make mistakes during a migration, and an operator does what each blocker advises.

Applications start early, and create a topic or commit here. They run in both clusters, or try the
copy and go back. The mirror's ``--group`` omits one. The promotion is never forced.

======================  ==========================================================================
``NoTopicIsMissing``    after the promotion, every topic ends where its source does
``GroupsContinue``      a group continues at its own offset if it moved properly, and otherwise at
                        the source's; none has members left at the source
``BlocksOnlyForCause``  no blocker names a group that made no mistake
``RemediesWork``        following the blockers' advice ends in a promotion
======================  ==========================================================================
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from enum import Enum
from functools import partial
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.values import NewTopic as ClientTopic
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.controller.requests import NewTopic, Request
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import (
    GroupIdNotFoundError,
    OttlaError,
    Result,
    TopicAlreadyExistsError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import Offset, TopicPartition
from ottla.tools.mirror.origin import Options
from ottla.tools.mirror.promotion import promote
from ottla.tools.mirror.running import Mirror
from ottla.tools.mirror.settings import Selection
from ottla.tools.mirror.source import (
    Bounds,
    Fetched,
    Place,
    ShareState,
    SourceCluster,
    SourceSetting,
    SourceTopic,
)
from ottla.tools.mirror.status import MISSED_TOMBSTONES
from ottla.tools.mirror.target import Target
from simulation.checks.lifetimes import DAY_MS
from simulation.checks.watcher import REUSED_NAME
from simulation.workloads.clients.admin_client import SimulatedAdmin
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.mirror_source import COPY_PREFIX, SimulatedSource, copy_of
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import Violation

PROMOTION_MAX_MS: Final = 120_000

_AT_SOURCE: Final = "source-of-"
"""Both clusters are one here, so a group commits at the source under this prefix."""


class Role(Enum):
    """What an application does. The value is the name of its group."""

    STAYS = "stays"
    MOVES_FIRST = "moves-first"
    RUNS_ELSEWHERE = "runs-elsewhere"
    """The application has stopped reading the topic, and has members for another at the source."""
    STARTS_EARLY = "starts-early"
    RUNS_ON_BOTH = "runs-on-both"
    GOES_BACK = "goes-back"
    IS_OMITTED = "is-omitted"


_BLAMELESS: Final = frozenset({Role.STAYS, Role.MOVES_FIRST, Role.RUNS_ELSEWHERE})


class _Migration:
    """What the people and their applications are doing."""

    def __init__(self, plan: Plan) -> None:
        world = plan.world
        self.plan: Final = plan
        self.renamed: Final = COPY_PREFIX + plan.topics[-1].name
        """The source offers this topic as ``REUSED_NAME``, which may be deleted and recreated."""
        self.copies: Final = {
            each: self.renaming(copy_of(each)) for each in partitions_of(plan.topics)
        }
        self.original: Final = world.random.choice(list(self.copies))
        """The partition that all applications read."""
        self.copy: Final = self.copies[self.original]
        self.roles: Final = [each for each in Role if world.chance(2 / 3)]
        self.creates_topic: Final = world.chance(1 / 2)
        self.members_at_source = {Role.RUNS_ON_BOTH, Role.RUNS_ELSEWHERE} & set(self.roles)
        self.members_here = {Role.RUNS_ON_BOTH} & set(self.roles)
        self.options = Options(groups=(f"(?!{Role.IS_OMITTED.value}).*",))
        self.own_offset: int | None = None
        """Where the application that moves first has got to in this cluster."""

    def renaming(self, partition: TopicPartition) -> TopicPartition:
        """Translate between the simulated source's name and that of the copy, either way."""
        return partition._replace(topic=self.other_name(partition.topic))

    def other_name(self, topic: str) -> str:
        """Translate between the simulated source's topic name and the copy's, either way."""
        return {self.renamed: REUSED_NAME, REUSED_NAME: self.renamed}.get(topic, topic)


class _Source:
    """The simulated source, with the applications' groups and one topic renamed."""

    address = SimulatedSource.address

    def __init__(self, client: CoroutineClient, admin: Admin, migration: _Migration) -> None:
        self._inner = SimulatedSource(client, admin, migration.plan)
        self._admin = admin
        self._migration = migration

    def _renamed(self, place: Place) -> Place:
        return place._replace(partition=self._migration.renaming(place.partition))

    def _rekeyed[T](self, values: Mapping[Place, T]) -> dict[Place, T]:
        return {self._renamed(place): value for place, value in values.items()}

    async def describe(self) -> SourceCluster:
        cluster, topics = await self._inner.describe(), {}
        for topic in cluster.topics.values():
            name = self._migration.other_name(topic.name)
            topics[name] = SourceTopic(name, topic.topic_id, [*map(self._renamed, topic.places)])
        return SourceCluster(cluster.cluster_id, topics)

    async def settings(self, topics: Sequence[str]) -> Mapping[str, Result[list[SourceSetting]]]:
        other_name = self._migration.other_name
        found = await self._inner.settings([*map(other_name, topics)])
        return {other_name(name): its for name, its in found.items()}

    async def sizes(self) -> Mapping[TopicPartition, int]:
        return {}

    async def bounds(self, places: Sequence[Place]) -> Mapping[Place, Result[Bounds]]:
        return self._rekeyed(await self._inner.bounds([*map(self._renamed, places)]))

    async def epoch_ends(self, epochs: Mapping[Place, int]) -> Mapping[Place, Result[int]]:
        return self._rekeyed(await self._inner.epoch_ends(self._rekeyed(epochs)))

    async def fetch(
        self, offsets: Mapping[Place, int], *, size_bytes: int, partition_bytes: int
    ) -> Mapping[Place, Result[Fetched]]:
        return self._rekeyed(
            await self._inner.fetch(
                self._rekeyed(offsets), size_bytes=size_bytes, partition_bytes=partition_bytes
            )
        )

    async def groups(self) -> Mapping[str, bool]:
        migration = self._migration
        return {each.value: each in migration.members_at_source for each in migration.roles}

    async def topics_read_by(self, group: str) -> set[str] | None:
        return {"elsewhere" if Role(group) is Role.RUNS_ELSEWHERE else self._migration.copy.topic}

    async def share_groups(self) -> Mapping[str, ShareState | None]:
        return {}

    async def offsets(
        self, group: str, *, is_stable: bool
    ) -> Mapping[TopicPartition, OffsetAndMetadata]:
        del is_stable  # The applications have no transactions.
        found = await self._admin.group_offsets(_AT_SOURCE + group)
        copies = self._migration.copies
        return {copies[p]: OffsetAndMetadata(it.offset) for p, it in found.items() if it}


class _Target(Target):
    """This cluster, with the members that the applications have in it."""

    def __init__(self, admin: Admin, migration: _Migration) -> None:
        super().__init__(admin)
        self._migration = migration

    async def topics_read_by(self, group: str) -> set[str]:
        is_member = Role(group) in self._migration.members_here
        return {self._migration.copy.topic} if is_member else set()


class _Person(CoroutineClient):
    def __init__(self, site: Site, migration: _Migration) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._admin = SimulatedAdmin(site.network, self, site.brokers)
        self._migration = migration
        self._target = _Target(self._admin, migration)
        self._source = _Source(self, self._admin, migration)

    async def _repeat[T](self, attempt: Callable[[], Awaitable[T]]) -> T:
        while True:
            with suppress(OttlaError):
                return await attempt()
            await self.wait(100, 500)

    async def _offset(self, group: str, partition: TopicPartition) -> int | None:
        found = await self._repeat(partial(self._admin.group_offsets, group, [partition]))
        return None if (committed := found[partition]) is None else committed.offset


class _Application(_Person):
    """Commits as its role says. Once it is ``ending``, it makes its last commit at the source."""

    def __init__(self, site: Site, migration: _Migration, role: Role) -> None:
        super().__init__(site, migration)
        self._role = role

    @property
    def _end(self) -> int:
        return self._migration.plan.invariants.ledger(self._migration.original).committed_end

    async def live(self) -> None:
        role = self._role
        if role is Role.MOVES_FIRST:
            await self._move()
            return
        if role is Role.STARTS_EARLY:
            await self._commit_here()
        while not self.ending:
            await self._commit_at_source(self._end - 2)
            await self.wait(500, 2_500)
            if role is Role.RUNS_ON_BOTH or (role is Role.GOES_BACK and self.world.chance(1 / 2)):
                await self._commit_here()
        await self._commit_at_source(self._end - 1)  # It may stay behind what was read here.

    async def _commit_at_source(self, offset: int) -> None:
        offsets = {self._migration.original: max(0, offset)}
        group = _AT_SOURCE + self._role.value
        await self._repeat(partial(self._admin.alter_group_offsets, group, offsets))

    async def _commit_here(self) -> None:
        offset = self._end if self._end > 1 and self.world.chance(1 / 2) else 0
        with suppress(OttlaError):
            await self._admin.alter_group_offsets(self._role.value, {self._migration.copy: offset})
            self.world.counts["mistaken commits"] += 1

    async def _move(self) -> None:
        """Stop at the source, and start here only once the last offset has been copied."""
        migration, group = self._migration, self._role.value
        await self.wait(500, 2_000)
        await self._commit_at_source(last := self._end)
        while not self.ending:
            await self.wait(300, 800)
            is_ready = await self._offset(group, migration.copy) == last
            if is_ready and await self._repeat(self._is_copy):
                migration.own_offset = self._end
                offsets = {migration.copy: migration.own_offset}
                await self._repeat(partial(self._admin.alter_group_offsets, group, offsets))
                self.world.counts["moved groups"] += 1
                return

    async def _is_copy(self) -> bool:
        return any((await self._target.topics(self._migration.copy.topic.__eq__)).values())


class _Operator(_Person):
    """Runs the mirror. Once it is ``ending``, it promotes, follows the advice, and judges."""

    async def live(self) -> None:
        if self._migration.creates_topic:
            await self._repeat(self._create_too_early)
        is_promoted = False
        while not is_promoted:
            options = self._migration.options
            mirror = Mirror(
                self._target, self._source, Selection(), options=options, warn=self.note
            )
            async with asyncio.TaskGroup() as tasks:
                running = tasks.create_task(mirror.run())
                while not is_promoted and options == self._migration.options:
                    await self.wait(300, 800)
                    try:
                        is_promoted = self.ending and await self._promote()
                    except OttlaError as error:
                        self.note(f"cannot promote: {error}")
                running.cancel()
        await self._judge()

    async def _create_too_early(self) -> None:
        """Create the topic as a consumer does that starts before the mirror."""
        with suppress(TopicAlreadyExistsError):
            await self._admin.create_topics([ClientTopic(REUSED_NAME, 1)])

    async def _promote(self) -> bool:
        copies = [each for each in (await self._target.topics(bool)).values() if each]
        done = await promote(self._target, self._source, copies, others=None, warn=self.note)
        for text in done.blockers:
            self.note(f"is blocked: {text}")
            await self._follow(text)
        return not done.blockers

    async def _follow(self, text: str) -> None:
        """Do what a blocker says. Those that advise none of this pass with time."""
        migration, counts = self._migration, self.world.counts
        if found := re.search(r"topic delete (\S+)`", text):
            await self._admin.delete_topics([found[1]])
            counts["topics of the same name"] += 1
        if text == f"{REUSED_NAME}: {MISSED_TOMBSTONES}":
            await self._copy_again()
        if not (found := re.match(r"group (\S+) (has|reads) ", text)):
            return
        if (role := Role(found[1])) in _BLAMELESS:
            raise Violation("BlocksOnlyForCause", text)
        if "stop those at the source" in text or "at the source; stop them" in text:
            migration.members_at_source.discard(role)
            counts["groups in both clusters"] += 1
        elif found := re.search(r"group delete-offsets (\S+) --topic (\S+)`", text):
            migration.members_here.discard(role)
            its = [each for each in migration.copies.values() if each.topic == found[2]]
            with suppress(GroupIdNotFoundError):
                await self._admin.delete_group_offsets(found[1], its)
            counts["diverged groups"] += 1
        elif "a --group that also matches it" in text:
            migration.options = Options(groups=(*migration.options.groups, role.value))
            counts["omitted groups"] += 1

    async def _copy_again(self) -> None:
        """Keep the source's tombstones, and delete the copy, with the offsets of moved groups."""
        migration = self._migration
        source = ConfigResource.topic(migration.renamed.removeprefix(COPY_PREFIX))
        longer = ConfigChange("delete.retention.ms", str(DAY_MS))
        await self._admin.alter_configs({source: [longer]})
        if migration.copy.topic == REUSED_NAME:
            migration.own_offset = None
        await self._repeat(self._delete_copy)
        self.world.counts["copies that missed tombstones"] += 1

    async def _delete_copy(self) -> None:
        with suppress(UnknownTopicOrPartitionError):
            await self._admin.delete_topics([REUSED_NAME])

    async def _judge(self) -> None:
        migration = self._migration
        for original, copy in migration.copies.items():
            end = migration.plan.invariants.ledger(original).committed_end
            bounds = await self._repeat(partial(self._target.bounds, [copy]))
            if copy not in bounds or bounds[copy].stop != end:
                raise Violation("NoTopicIsMissing", f"{copy} has {bounds.get(copy)}, not {end}")
        if Role.RUNS_ON_BOTH in migration.members_at_source:
            raise Violation("GroupsContinue", "a group still runs in both clusters")
        for role in migration.roles:
            wanted = await self._offset(_AT_SOURCE + role.value, migration.original)
            if role is Role.MOVES_FIRST and migration.own_offset is not None:
                wanted = migration.own_offset
            if (found := await self._offset(role.value, migration.copy)) != wanted:
                raise Violation("GroupsContinue", f"{role.value} is at {found}, not at {wanted}")
        self.world.counts["promotions"] += 1


class MirrorMistakesWorkload:
    """Implements :class:`.ServiceWorkload`; list it last."""

    topics: Sequence[NewTopic] = ()
    """The mirror creates them."""
    requests: Sequence[Request] = ()

    def __init__(self, plan: Plan) -> None:
        self._migration = _Migration(plan)
        self._clients: list[_Person] = []
        for machine in plan.machines:
            machine.static_settings["default.replication.factor"] = "3"

    def start(self, site: Site) -> None:
        migration = self._migration
        self._operator = _Operator(site, migration)
        self._applications = [_Application(site, migration, role) for role in migration.roles]
        self._clients = [self._operator, *self._applications]
        for client in self._clients:
            client.start()

    def end(self) -> None:
        """The applications run on until the producers have stopped."""

    def missing(self) -> str | None:
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Stop the applications, and let the operator promote."""
        del values
        self._let_end(self._applications, "Recovers")
        self._let_end([self._operator], "RemediesWork")

    def _let_end(self, clients: Sequence[_Person], invariant: str) -> None:
        for client in clients:
            client.ending = True

        def running() -> str | None:
            return next(
                (f"{each.name} has not ended" for each in clients if not each.has_ended), None
            )

        self._migration.plan.world.run_until_nothing(running, PROMOTION_MAX_MS, invariant)

    def close(self) -> None:
        for client in self._clients:
            client.die()
