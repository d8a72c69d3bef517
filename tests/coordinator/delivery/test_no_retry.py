"""A job whose retry is forbidden is never delivered again; without its holder, it ends as dead."""

import pytest

from ottla.coordinator.delivery.machine import RECLAIM_WAIT_MS, DeadRange
from ottla.coordinator.delivery.spans import Holder
from ottla.model.share_delivery import LOST_CAUSE, Acknowledgement, Reclaim
from tests.coordinator.delivery.test_machine import (
    ACCEPT,
    RELEASE,
    RENEW,
    acknowledge,
    machine_with,
    take,
)

SETTINGS = {"dead_letter_topic": "dlq.jobs", "lock_duration_ms": 1_000, "retry_backoff_ms": 0}
LOST_MS = 1_000


def started():
    """Return a machine and its holder, which has started job 0 and prefetched job 1."""
    machine, holder = machine_with(**SETTINGS), Holder()
    take(machine, holder, end=2)
    acknowledge(machine, holder, 0, 1, RENEW, no_retry=True)
    return machine, holder


def end_session(machine, holder):
    machine.release_all(holder, LOST_MS, counts_as_attempt=True)
    return machine


def expire_lock(machine, _):
    machine.tick(LOST_MS)
    return machine


def change_leader(machine, _):
    return machine_with(*machine.take_changes(now_ms=0, wall_ms=0), now_ms=LOST_MS, **SETTINGS)


LOSSES = pytest.mark.parametrize("lose", [end_session, expire_lock, change_leader])


@LOSSES
def test_started_job_becomes_a_dead_letter_and_a_prefetched_one_is_delivered_again(lose):
    machine = lose(*started())

    assert take(machine, Holder(), end=2, now_ms=LOST_MS)[:2] == (1, 2)
    machine.tick(LOST_MS + RECLAIM_WAIT_MS - 1)
    assert not machine.dead_ranges()
    machine.tick(LOST_MS + RECLAIM_WAIT_MS)
    assert machine.dead_ranges() == [DeadRange(0, 1, 1, LOST_CAUSE)]


@LOSSES
def test_holder_that_returns_in_time_finishes_its_job(lose):
    machine, outcome = lose(*started()), Acknowledgement(0, 1, ACCEPT, reclaim=Reclaim(b"", 0, 1))

    assert not machine.acknowledge(Holder(), [outcome], LOST_MS, has_records=lambda _: True)

    machine.tick(LOST_MS + RECLAIM_WAIT_MS)
    assert (machine.start_offset, machine.dead_ranges()) == (1, [])


def test_job_that_its_holder_releases_is_retried():
    machine, holder = started()

    acknowledge(machine, holder, 0, 1, RELEASE)

    assert take(change_leader(machine, holder), Holder(), 1, end=2) == (0, 1, 2)
