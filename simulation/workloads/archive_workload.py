"""The store fails, uploaders are deposed, and an operator changes and deletes.

The other workloads write and read; :mod:`simulation.checks.archives` has the invariants.
"""

from collections.abc import Mapping, Sequence
from typing import Final, cast

from ottla.common.record.builder import BatchBuilder
from ottla.controller.requests import (
    AlterTopicConfigs,
    ConfigChanges,
    CreateTopics,
    DeleteTopics,
    ElectLeaders,
    NewTopic,
    Request,
)
from ottla.model.administration import ConfigChange
from ottla.model.ids import Offset, TopicId, TopicPartition
from ottla.model.replacing import replace
from ottla.replication.leader import ACKS_ALL
from ottla.storage.chunks.names import topic_in
from simulation.checks.archives import DISCARD_KEY, ENABLE_KEY, SUSPEND_KEY
from simulation.machines.node import BrokerMachine
from simulation.machines.store import StoreFaults
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.conversation import Produce
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import World

DOOMED: Final = TopicPartition("doomed", 0)
WEATHER_MS: Final = (300, 3_000)
"""How long the store behaves in one way."""
SWITCH_MS: Final = (500, 4_000)
AMBUSH_MS: Final = (1_000, 6_000)
"""Between two elections that interrupt an upload."""
LATE_MS: Final = (50, 900)
"""Less than the delay of deletions, as in production."""
GARBAGE_MAX_MS: Final = 45_000
"""After recovery: a periodic sweep, its delay, and the retries of a broker that backs off."""

_SWITCHES: Final = (
    {ENABLE_KEY: "true", SUSPEND_KEY: "false"},
    {ENABLE_KEY: "true", SUSPEND_KEY: "false"},
    {ENABLE_KEY: "true", SUSPEND_KEY: "true"},
    {ENABLE_KEY: "false"},
    {ENABLE_KEY: "false", DISCARD_KEY: "true"},
)


def archive_settings(world: World) -> dict[str, str]:
    """Draw the settings that make a topic archived."""
    if world.chance(1 / 3):
        return {ENABLE_KEY: "true", "local.retention.bytes": str(world.random.choice((0, 1_500)))}
    return {ENABLE_KEY: "true", "local.retention.ms": str(world.random.choice((0, 300, 1_500)))}


def what_is_not_uploaded(machines: Sequence[BrokerMachine]) -> str | None:
    """Name a leader that has not uploaded all its closed segments."""
    for machine in machines:
        if machine.process is None or not machine.process.is_serving:
            return f"broker {machine.id} does not serve"
        parts = machine.process.broker.wired
        for partition in parts.replicas.partitions.values():
            if partition.is_leader and parts.archive.archiver.backlog(partition).size_bytes:
                return f"{partition} has {parts.archive.archiver.backlog(partition)}"
    return None


class _Sender(CoroutineClient):
    """Writes to the topic that will be deleted."""

    async def live(self) -> None:
        while not self.ending:
            builder = BatchBuilder()
            builder.append(key=None, value=b"%300d" % 0, timestamp_ms=self.clock.wall_ms())
            if (leader := self.leader_of(DOOMED)) is not None:
                await self.ask(
                    leader, Produce(DOOMED, builder.build(), ACKS_ALL, APPEND_TIMEOUT_MS)
                )
            self.ask_metadata()
            await self.wait(100, 400)


class ArchiveWorkload:
    """Implements :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()

    def __init__(self, plan: Plan, *, switches: float = 1 / 4, deletes: float = 1 / 3) -> None:
        """Change a topic's settings, and delete a topic, with these probabilities."""
        assert plan.invariants.archives is not None
        self._plan = plan
        self._world = world = plan.world
        self._archives = plan.invariants.archives
        self._switched = plan.topics[0].name if plan.topics and world.chance(switches) else None
        doomed = replace(plan.new_topic(DOOMED.topic, {}), partitions=1)
        self.requests: Sequence[Request] = [CreateTopics(topics=(doomed,))] * world.chance(deletes)
        self._sender: _Sender | None = None
        self._is_over = False
        self._ambush_at_ms = 0

    def start(self, site: Site) -> None:
        world = self._world
        self._change_weather()
        self._archives.notice_upload = self._ambush
        if world.chance(1 / 3):
            world.after(world.between(*SWITCH_MS), "operator", self._delete_records)
        if self._switched is not None:
            world.after(world.between(*SWITCH_MS), "operator", self._switch)
        if self.requests:
            self._sender = _Sender(world, site.network, next(site.numbers), site.brokers)
            self._sender.start()
            world.after(world.between(2_000, 7_000), "operator", self._delete_topic)

    def _change_weather(self) -> None:
        world, store = self._world, self._archives.store
        if self._is_over:
            return
        store.faults = replace(StoreFaults.drawn(world.random), late_ms=LATE_MS)
        store.is_down, store.rejects = world.chance(1 / 8), world.chance(1 / 30)
        world.note("store", "is down" if store.is_down or store.rejects else f"has {store.faults}")
        world.after(world.between(*WEATHER_MS), "store", self._change_weather)

    def _submit(self, request: Request) -> None:
        process = self._world.random.choice(self._plan.machines).process
        if process is not None and process.is_serving:
            self._world.note("operator", f"requests {request}")
            process.submit(request)

    def _ambush(self, name: str) -> None:
        """During an upload, elect the preferred leader, or a replica that lacks the chunk."""
        world, image = self._world, self._plan.invariants.image
        _, directory, number, _, file = name.split("/")
        topic = image.topic_names.get(cast("TopicId", topic_in(f"{directory}/")))
        if self._is_over or topic is None or world.now_ms < self._ambush_at_ms:
            return
        partition = TopicPartition(topic, int(number))
        request = ElectLeaders(partitions=(partition,))
        if self._plan.invariants.ledger(partition).is_unclean:
            ends = sorted(
                (hosted.log.log_end_offset, machine.id)
                for machine in self._plan.machines
                if machine.process is not None and (hosted := machine.process.partition(partition))
            )
            if not ends or ends[0][0] > int(file[:20]):
                return
            request = replace(request, unclean=True, leader=ends[0][1])
        self._ambush_at_ms = world.now_ms + world.between(*AMBUSH_MS)
        world.after(0, "operator", lambda: self._submit(request))

    def _delete_records(self) -> None:
        """The nemesis does that too, but rarely."""
        world, invariants = self._world, self._plan.invariants
        partitions = [
            each for each in partitions_of(self._plan.topics) if each.topic.startswith("topic")
        ]
        if self._is_over or not partitions:
            return
        world.after(world.between(*SWITCH_MS), "operator", self._delete_records)
        ledger = invariants.ledger(world.random.choice(partitions))
        assert ledger.image is not None
        process = self._plan.machines[ledger.image.leader].process
        if process is not None and process.is_serving:
            offset = Offset(world.between(0, ledger.committed_end))
            world.counts["deletions"] += 1
            world.note("operator", f"deletes {ledger.topic_partition} before {offset}")
            ledger.deleted(offset)
            process.delete_before(ledger.topic_partition, offset)

    def _switch(self) -> None:
        assert self._switched is not None
        if not self._is_over:
            changes = tuple(
                ConfigChange(*each) for each in self._world.random.choice(_SWITCHES).items()
            )
            self._submit(
                AlterTopicConfigs(topics=(ConfigChanges(name=self._switched, changes=changes),))
            )
            self._world.after(self._world.between(*SWITCH_MS), "operator", self._switch)

    def _delete_topic(self) -> None:
        if DOOMED.topic in self._plan.invariants.image.topics:
            self._submit(DeleteTopics(names=(DOOMED.topic,)))
            self._world.after(500, "operator", self._delete_topic)

    def end(self) -> None:
        self._is_over = True
        store = self._archives.store
        store.faults, store.is_down, store.rejects = StoreFaults(delay_ms=(1, 5)), False, False
        if self._sender is not None:
            self._sender.ending = True

    def missing(self) -> str | None:
        if DOOMED.topic in self._plan.invariants.image.topics:
            return f"{DOOMED.topic} is not deleted"
        return what_is_not_uploaded(self._plan.machines)

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Wait for the removal of garbage. Time passes, so checks of values come first."""
        del values
        self._world.run_until_nothing(
            lambda: self._archives.garbage(self._plan.invariants.image),
            GARBAGE_MAX_MS,
            "GarbageIsRemoved",
        )

    def close(self) -> None:
        if self._sender is not None:
            self._sender.die()
