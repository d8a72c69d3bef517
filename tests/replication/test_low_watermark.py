"""Records are deleted when no replica that may lead has them any more, whatever happens to it."""

from ottla.model.ids import Offset
from ottla.replication.follower import LogStartDurable
from ottla.replication.leader import AdvanceLowWatermark
from tests.replication.copying import Copy, acknowledge, begin
from tests.replication.partition import Partition, propose


def deleted(before: int) -> AdvanceLowWatermark:
    return AdvanceLowWatermark(Offset(before))


def test_leader_alone_has_deleted_what_its_disk_says() -> None:
    assert Partition(replicas={1}, log_end=9, high_watermark=9).begins_at(5) == [deleted(5)]


def test_records_are_deleted_once_every_in_sync_replica_says_so() -> None:
    partition = Partition(log_end=9, high_watermark=9)
    partition.begins_at(5)
    partition.fetch(2, at=9, log_start=5)

    assert partition.fetch(3, at=9, log_start=0) == []
    assert partition.fetch(3, at=9, log_start=5) == [deleted(5)]


def test_nothing_is_deleted_while_fewer_are_in_sync_than_may_lead() -> None:
    partition = Partition(isr={1}, log_end=9, high_watermark=9, min_insync_replicas=2)

    assert partition.begins_at(5) == []


def test_nothing_is_deleted_before_the_leaders_own_disk_says_so() -> None:
    partition = Partition(log_end=9, high_watermark=9)
    partition.fetch(2, at=9, log_start=5)

    assert partition.fetch(3, at=9, log_start=5) == []


def test_nothing_is_deleted_while_an_in_sync_replica_was_not_in_contact() -> None:
    partition = Partition(log_end=9, high_watermark=9)
    partition.begins_at(5)

    assert partition.fetch(2, at=9, log_start=5) == []


def test_replica_that_does_not_say_where_its_log_begins_is_not_waited_for() -> None:
    partition = Partition(replicas={1, 2}, log_end=9, high_watermark=9)
    partition.begins_at(5)

    assert partition.fetch(2, at=9, log_start=None) == [deleted(5)]


def test_who_still_has_deleted_records_does_not_join() -> None:
    partition = Partition(replicas={1, 2}, isr={1}, log_end=9, high_watermark=9)
    partition.begins_at(5)

    assert partition.fetch(2, at=9, log_start=0) == []
    assert partition.fetch(2, at=9, log_start=5) == [propose(1, 1, 2)]


def test_who_still_has_what_a_former_leader_may_have_deleted_does_not_join() -> None:
    partition = Partition(replicas={1, 2}, isr={1}, log_start=5, log_end=9, high_watermark=9)

    assert partition.fetch(2, at=9, log_start=4) == []


def test_follower_says_where_its_log_begins_when_the_disk_has_it() -> None:
    copy = Copy(end=40)
    copy.open()

    assert copy.step(LogStartDurable(Offset(5))) == [acknowledge(40, log_start=5)]


def test_follower_says_so_when_it_begins_again() -> None:
    copy = Copy(end=40)
    copy.step(LogStartDurable(Offset(5)))

    assert copy.open() == [begin(1, at=40, log_start=5)]
