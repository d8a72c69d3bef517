"""Whole brokers in virtual time: one leaves the cluster for as long as its disk is stalled."""

import pytest

from ottla.controller.raft.settings import RaftSettings
from ottla.controller.requests import CreateTopics, NewTopic
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.simulation.conversation import AskMetadata
from ottla.simulation.events import logged_to
from ottla.simulation.invariants import Invariants
from ottla.simulation.machine import ClusterSettings, Machinery
from ottla.simulation.network import Network
from ottla.simulation.node import BrokerMachine
from ottla.simulation.world import World
from tests.cluster.world import batch, to_append

TIMEOUT_MS = 20_000
"""The default of ``log.disk.timeout.ms``."""
WHOLE_DISK = ("ottla-flusher", "ottla-raft", "ottla-logs", "ottla-reader")
LOGS_ONLY = ("ottla-flusher",)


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

    def __init__(self):
        self.world = World(1)
        network, watcher = Network(self.world), Invariants()
        settings = ClusterSettings(
            voters=frozenset(map(BrokerId, range(3))),
            raft=RaftSettings(),
            session_timeout_ms=3_000,
            replica_lag_time_max_ms=30_000,
            segment_bytes=1 << 20,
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

    def produce(self, partition):
        """Return a list that gets the result."""
        process, results = self.machines[self.image.partition(partition).leader].process, []

        async def produce():
            pending = await process.broker.services.produce.prepare_and_begin(
                to_append((*partition, batch())), acks=-1, timeout_ms=60_000
            )
            results.extend(await pending.wait())

        process.run("produce", lambda: process.spawn(produce()))
        return results

    def is_acknowledged(self, partition):
        results = self.produce(partition)
        self.wait(500)
        return len(results) == 1 and not isinstance(results[0], Exception)


@pytest.fixture
def cluster():
    cluster = Cluster()
    with logged_to(cluster.world):
        cluster.start()
        yield cluster
        for machine in cluster.machines:
            if machine.process is not None:
                machine.disk.switch_off()
                machine.process.die()


@pytest.mark.parametrize("threads", [WHOLE_DISK, LOGS_ONLY], ids=["whole disk", "logs only"])
@pytest.mark.parametrize("controller", [False, True], ids=["voter", "controller"])
def test_others_lead_while_the_disk_is_stalled_and_no_longer(cluster, threads, controller):
    machine = cluster.choose(controller=controller)
    (web,), (lone,) = cluster.led_by(machine), cluster.led_by(machine, "lone")
    machine.stall(threads, for_ms=TIMEOUT_MS + 10_000)
    waiting = cluster.produce(web)

    cluster.until(lambda: waiting and not cluster.led_by(machine), TIMEOUT_MS + 8_000)

    assert "is stalled" in str(waiting[0])
    assert cluster.is_acknowledged(web)
    assert cluster.image.partition(lone).leader == NO_BROKER
    responses, process = [], machine.process
    process.run("ask", lambda: process.answer(AskMetadata(), responses.append))
    cluster.wait(100)
    assert isinstance(responses[0], Exception), "its metadata would point to itself"

    cluster.until(lambda: cluster.led_by(machine) == [web], 25_000)
    assert cluster.is_acknowledged(web)
    assert cluster.is_acknowledged(lone)


def test_broker_leaves_whose_metadata_log_alone_is_stalled(cluster):
    machine = cluster.choose(controller=False)
    machine.stall(("ottla-raft",), for_ms=2 * TIMEOUT_MS)

    cluster.until(lambda: not cluster.led_by(machine), TIMEOUT_MS + 5_000)

    assert not machine.process.is_serving


def test_slow_disk_moves_nothing(cluster):
    machine = cluster.choose(controller=False)
    (web,) = cluster.led_by(machine)
    before = cluster.image.partition(web)

    for _ in range(2):
        machine.stall(LOGS_ONLY, for_ms=TIMEOUT_MS * 3 // 4)
        cluster.produce(web)
        cluster.wait(TIMEOUT_MS * 3 // 4 + 10)

    assert cluster.image.partition(web) == before


def test_broker_stays_away_longer_after_a_second_stall(cluster):
    machine, away_ms = cluster.choose(controller=False), []
    for _ in range(2):
        machine.stall(LOGS_ONLY, for_ms=TIMEOUT_MS + 5_000)
        cluster.produce(cluster.led_by(machine, "lone")[0])
        cluster.wait(TIMEOUT_MS + 5_000)
        cluster.until(lambda: cluster.led_by(machine, "lone"), 15_000)
        away_ms.append(cluster.world.now_ms - machine.stalled_until_ms)
        cluster.wait(500)

    assert 4_000 < away_ms[0] < 8_000 < away_ms[1]


def test_stop_ends_although_the_disk_never_responds(cluster):
    machine = cluster.choose(controller=False)
    machine.stall(WHOLE_DISK, for_ms=3_600_000)
    cluster.produce(cluster.led_by(machine)[0])

    machine.stop()

    cluster.until(lambda: machine.process is None, TIMEOUT_MS + 5_000)
