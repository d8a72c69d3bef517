"""The controller records a deletion only while its offsets still mean the same records."""

from ottla.controller.requests import Deletion, RecordDeletions
from tests.controller.test_log_reports import Cluster


def recorded(cluster, offset, *, epochs_ago=0, partition=0):
    deletion = Deletion(
        topic_id=cluster.machine.state.image.topics["web"].topic_id,
        partition=partition,
        leader_epoch=cluster.partition("web").leader_epoch - epochs_ago,
        offset=offset,
    )
    cluster.submit(RecordDeletions(deletions=(deletion,)))
    return cluster.partition("web").deleted_before


def test_recorded_deletion_only_rises():
    cluster = Cluster()

    assert [recorded(cluster, offset) for offset in (5, 3, 8)] == [5, 5, 8]


def test_deletion_of_an_earlier_leader_is_not_recorded():
    assert recorded(Cluster(), 5, epochs_ago=1) == 0


def test_deletion_in_an_unknown_partition_is_skipped():
    assert recorded(Cluster(), 5, partition=7) == 0
