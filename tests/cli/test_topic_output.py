"""What ``ottla topic describe`` shows of a partition that moves."""

from ottla.cli.topic import run as topic_work
from ottla.model.administration import ArchiveStatus, CompactionProgress
from ottla.model.replacing import replace
from tests.cli.test_cluster_status import partition


def test_replicas_that_come_and_go_have_a_sign() -> None:
    moving = replace(
        partition(0, replicas=(3, 0, 1), adding=(3,), in_sync=(0, 1)), removing_replicas=(1,)
    )

    number, leader, replicas, in_sync, *_ = topic_work._partition_row(moving)

    assert (number, leader, replicas, in_sync) == (0, 0, "+3,0,-1", "0,1")


def test_partition_without_a_leader_says_so() -> None:
    row = topic_work._partition_row(partition(0, leader=-1, in_sync=()))

    assert row[1] == "none"


def test_progress_of_compaction_is_a_ratio_a_size_and_a_time() -> None:
    progress = CompactionProgress(clean_bytes=30, cleanable_bytes=10, finished_at_ms=86_400_000)

    dirty, cleanable, finished = topic_work._compaction_cells(progress)

    assert (dirty, cleanable, finished) == ("25%", 10, "1970-01-02 00:00:00")
    assert topic_work._compaction_cells(None) == ("?", "?", "?")
    never = replace(progress, finished_at_ms=None)
    assert topic_work._compaction_cells(never)[-1] == "never"


def test_archive_status_is_two_sizes_and_the_first_local_offset() -> None:
    status = ArchiveStatus(
        archived_bytes=900,
        end_offset=50,
        local_start_offset=40,
        waiting_bytes=70,
        waiting_ms=5,
        upload_error="",
    )

    cells = dict(zip(topic_work.ARCHIVE_COLUMNS, topic_work._archive_cells(status), strict=True))

    assert cells == {"archived": 900, "local from": 40, "to upload": 70}
    assert topic_work._archive_cells(None) == ("?", "?", "?")
