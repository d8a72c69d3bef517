"""A cluster in memory whose replicas are moved by the controller's loop, in virtual time."""

from collections import Counter

from ottla.cluster.quorum.controller.move_loop import take_step
from ottla.controller.disk_usage import DiskUsage, ReplicaSize
from ottla.controller.move_watch import moves_in_progress
from ottla.controller.requests import (
    AlterBrokerConfigs,
    ConfigChanges,
    DescribeMoves,
    ElectLeaders,
    StartMoves,
)
from ottla.model.administration import ConfigChange
from ottla.model.ids import TopicPartition
from ottla.model.moves import MoveGoal
from tests.controller.metadata import Metadata

GB = 10**9


class MovingMetadata(Metadata):
    """New replicas copy nothing until :meth:`catch_up`. A record has one byte."""

    def __init__(self, **options):
        super().__init__(**options)
        self.now_ms = 0
        self.sizes = Counter()
        self.copied = Counter()
        """By partition: the bytes that its new replicas have."""
        self.disk_bytes = {}
        self.withheld_bytes = {}
        self.silent = set()
        self.stalled = []

    # --- The cluster, for the loop ---

    async def image(self):
        return self.machine.image

    async def measure(self, image, partitions):
        return {
            broker_id: self._disk(broker_id, partitions)
            for broker_id, broker in image.brokers.items()
            if not broker.fenced and broker_id not in self.silent
        }

    def _disk(self, broker_id, partitions):
        sizes = {
            name: (self.copied if broker_id in part.adding_replicas else self.sizes)[name]
            for name, part in self.partitions().items()
            if broker_id in part.replicas
        }
        total_bytes = self.disk_bytes.get(broker_id, 1_000 * GB)
        return DiskUsage(
            usable_bytes=total_bytes - sum(sizes.values()),
            total_bytes=total_bytes,
            withheld_bytes=self.withheld_bytes.get(broker_id, 0),
            replicas={
                name: ReplicaSize(size, size)
                for name, size in sizes.items()
                if partitions is None or name in partitions
            },
        )

    async def compute(self, work):
        return work()

    async def advance(self, request):
        assert not any(result.error for result in self.submit(request))

    async def elect_preferred(self, partitions):
        self.submit(ElectLeaders(partitions=tuple(partitions)))

    # --- For tests ---

    def step(self, *, after_ms=1_000):
        self.now_ms += after_ms
        try:
            take_step(self.controller.mover, self, lambda: self.now_ms).send(None)
        except StopIteration as done:
            self.stalled += done.value.stalled

    def catch_up(self):
        for name in self.moving():
            part = self.partition(*name)
            serving = [r for r in part.replicas if not self.broker(r).fenced]
            if part.leader in serving and set(serving) != set(part.in_sync_replicas):
                assert self.propose(name.topic, *serving, number=name.partition) == "NONE"

    def run(self, *, seconds=40):
        for _ in range(seconds):
            self.step()
            self.catch_up()

    def request(self, kind, *brokers, **fields):
        self.submit(StartMoves(goal=MoveGoal(kind, brokers=brokers, **fields)))

    def configure(self, key, value, *, broker=""):
        changes = ConfigChanges(name=str(broker), changes=(ConfigChange(key, str(value)),))
        (result,) = self.submit(AlterBrokerConfigs(brokers=(changes,)))
        return result.error

    def resize(self, topic, *sizes):
        for number, size in enumerate(sizes):
            self.sizes[TopicPartition(topic, number)] = size

    def partitions(self):
        return {
            TopicPartition(topic.name, number): part
            for topic in self.machine.image.topics.values()
            for number, part in enumerate(topic.partitions)
        }

    def placement(self):
        return {name: part.replicas for name, part in self.partitions().items()}

    def moving(self):
        return list(moves_in_progress(self.machine.image))

    def goals(self):
        return list(map(str, self.machine.image.move_goals))

    def problems(self):
        described = self.submit(DescribeMoves())
        return [each.problem for each in (*described.goals, *described.moves) if each.problem]

    def replicas(self):
        return Counter(r for replicas in self.placement().values() for r in replicas)

    def leaders(self, topic):
        return Counter(part.leader for part in self.topic(topic).partitions)

    def bytes_on(self, broker_id):
        return sum(self.sizes[name] for name, on in self.placement().items() if broker_id in on)


def cluster(brokers, partitions, replication_factor, **options):
    """Return brokers numbered from 1, with the topic ``web``."""
    metadata = MovingMetadata(brokers=brokers, **options)
    metadata.create("web", partitions=partitions, replication_factor=replication_factor)
    return metadata
