"""A log is due by its dirty ratio, its lag or a delete horizon, and small segments are grouped."""

import pytest

from ottla.storage.compaction.planning import ClosedSegment, due_compaction
from ottla.storage.compaction.rules import CompactedTo
from ottla.storage.format import RELATIVE_OFFSET_MAX
from ottla.storage.log_config import CompactionConfig

NOW_MS = 1_000_000
FIRST_IS_CLEAN = CompactedTo(offset=10)


def segments(*sizes_bytes, age_ms=0, offsets=10):
    return [
        ClosedSegment(
            base_offset=number * offsets,
            next_offset=(number + 1) * offsets,
            size_bytes=size_bytes,
            oldest_ms=NOW_MS - age_ms,
            newest_ms=NOW_MS - age_ms,
        )
        for number, size_bytes in enumerate(sizes_bytes)
    ]


def due(closed, done=FIRST_IS_CLEAN, **config):
    config = CompactionConfig(**config)
    return due_compaction(
        closed, done, config, segment_bytes=100, removable_before=done.offset, now_ms=NOW_MS
    )


def bases(plan):
    return [[segment.base_offset for segment in group] for group in plan.groups]


def test_log_is_due_when_its_dirty_ratio_reaches_the_minimum():
    assert due(segments(50, 49)) is None
    assert due(segments(50, 50)).dirty_ratio == 0.5


def test_clean_log_is_not_due_even_with_a_minimum_of_zero():
    assert due(segments(50), dirty_ratio_min=0.0) is None


def test_segment_younger_than_the_minimum_lag_is_left_alone():
    assert due(segments(1, 50, age_ms=99), lag_min_ms=100) is None
    assert bases(due(segments(1, 50, age_ms=100), lag_min_ms=100)) == [[0, 10]]


def test_young_segment_holds_back_older_ones_after_it():
    young, _ = segments(50, 50)
    _, old = segments(50, 50, age_ms=100)

    assert due([young, old], CompactedTo(), lag_min_ms=100) is None


def test_timestamps_in_the_future_delay_nothing_without_a_minimum_lag():
    assert due(segments(1, 50, age_ms=-1)) is not None


def test_record_that_nears_the_maximum_lag_does_not_wait_for_the_ratio():
    assert due(segments(99, 1, age_ms=50), lag_max_ms=100) is None
    assert due(segments(99, 1, age_ms=51), lag_max_ms=100).is_late


def test_segment_without_timestamps_is_never_late():
    assert due(segments(99, 1, age_ms=NOW_MS + 1), lag_max_ms=100) is None


@pytest.mark.parametrize(("overdue_ms", "is_due"), [(99, False), (100, True)])
def test_overdue_tombstone_makes_a_clean_log_due(overdue_ms, is_due):
    done = CompactedTo(offset=10, horizon_ms=NOW_MS - overdue_ms)

    assert (due(segments(50), done, delete_retention_ms=100) is not None) is is_due


def test_overdue_tombstone_waits_until_all_of_the_compacted_part_can_be_read():
    done = CompactedTo(offset=20, horizon_ms=0)

    assert due(segments(50), done, delete_retention_ms=100) is None


def test_log_without_closed_segments_is_never_due():
    assert due([], CompactedTo(offset=10, horizon_ms=0), delete_retention_ms=0) is None


def test_late_log_is_more_urgent_than_a_dirtier_one():
    late = due(segments(99, 1, age_ms=101), lag_max_ms=100)

    assert late.urgency > due(segments(1, 99)).urgency > due(segments(40, 60)).urgency


def test_keys_are_read_from_the_checkpoint_or_from_a_later_log_start():
    assert due(segments(1, 50, 50)).start_offset == 10
    assert due(segments(1, 50, 50)[2:]).start_offset == 20


def test_group_holds_as_many_segments_as_fit_into_one():
    plan = due(segments(60, 40, 1, 99, 1))

    assert bases(plan) == [[0, 10], [20, 30], [40]]


def test_group_spans_no_more_offsets_than_an_index_can_hold():
    half = RELATIVE_OFFSET_MAX // 2

    assert bases(due(segments(1, 1, 1, offsets=half))) == [[0, half], [2 * half]]
