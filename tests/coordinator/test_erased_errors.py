"""A coordinator drops the errors that an erasure reaches, and stores the others again."""

import pytest

from ottla.common.erasing.job_errors import value_without_errors
from ottla.coordinator.share.requests import WriteShareState
from ottla.model.erasures import Erasure, PartitionReach, TopicReach
from ottla.model.errors import CoordinatorLoadInProgressError
from ottla.model.replacing import replace
from ottla.model.share_delivery import LOST_CAUSE
from ottla.model.share_state import RecordState, SharePartitionId, ShareStateWrite, StoredRange
from tests.coordinator.share_shell import ShareShell

FAILED = [
    StoredRange(offset, offset + 1, RecordState.AVAILABLE, 1, 0, cause)
    for offset, cause in enumerate(("reached", "later"))
]
STARTED = StoredRange(0, 1, RecordState.AVAILABLE, 0, 0, LOST_CAUSE)


@pytest.fixture
def shell():
    made = ShareShell()
    made.join()
    return made


def erasures(shell):
    offsets = PartitionReach(partition=0, leader_epoch=0, end_offset=1)
    topic = TopicReach(topic_id=shell.topic_id(), name="jobs", partitions=(offsets,))
    return (Erasure(erasure_id="e", topics=(topic,)),)


def causes(shell):
    return [each.cause for each in shell.read().ranges]


def checked_write(shell):
    partition, epoch = SharePartitionId(shell.topic_id(), 0), shell.read().state_epoch
    write = ShareStateWrite(partition, 0, epoch, 1, 0, FAILED, 0, erasures_applied=1)
    return WriteShareState(group_id="g", partitions=[write])


def test_erasure_is_followed_by_a_record_with_the_errors_beyond_its_reach(shell):
    shell.write(shell.read(), 1, 0, *FAILED)
    before = len(shell.log)

    shell.change_image(erasures=erasures(shell))

    ((_, value, _),) = shell.log[before:]
    assert (b"reached" in value, b"later" in value) == (False, True)


def test_erasure_that_came_without_a_coordinator_is_applied_by_the_next(shell):
    shell.write(shell.read(), 1, 0, *FAILED)
    shell.image = replace(shell.image, erasures=erasures(shell))

    shell.reload()

    assert causes(shell) == ["", "later"]


def test_write_of_a_leader_that_lacks_an_erasure_loses_the_errors_in_its_reach(shell):
    shell.change_image(erasures=erasures(shell))

    shell.write(shell.read(), 1, 0, *FAILED)

    assert causes(shell) == ["", "later"]


def test_checked_errors_wait_for_their_erasure_and_then_survive_a_failover(shell):
    with pytest.raises(CoordinatorLoadInProgressError):
        shell.answered(checked_write(shell))
    shell.change_image(erasures=erasures(shell))

    shell.answered(checked_write(shell))
    shell.reload()

    assert causes(shell) == ["reached", "later"]


def test_started_job_keeps_the_mark_that_forbids_its_retry(shell):
    shell.write(shell.read(), 1, 0, STARTED, FAILED[1])

    shell.change_image(erasures=erasures(shell))

    assert causes(shell) == [LOST_CAUSE, "later"]


def test_rewritten_log_keeps_the_mark_that_forbids_a_retry(shell):
    shell.write(shell.read(), 1, 0, STARTED, FAILED[1])
    key, value, _ = shell.log[-1]

    erased = value_without_errors(key, value)

    assert (LOST_CAUSE.encode() in erased, b"later" in erased) == (True, False)
