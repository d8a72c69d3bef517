"""Whole brokers in virtual time report truncated records only if they may have been acknowledged.

The invariants of ``checks/loss_reports.py`` watch each of these tests too.
"""

import pytest

from ottla.controller.log_reports import SINGLE_HOLDER_WAIT_MAX_MS
from ottla.controller.requests import CreateTopics, NewTopic
from ottla.model.ids import NO_BROKER, TopicPartition
from simulation.faults import wrong_files
from simulation.machines.node import DATA
from tests.simulation.small_cluster import running_cluster
from tests.support.batches import batch

ORDERS = TopicPartition("orders", 0)


@pytest.fixture
def cluster():
    with running_cluster() as cluster:
        yield cluster


def create_orders(cluster, configs):
    """Return the topic's leader and its followers."""
    topic = NewTopic(ORDERS.topic, partitions=1, replication_factor=3, configs=configs)
    cluster.machines[0].process.submit(CreateTopics(topics=(topic,)))
    cluster.wait(1_000)
    assert cluster.is_acknowledged(ORDERS)
    return [cluster.machines[each] for each in cluster.watcher.image.partition(ORDERS).replicas]


def idempotent():
    return batch(producer_id=7, producer_epoch=0, sequence=0)


def acknowledge(cluster):
    results = cluster.produce(ORDERS, idempotent())
    cluster.until(lambda: results, 1_000)
    assert not isinstance(results[0], Exception)


def in_sync(cluster):
    return set(cluster.watcher.image.partition(ORDERS).in_sync_replicas)


def kill(cluster, machine):
    machine.kill(power=True)
    cluster.until(lambda: machine.id not in in_sync(cluster), 10_000)


def elect_without(cluster, absent):
    cluster.until(
        lambda: cluster.watcher.image.partition(ORDERS).leader not in {absent.id, NO_BROKER},
        SINGLE_HOLDER_WAIT_MAX_MS + 15_000,
    )


def kept_on_return(cluster, machine):
    """Return the kinds of directories in which a returning broker keeps records."""
    machine.start()
    cluster.until(lambda: machine.id in in_sync(cluster), 20_000)
    names = machine.disk.list(DATA)
    return [name.rpartition("-")[2] for name in names if name.startswith(f"{ORDERS}.")]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("last", "kept"),
    [(idempotent(), "uncommitted"), (batch(), "truncated")],
    ids=["idempotent", "perhaps acks=1"],
)
def test_last_of_three_killed_brokers_reports_only_what_needed_no_commit(cluster, last, kept):
    leader, second, first = create_orders(cluster, {"min.insync.replicas": "2"})
    kill(cluster, first)
    second.kill(power=True)
    cluster.produce(ORDERS, last)
    cluster.wait(200)
    leader.kill(power=True)
    first.start()
    second.start()
    elect_without(cluster, leader)

    assert kept_on_return(cluster, leader) == [kept]
    assert cluster.world.counts["replica.records_kept"] == (kept == "truncated")


@pytest.mark.extended
def test_record_that_a_single_holder_lost_unnoticed_is_kept(cluster):
    leader, holder, behind = create_orders(cluster, {"min.insync.replicas": "2"})
    kill(cluster, behind)
    backup = wrong_files.save(holder.disk, DATA)
    acknowledge(cluster)
    roll_back(cluster, holder, backup, also_killing=leader)
    behind.start()
    elect_without(cluster, leader)

    assert kept_on_return(cluster, leader) == ["uncommitted"]


def roll_back(cluster, machine, backup, *, also_killing):
    ledger = cluster.watcher.ledger(ORDERS)
    ledger.deleted(ledger.committed_end)  # so that the other invariants allow the loss
    for each in (machine, also_killing):
        each.kill(power=True)
    wrong_files.restore(machine.disk, DATA, backup, whole=False)
    machine.has_wrong_files = True
    cluster.watcher.got_wrong_files(machine.id)
    machine.start()
