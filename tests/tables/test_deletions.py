"""Compaction after a position fails a read only if a needed tombstone can have expired."""

import pytest

from ottla.common.record.rewriting import gap
from ottla.model.errors import OffsetOutOfRangeError
from ottla.model.ids import TopicPartition
from ottla.tables.deletions import Deletions
from ottla.tables.position import Kept, Mark, Position
from tests.support.outcomes import error_of

MARKED = bytes(gap(3, 9, leader_epoch=0, marked=True).view)
UNMARKED = bytes(gap(6, 9, leader_epoch=0).view)


def check(offset, kept, retention_ms, *, now_ms, batches=MARKED):
    before = Position("t", "", [Mark(offset)], kept)
    Deletions(before, retention_ms, now_ms=now_ms).check(TopicPartition("t", 0), offset, batches)


@pytest.mark.parametrize(
    ("kept", "retention_ms"),
    [(Kept(0, 50), 50), (Kept(0, 50), 500), (Kept(0, 500), 50), (None, 500), (Kept(0, 50), None)],
)
def test_mark_fails_if_the_earlier_or_the_current_retention_may_have_passed(kept, retention_ms):
    with pytest.raises(OffsetOutOfRangeError, match="after offset 5"):
        check(5, kept, retention_ms, now_ms=100)


@pytest.mark.parametrize(("offset", "now_ms"), [(5, 49), (9, 100), (0, 100)])
def test_mark_is_harmless_for_a_reader_that_is_recent_beyond_it_or_without_keys(offset, now_ms):
    assert error_of(check, offset, Kept(0, 50), 50, now_ms=now_ms) is None


def test_missing_batch_may_have_had_a_tombstone_only_in_a_compacted_topic():
    check(6, Kept(0, 50), 50, now_ms=100, batches=UNMARKED)
    check(5, None, None, now_ms=100, batches=UNMARKED)
    with pytest.raises(OffsetOutOfRangeError):
        check(5, Kept(0, 50), 50, now_ms=100, batches=UNMARKED)


def test_only_a_read_that_reaches_the_end_renews_the_time():
    deletions = Deletions(Position("t", "", [Mark(5)], Kept(0, 50)), 60, now_ms=40)

    assert deletions.kept(is_complete=False) == (0, 50)
    assert deletions.kept(is_complete=True) == (40, 60)
