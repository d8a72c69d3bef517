"""Whole brokers, in virtual time, append to each other's partitions through a fail-over."""

import pytest

from ottla.cluster.rpc.forwarding import RUN_RESPONSE_TIMEOUT_MS
from ottla.cluster.serving.forwarding.leader import Run
from ottla.common.record.builder import BatchBuilder
from ottla.model.errors import BrokerNotAvailableError
from tests.simulation.small_cluster import running_cluster
from tests.support.batches import batch


def forward(machine, partition, sequences):
    """Return a list that gets the futures."""
    process, futures = machine.process, []

    def append():
        for sequence in sequences:
            builder = BatchBuilder(producer_id=7, producer_epoch=0, base_sequence=sequence)
            builder.append(key=None, value=b"v", timestamp_ms=process.clock.wall_ms())
            forwarder = process.broker.wired.forwarding.forwarder
            futures.append(forwarder.append(partition, builder.build(), timeout_ms=30_000))

    process.run("forward", append)
    return futures


def test_numbered_batches_are_appended_once_and_in_order_although_the_leader_is_killed():
    with running_cluster() as cluster:
        sender, leader = cluster.choose(controller=True), cluster.choose(controller=False)
        (remote,), (local,) = cluster.led_by(leader), cluster.led_by(sender)
        futures = forward(sender, remote, range(40)) + forward(sender, local, range(3))
        while not futures[0].done():
            cluster.wait(1)
        assert not futures[39].done()
        leader.kill(power=False)
        cluster.until(lambda: all(each.done() for each in futures), 20_000)
        assert [each.result().base_offset for each in futures] == [*range(40), *range(3)]


@pytest.mark.slow
def test_run_that_a_paused_leader_does_not_respond_to_times_out_with_a_retriable_error():
    with running_cluster() as cluster:
        sender, leader = cluster.choose(controller=True), cluster.choose(controller=False)
        (partition,) = cluster.led_by(leader, "lone")
        forward(sender, partition, [0])
        cluster.wait(500)
        epoch = cluster.image.partition(partition).leader_epoch
        run = Run(partition, cluster.image.topics["lone"].topic_id, epoch, [batch()])
        process, results = sender.process, []

        async def append():
            results.extend(await process.broker.wired.forwarding.remote.at(leader.id).append(run))

        leader.process.pause()
        process.run("append", lambda: process.spawn(append()))
        cluster.wait(round(RUN_RESPONSE_TIMEOUT_MS / process.clock.rate) - 100)
        assert results == []
        cluster.wait(200)
        assert [type(each) for each in results] == [BrokerNotAvailableError]
        assert "the leader did not respond" in str(results[0])
