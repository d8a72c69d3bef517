"""Whole brokers, in virtual time, store the state of a share group through a fail-over."""

import pytest

from ottla.coordinator.share.requests import AlterShareOffsets, DescribeShareOffsets
from ottla.model.errors import FencedLeaderEpochError, GroupIdNotFoundError
from ottla.model.share_state import (
    RecordState,
    SharePartitionId,
    ShareStateRead,
    ShareStateWrite,
    StoredRange,
)
from tests.simulation.small_cluster import running_cluster

RANGES = [
    StoredRange(1, 2, RecordState.AVAILABLE, 2, 99),
    StoredRange(2, 4, RecordState.ACKNOWLEDGED),
    StoredRange(4, 5, RecordState.ARCHIVING, 5, 0, "why"),
]


class Group:
    """The share group ``g`` in one partition, whose leader is not its coordinator."""

    def __init__(self, cluster):
        self.cluster = cluster
        found = self.on(cluster.machines[0], lambda at: at.services.groups.coordinator_of("g"))
        self.coordinator = cluster.machines[found]
        self.others = [each for each in cluster.machines if each is not self.coordinator]
        (self.partition,) = cluster.led_by(self.others[0])
        self.id = SharePartitionId(cluster.image.topics["web"].topic_id, self.partition.partition)
        cluster.wait(500)
        self.submit(AlterShareOffsets(group_id="g", offsets=[(self.partition, 0)]))

    def on(self, machine, call):
        process, results = machine.process, []

        async def run():
            results.append(await call(process.broker))

        process.run("share", lambda: process.spawn(run()))
        self.cluster.until(lambda: results, 30_000)
        return results[0]

    def submit(self, request):
        return self.on(self.coordinator, lambda at: at.services.groups.submit(request))

    def read(self, machine, leader_epoch=0, group_id="g"):
        reads = [ShareStateRead(self.id, leader_epoch)]
        return self.on(machine, lambda at: store(at).read(group_id, reads))[0]

    def write(self, machine, state):
        writes = [ShareStateWrite(self.id, 0, state.state_epoch, 0, 1, RANGES, 7)]
        return self.on(machine, lambda at: store(at).write("g", writes))[0]


def store(broker):
    return broker.wired.coordinators.share_state


@pytest.mark.extended
def test_write_waits_for_the_next_coordinator_and_the_next_leader_reads_it():
    with running_cluster() as cluster:
        group = Group(cluster)
        first, second = group.others
        state = group.read(first)
        group.coordinator.kill(power=True)

        assert group.write(first, state) is None

        stored = group.read(second, leader_epoch=1)
        assert (stored.start_offset, stored.ranges, stored.dead_records) == (1, RANGES, 7)
        assert isinstance(group.write(first, state), FencedLeaderEpochError)


@pytest.mark.slow
def test_every_broker_reports_an_unknown_group():
    with running_cluster() as cluster:
        group = Group(cluster)

        for machine in cluster.machines:
            assert isinstance(group.read(machine, group_id="other"), GroupIdNotFoundError)


@pytest.mark.slow
def test_lag_counts_the_unfinished_records_at_the_leader():
    with running_cluster() as cluster:
        group = Group(cluster)
        for _ in range(8):
            results = cluster.produce(group.partition)
            cluster.wait(50)
        group.write(group.others[0], group.read(group.others[0]))

        (offset,) = group.submit(DescribeShareOffsets(group_id="g"))

        assert (offset.start_offset, offset.lag) == (1, results[0].end_offset - 1 - 2)
