"""Whom the simulation counts as a full copy, before it destroys another one."""

import pytest

from ottla.model.ids import TopicPartition
from ottla.model.image import PartitionImage
from simulation.checks.ledger import Ledger


def ledger_with_shortened_replica(durable_end):
    ledger = Ledger(TopicPartition("web", 0))
    ledger.image = PartitionImage(
        replicas=(0, 1, 2),
        in_sync_replicas=(0,),
        eligible_leader_replicas=(1,),
        leader=0,
        leader_epoch=2,
        partition_epoch=4,
    )
    ledger.lost_below[1] = 5
    ledger.durable.update({0: 5, 1: durable_end})
    return ledger


def test_eligible_replica_that_lost_committed_records_is_no_holder():
    assert ledger_with_shortened_replica(durable_end=2).holders == {0}


def test_replica_is_a_holder_again_after_it_has_copied_what_it_lost():
    assert ledger_with_shortened_replica(durable_end=5).holders == {0, 1}


def test_holders_are_lost_only_if_every_in_sync_and_eligible_replica_is_lossy():
    ledger = ledger_with_shortened_replica(durable_end=5)
    ledger.lossy.add(0)
    assert not ledger.has_lost_holders

    ledger.lossy.add(1)

    assert ledger.has_lost_holders


@pytest.mark.parametrize(
    ("broker", "leader_epoch", "expected"),
    [(2, 1, True), (2, 2, False), (0, 1, False), (1, 1, False)],
    ids=["out of sync in an old epoch", "in the current epoch", "in sync", "eligible"],
)
def test_only_an_uncounted_replica_in_an_old_epoch_is_left_behind(broker, leader_epoch, expected):
    ledger = ledger_with_shortened_replica(durable_end=5)

    assert ledger.is_left_behind(broker, leader_epoch) is expected
