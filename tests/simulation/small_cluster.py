"""Three whole brokers in virtual time, to which a test does what it likes."""

from contextlib import contextmanager

from ottla.controller.raft.settings import RaftSettings
from ottla.controller.requests import CreateTopics, NewTopic
from ottla.model.ids import BrokerId, TopicPartition
from simulation.checks.archives import Archives
from simulation.checks.invariants import Invariants
from simulation.events import logged_to
from simulation.machines.machine import ClusterSettings, Machinery
from simulation.machines.network import Network
from simulation.machines.node import BrokerMachine
from simulation.world import World
from tests.cluster.world import to_append
from tests.support.batches import batch


class StallingMachine(BrokerMachine):
    stalled_threads = ()
    stalled_until_ms = 0

    def stall(self, threads, *, for_ms):
        self.stalled_threads, self.stalled_until_ms = threads, self.world.now_ms + for_ms

    def delay_of(self, thread):
        usual = super().delay_of(thread)

        def delay_ms():
            left_ms = self.stalled_until_ms - self.world.now_ms
            return max(usual(), left_ms if thread in self.stalled_threads else 0)

        return delay_ms


class Cluster:
    """Three brokers; each leads one partition of ``web``, and one of unreplicated ``lone``."""

    def __init__(self, *, has_archive=False, **options):
        self.world = World(1)
        archives = Archives(self.world) if has_archive else None
        network, watcher = Network(self.world), Invariants(archives)
        self.watcher = watcher
        settings = ClusterSettings(
            voters=frozenset(map(BrokerId, range(3))),
            raft=RaftSettings(),
            session_timeout_ms=3_000,
            replica_lag_time_max_ms=30_000,
            segment_bytes=1_024 if has_archive else 1 << 20,
            archives=archives,
            **{"demotes": False, **options},
        )
        self.machines = [
            StallingMachine(
                self.world, network, n, settings=settings, machinery=Machinery(), watcher=watcher
            )
            for n in range(3)
        ]

    def start(self):
        for machine in self.machines:
            machine.start()
        self.until(lambda: all(machine.process.is_serving for machine in self.machines), 10_000)
        topics = (
            NewTopic(
                "web", partitions=3, replication_factor=3, configs={"min.insync.replicas": "2"}
            ),
            NewTopic("lone", partitions=3, replication_factor=1),
        )
        self.machines[0].process.submit(CreateTopics(topics=topics))
        self.wait(1_000)

    def wait(self, duration_ms):
        self.world.run_until(self.world.now_ms + duration_ms)

    def until(self, condition, within_ms):
        end_ms = self.world.now_ms + within_ms
        while not condition():
            assert self.world.now_ms < end_ms
            self.wait(100)

    @property
    def image(self):
        running = (each.process for each in self.machines if each.process is not None)
        images = (process.broker.wired.control.metadata.image for process in running)
        return max(images, key=lambda image: image.metadata_offset)

    def choose(self, *, controller):
        return next(each for each in self.machines if each.process.is_controller == controller)

    def led_by(self, machine, topic="web"):
        parts = enumerate(self.image.topics[topic].partitions)
        return [TopicPartition(topic, n) for n, part in parts if part.leader == machine.id]

    def produce(self, partition, sent=None):
        """Return a list that gets the result."""
        process, results = self.machines[self.image.partition(partition).leader].process, []

        async def produce():
            pending = await process.broker.services.produce.prepare_and_begin(
                to_append((*partition, sent or batch())), acks=-1, timeout_ms=60_000
            )
            results.extend(await pending.wait())

        process.run("produce", lambda: process.spawn(produce()))
        return results

    def is_acknowledged(self, partition):
        results = self.produce(partition)
        self.wait(500)
        return len(results) == 1 and not isinstance(results[0], Exception)


@contextmanager
def running_cluster(**options):
    cluster = Cluster(**options)
    with logged_to(cluster.world):
        try:
            cluster.start()
            yield cluster
        finally:
            for machine in cluster.machines:
                if machine.process is not None:
                    machine.disk.switch_off()
                    machine.process.die()
