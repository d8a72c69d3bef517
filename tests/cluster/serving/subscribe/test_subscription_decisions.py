"""The state machines of subscriptions commit only what is acknowledged, and bound every wait."""

import pytest

from ottla.cluster.serving.subscribe.demand import Demand
from ottla.cluster.serving.subscribe.ledger import Ledger
from ottla.cluster.serving.subscribe.progress import REVOCATION_SILENCE_MAX_MS, Progress
from ottla.common.record.subscription_ids import decode_position, encode_epochs, join_offsets
from ottla.common.record.varint import encode
from ottla.model.errors import InvalidRequestError


def delivered(*offsets):
    ledger = Ledger(window=10, ack_timeout_ms=100_000)
    progress = Progress(ledger, ack_timeout_ms=100_000)
    progress.assign([0], 0)
    progress.start(progress.owned[0], offset=offsets[0], committed=offsets[0])
    ledger.deliver(0, offsets, 0)
    progress.advance(0, offsets[-1] + 1)
    return ledger, progress


def test_the_commit_stops_at_the_first_unacknowledged_record():
    ledger, progress = delivered(5, 6, 9, 10)
    ledger.settle(0, 2, 0)
    ledger.settle(3, 4, 0)
    assert list(progress.uncommitted().values()) == [9]


def test_a_repeated_acknowledgement_makes_no_more_room():
    ledger, _ = delivered(0, 1)
    ledger.settle(0, 1, 0)
    ledger.settle(0, 1, 0)
    assert ledger.room == 9


def test_only_acknowledging_the_oldest_record_postpones_the_deadline():
    ledger, _ = delivered(0, 1, 2)
    ledger.settle(1, 2, 500)
    assert ledger.deadline_ms == 100_000
    ledger.settle(0, 1, 700)
    assert ledger.deadline_ms == 100_700


def test_a_revoked_partition_is_released_only_after_its_commit():
    ledger, progress = delivered(0, 1)
    progress.assign([], 0)
    ledger.settle(0, 2, 0)
    assert not progress.release(0)
    progress.committed(progress.uncommitted())
    assert progress.release(0)


def test_a_silent_client_loses_a_revoked_partition_and_its_records_are_not_committed():
    ledger, progress = delivered(0, 1)
    progress.assign([], 0)
    assert not progress.release(REVOCATION_SILENCE_MAX_MS - 1)
    assert progress.release(REVOCATION_SILENCE_MAX_MS)
    assert ledger.has_expired(0, 1)
    assert not progress.uncommitted()


def test_leaders_take_turns_when_a_queue_has_room_for_one_record():
    demand = Demand()
    demand.queue(0)
    demand.queue(1)
    assert list(demand.allot(1)) == [(0, 1)]
    demand.finish(0)
    demand.queue(0)
    assert list(demand.allot(1)) == [(1, 1)]


def test_a_truncated_position_is_rejected():
    position = join_offsets(b"topic", [encode(-1), encode(70_000)])
    assert decode_position(position) == (b"topic", [-1, 70_000], [])
    with pytest.raises(InvalidRequestError):
        decode_position(position[:-2])


def test_a_position_has_a_leader_epoch_for_each_partition_or_for_none():
    varints = [encode(-1), encode(7)]
    assert decode_position(join_offsets(b"topic", varints, encode_epochs([0, 3])))[2] == [0, 3]
    for epochs in ([3], [1, 2, 3], [0, 2**31], [-2, 1, 1]):
        with pytest.raises(InvalidRequestError):
            decode_position(join_offsets(b"topic", varints, encode_epochs(epochs)))
