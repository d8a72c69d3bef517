"""Clusters of up to 18 brokers from a seed, and measures of balance that do not use the planner."""

import random
from collections import Counter
from dataclasses import dataclass, field
from uuid import UUID

from ottla.controller.disk_usage import DiskUsage, ReplicaSize
from ottla.controller.placement import place
from ottla.controller.rebalancing import plan_moves
from ottla.model.ids import TopicPartition
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.moves import MoveGoal, MoveGoalKind, added_replicas
from ottla.model.replacing import replace

MB = 10**6


def broker(number, rack):
    return BrokerImage(
        broker_id=number,
        broker_epoch=1,
        host=rack,
        grpc_port=7092 + number,
        rack=rack,
        incarnation_id=b"",
        fenced=False,
    )


@dataclass
class Cluster:
    racks: dict[int, str]
    replicas: dict[TopicPartition, tuple[int, ...]] = field(default_factory=dict)
    sizes: dict[TopicPartition, int] = field(default_factory=dict)
    new_brokers: list[int] = field(default_factory=list)
    draining: list[int] = field(default_factory=list)

    def create(self, topic, sizes, replication_factor, rotation=0):
        placed = place(
            [broker(*each) for each in self.racks.items() if each[0] not in self.new_brokers],
            partitions=range(len(sizes)),
            replication_factor=replication_factor,
            rotation=rotation,
        )
        for number, (replicas, size) in enumerate(zip(placed, sizes, strict=True)):
            self.replicas[TopicPartition(topic, number)] = replicas
            self.sizes[TopicPartition(topic, number)] = size

    def copy(self):
        return replace(self, replicas=dict(self.replicas))

    # --- Moves ---

    def plan(self, kind, *brokers):
        """Return the moves of a rebalance, or of one goal per broker."""
        goals = [MoveGoal(kind, brokers=(each,)) for each in brokers]
        if kind is MoveGoalKind.REBALANCE:
            goals = [MoveGoal(kind, brokers=brokers)]
        held = {name: ReplicaSize(size, size) for name, size in self.sizes.items()}
        disks = {0: DiskUsage(usable_bytes=-1, total_bytes=-1, replicas=held)}
        plan = plan_moves(self._image(), dict.fromkeys(goals, ()), disks)
        return [move for moves in plan.values() for move in moves]

    def reach(self, kind, *brokers):
        """Carry out the plan, and return the number of replicas that it copies."""
        moves = self.plan(kind, *brokers)
        self.replicas |= {move.topic_partition: move.replicas for move in moves}
        return sum(len(added_replicas(move)) for move in moves)

    def _image(self):
        partitions = {}
        for name, replicas in self.replicas.items():
            partitions.setdefault(name.topic, []).append(
                PartitionImage(
                    replicas=replicas,
                    in_sync_replicas=replicas,
                    eligible_leader_replicas=(),
                    leader=replicas[0],
                    leader_epoch=0,
                    partition_epoch=0,
                )
            )
        return ClusterImage(
            cluster_id="generated",
            brokers={
                number: replace(broker(number, rack), draining=number in self.draining)
                for number, rack in self.racks.items()
            },
            topics={
                name: TopicImage(
                    topic_id=UUID(int=n), name=name, partitions=tuple(each), configs={}
                )
                for n, (name, each) in enumerate(partitions.items(), start=1)
            },
        )

    # --- Measures ---

    def topics(self):
        return {name.topic for name in self.replicas}

    def held(self, topic=None, *, led=False, in_bytes=False):
        """Return each broker's replicas or leaders, of one topic or of all."""
        amounts = Counter(dict.fromkeys(self.racks, 0))
        for name, replicas in self.replicas.items():
            if topic in {None, name.topic}:
                amount = self.sizes[name] if in_bytes else 1
                amounts.update(dict.fromkeys(replicas[:1] if led else replicas, amount))
        return amounts

    def followers(self):
        """Return the number of distinct followers of each preferred leader."""
        links = {(each[0], follower) for each in self.replicas.values() for follower in each[1:]}
        return Counter(leader for leader, _ in links)

    def racks_in_use(self):
        return {name: len({self.racks[r] for r in each}) for name, each in self.replicas.items()}


def grown(seed, *, sized=True, equal_racks=True):
    """Return a cluster whose topics were created before some of its brokers joined."""
    chance = random.Random(seed)
    servers = chance.randint(3, 6)
    count = servers * chance.randint(2, 18 // servers)
    if chance.random() < 0.3:
        racks = {number: f"server-{number}" for number in range(count)}
    else:
        racks = {number: f"server-{number % servers}" for number in range(count)}
    if not equal_racks:
        racks |= {number: racks[chance.randrange(servers)] for number in range(servers, count)}
    cluster = Cluster(racks, new_brokers=list(range(chance.randrange(servers, count), count)))
    cluster.create("__consumer_offsets", [0] * 50, 3)
    for number in range(chance.randint(1, 12)):
        size = chance.choice([0, 20 * MB, 300 * MB, 4_000 * MB]) * sized
        skew = chance.choice([0.05, 0.05, 0.9])
        partitions = chance.choice([1, 1, 2, 3, 6, 12, 36])
        sizes = [int(size * chance.uniform(1 - skew, 1 + skew)) for _ in range(partitions)]
        cluster.create(f"topic-{number}", sizes, chance.choice([1, 2, 3, 3]), chance.randrange(99))
    return cluster


def gap(amounts):
    return max(amounts.values()) - min(amounts.values())


def peak(amounts):
    """Return the largest amount, as a multiple of the mean."""
    return max(amounts.values()) * len(amounts) / amounts.total()
