"""A leader knows what every replica has, and a follower that missed a removal starts over."""

from ottla.model.ids import Offset
from ottla.replication.follower import AppendBatches, LeaderSent, LinkClosed, StartAt
from tests.replication.copying import Copy
from tests.replication.partition import Partition

REBUILD = [StartAt(Offset(0), missed_removal=True)]


def send_marked(copy, first, *, generation=1, log_start=0, retained_from=0):
    return copy.step(
        LeaderSent(
            generation=generation,
            first_offset=first,
            end_offset=first + 10,
            high_watermark=100,
            log_start_offset=log_start,
            retained_from=retained_from,
            has_removal_mark=True,
        )
    )


def replicated_to_ten():
    partition = Partition()
    partition.write(10)
    partition.fetch(2, 10)
    partition.fetch(3, 10)
    assert partition.leader.replicated_offset == 10
    return partition


def test_replica_that_has_not_reported_to_a_new_leader_holds_everything_back():
    partition = Partition(isr={1, 2}, log_end=10, high_watermark=10)

    partition.fetch(2, 10)

    assert partition.leader.replicated_offset == 0


def test_replica_out_of_sync_holds_back_what_it_lacks_until_it_is_reassigned():
    partition = replicated_to_ten()
    partition.commit_isr(1, 2)
    partition.write(20)
    partition.fetch(2, 20)
    assert partition.leader.replicated_offset == 10

    partition.replicas(1, 2)

    assert partition.leader.replicated_offset == 20


def test_replicated_offset_goes_back_for_a_new_replica():
    partition = replicated_to_ten()

    partition.replicas(1, 2, 3, 4, adding=[4])

    assert partition.leader.replicated_offset == 0


def test_replicated_offset_goes_back_with_a_replica_that_lost_records():
    partition = replicated_to_ten()
    partition.commit_isr(1, 2)

    partition.fetch(3, 4)

    assert partition.leader.replicated_offset == 4


def test_nothing_is_retained_for_a_replica_between_its_removal_and_its_return():
    partition = Partition(isr={1, 2}, log_end=10)
    partition.fetch(3, 0)
    partition.fetch(3, 4)
    assert partition.leader.retained_from(3) == 0

    partition.replicas(1, 2)
    partition.replicas(1, 2, 3, adding=[3])
    partition.fetch(3, 4)

    assert partition.leader.retained_from(3) == 4


def test_follower_with_earlier_records_starts_over_once():
    copy = Copy((3, 0), end=40)
    copy.open()

    assert send_marked(copy, 40) == REBUILD
    copy.begin_anew_at(0)
    assert send_marked(copy, 0, generation=2) == [AppendBatches()]


def test_follower_that_copied_everything_from_this_leader_goes_on_over_a_new_link():
    copy = Copy()
    copy.open()
    copy.take(0, 10)
    copy.step(LinkClosed())
    copy.open()

    assert send_marked(copy, 10, generation=2) == [AppendBatches()]


def test_follower_that_the_leader_did_not_always_retain_for_starts_over():
    copy = Copy()
    copy.open()
    copy.take(0, 10)

    assert send_marked(copy, 10, retained_from=10) == REBUILD


def test_follower_whose_records_were_deleted_starts_over_for_a_transaction_may_be_open():
    copy = Copy(end=40)
    copy.open()

    assert send_marked(copy, 40, log_start=40) == [StartAt(Offset(40), missed_removal=True)]


def test_follower_that_began_at_the_leaders_log_start_goes_on():
    copy = Copy((3, 0), end=40)
    copy.open()
    copy.out_of_range(50)
    copy.begin_anew_at(50)

    sent = send_marked(copy, 50, generation=2, log_start=50, retained_from=50)

    assert sent == [AppendBatches()]
