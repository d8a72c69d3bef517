"""Whole brokers, in virtual time, append each published record once."""

import pytest

from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.common.record.key_hash import partition_for_key
from ottla.controller.requests import NewPartitions
from ottla.model.ids import TopicPartition
from tests.cluster.serving.subscribe.test_subscriptions_between_brokers import do
from tests.simulation.small_cluster import running_cluster


def publish(machine, *, rounds):
    """Start clients, and return for each a list that gets its positions."""
    process, clients = machine.process, [[] for _ in range(24)]

    async def client(partition, results):
        for _ in range(rounds):
            request = Publication("web", [RecordToPublish(value=b"v")], partition=partition)
            (position,) = (await process.broker.services.publish.publish(request)).positions
            results.append(position)

    def start():
        for number, results in enumerate(clients):
            process.spawn(client(number % 3, results))

    process.run("publish", start)
    return clients


@pytest.mark.extended
def test_records_are_appended_once_and_in_order_although_a_leader_is_killed():
    with running_cluster() as cluster:
        killed = cluster.choose(controller=False)
        clients = [
            results
            for machine in cluster.machines
            if machine is not killed
            for results in publish(machine, rounds=20)
        ]
        while len(clients[0]) < 5:
            cluster.wait(1)
        killed.kill(power=False)
        cluster.until(lambda: all(len(results) == 20 for results in clients), 30_000)
        assert all(results == sorted(results) for results in clients)
        positions = sorted(each for results in clients for each in results)
        assert positions == [(p, o) for p in range(3) for o in range(len(positions) // 3)]


def send(cluster, broker_id, keys, sequence=1, **fields):
    records = (RecordToPublish(key, b"v") for key in keys)
    request = Publication("web", records, "till", sequence, **fields)
    return do(cluster, broker_id, lambda each: each.publish.publish(request))


def grow(cluster, count):
    wanted = [NewPartitions(name="web", partitions=count)]
    do(
        cluster,
        0,
        lambda each: each.topics.create_partitions(wanted, validate_only=False, timeout_ms=5_000),
    )
    cluster.wait(500)


def stored_count(cluster):
    leaders = (each.leader for each in cluster.image.topics["web"].partitions)
    return sum(
        cluster.machines[leader].process.partition(TopicPartition("web", number)).log.log_end_offset
        for number, leader in enumerate(leaders)
    )


KEYS = [b"%d" % number for number in range(12)]


@pytest.mark.extended
@pytest.mark.parametrize("keys", [KEYS, [None]], ids=["keys", "no key"])
def test_repeat_gets_its_first_positions_whenever_partitions_were_added(keys):
    with running_cluster() as cluster:
        before = send(cluster, 0, keys)
        grow(cluster, 5)
        between = send(cluster, 0, keys, 2)
        grow(cluster, 8)
        after = send(cluster, 0, keys, 3)

        for broker_id in range(2):
            repeats = [send(cluster, broker_id, keys, sequence) for sequence in (1, 2, 3)]
            assert [each.positions for each in repeats] == [
                it.positions for it in (before, between, after)
            ]
        assert stored_count(cluster) == 3 * len(keys)
        assert keys != KEYS or max(after.positions)[0] >= 5


def test_repeat_completes_a_request_of_which_a_part_was_stored_before_partitions_were_added():
    with running_cluster() as cluster:
        first = [key for key in KEYS if partition_for_key(key, 3) == 0]
        part = send(cluster, 0, first)  # It equals the request's batch for partition 0.
        grow(cluster, 8)

        whole = send(cluster, 1, KEYS)

        assert set(part.positions) < set(whole.positions)
        assert stored_count(cluster) == len(KEYS)
