"""A follower defers only parts that replay would append, and only until it settles."""

from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.rounds.deferral import Deferral, FollowerRounds
from ottla.replication.follower import LeaderOutOfRange, LinkOpened, PartitionFollower
from ottla.storage.journal.entries import NO_EPOCH, Part

KEY, EPOCH = b"web", 3


class Replica:
    """A streaming follower, and its log with five durable records."""

    leader_epochs = SimpleNamespace(latest=(EPOCH, 0))

    def __init__(self, limit=100):
        self.limit = limit
        self.follower = PartitionFollower(
            leader_epoch=EPOCH,
            log_start_offset=0,
            log_end_offset=5,
            durable_end_offset=5,
            high_watermark=5,
            epochs=self.leader_epochs,
            write_caching=False,
            first_generation=1,
        )
        self.follower.step(LinkOpened(), now_ms=0)
        self.rounds = FollowerRounds(self.follower, self, KEY)

    def deferrable_end(self):
        return self.limit

    def offer(self, offset=5, *, key=KEY, previous_epoch=EPOCH, generation=1):
        part = Part(key, previous_epoch, 0, offset, offset + 1, memoryview(b"batch"))
        return self.rounds.accepts(part, generation, 5)


@pytest.mark.parametrize("previous_epoch", [EPOCH, NO_EPOCH])
def test_part_that_continues_the_log_is_deferred(previous_epoch):
    replica = Replica()

    assert replica.offer(previous_epoch=previous_epoch)
    assert replica.rounds.state is Deferral.DEFERRING


@pytest.mark.parametrize(
    "wrong", [{"offset": 6}, {"key": b"mail"}, {"previous_epoch": 2}, {"generation": 0}], ids=str
)
def test_part_that_does_not_continue_the_log_is_excluded(wrong):
    assert not Replica().offer(**wrong)


def test_parts_are_accepted_up_to_the_limit_of_the_log():
    replica = Replica(limit=7)

    assert [replica.offer(offset) for offset in (5, 6, 7)] == [True, True, False]


def test_deferring_begins_only_when_the_log_allows_it():
    replica = Replica(limit=0)
    assert not replica.offer()

    replica.limit = 100

    assert replica.offer()


def test_log_that_is_being_truncated_stays_settled():
    replica = Replica()
    replica.follower.step(LeaderOutOfRange(generation=1, log_start_offset=9), now_ms=0)

    assert (replica.offer(), replica.rounds.state) == (False, Deferral.SETTLED)


def test_changed_limit_requires_settling_once():
    replica = Replica()
    replica.offer()
    assert not replica.rounds.must_settle

    replica.limit = 0

    assert (replica.rounds.must_settle, replica.rounds.settle()) == (True, True)
    assert (replica.rounds.must_settle, replica.rounds.settle()) == (False, False)
    assert not replica.offer(6)


def test_settling_does_not_reopen_closed_rounds():
    replica = Replica()

    replica.rounds.close()
    replica.rounds.settle()

    assert not replica.offer()
