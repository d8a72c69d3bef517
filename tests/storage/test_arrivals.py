"""Retention counts from a record's arrival, across restarts, rewrites and copies of its log."""

from uuid import UUID

import pytest

from ottla.model.ids import LeaderEpoch, Offset, TopicId
from ottla.storage.directory.arrival_checkpoint import FILE_NAME
from ottla.storage.log_config import LogConfig
from tests.storage.data_directories import DATA, TOPIC, WALL_MS, WEB, new_disk, started, stop
from tests.storage.world import batch

HOUR_MS = 3_600_000
WEEK_MS = LogConfig().retention_ms
YEAR_MS = 52 * WEEK_MS


class Site:
    """One log with the default retention, in a directory that can be restarted."""

    def __init__(self):
        self.disk = new_disk()
        self.manager = started(self.disk)
        self.manager.create(WEB, TOPIC, LogConfig(), wall_ms=WALL_MS)

    @property
    def log(self):
        return self.manager.get(WEB)

    def append(self, *, after_ms=0, timestamp_ms=0, epoch=0):
        records, now_ms = [batch(b"v", at_ms=timestamp_ms)], WALL_MS + after_ms
        self.log.append(records, leader_epoch=LeaderEpoch(epoch), now_ms=now_ms)

    def start_after(self, passed_ms, *, is_exact=False):
        """Check retention at that time, and return where the log starts."""
        retention, wall_ms = self.manager.retention, WALL_MS + passed_ms
        ends = {WEB: self.log.log_end_offset}
        retention.note_arrivals(ends, wall_ms=wall_ms)
        for plan in retention.plan(ends, wall_ms=wall_ms, exact={WEB: 0} if is_exact else {}):
            retention.retain(plan, wall_ms=wall_ms)
        return self.log.log_start_offset

    def restart(self, *, modified_after_ms):
        stop(self.manager)
        self.disk.modified_at_ms = WALL_MS + modified_after_ms
        self.manager = started(self.disk)


@pytest.fixture
def site():
    return Site()


@pytest.mark.parametrize("timestamp_ms", [-1, 0, WALL_MS, WALL_MS + YEAR_MS])
def test_record_stays_for_the_retention_after_its_arrival(site, timestamp_ms):
    site.append(timestamp_ms=timestamp_ms)

    assert [site.start_after(WEEK_MS), site.start_after(WEEK_MS + 1)] == [0, 1]


def test_later_timestamp_counts_once_it_has_passed(site):
    site.append(timestamp_ms=WALL_MS + HOUR_MS)

    assert [site.start_after(WEEK_MS + 1), site.start_after(WEEK_MS + HOUR_MS + 1)] == [0, 1]


def test_segment_that_begins_with_a_future_timestamp_is_rolled_in_time(site):
    site.append(timestamp_ms=WALL_MS + YEAR_MS)

    assert site.log.roll_if_due(now_ms=WALL_MS + LogConfig().segment_ms + 1)


def test_arrival_by_a_clock_that_was_ahead_counts_from_its_correction(site):
    site.append(after_ms=YEAR_MS)
    site.start_after(YEAR_MS)

    assert [site.start_after(0), site.start_after(WEEK_MS), site.start_after(WEEK_MS + 1)] == [
        0,
        0,
        1,
    ]


def test_rewriting_the_file_after_a_check_does_not_make_records_younger(site):
    site.append()
    site.start_after(1)
    site.restart(modified_after_ms=WEEK_MS)

    assert [site.start_after(WEEK_MS), site.start_after(WEEK_MS + 1)] == [0, 1]


@pytest.mark.parametrize("is_damaged", [False, True], ids=["no check", "damaged checkpoint"])
def test_records_without_a_stored_time_count_from_their_file(site, is_damaged):
    site.append()
    if is_damaged:
        site.start_after(1)
        site.manager.checkpoint({})
        site.disk.flip_bit(DATA / FILE_NAME, 32)
    site.restart(modified_after_ms=HOUR_MS)

    assert [site.start_after(WEEK_MS + 1), site.start_after(WEEK_MS + HOUR_MS + 1)] == [0, 1]


def test_topic_that_is_created_again_inherits_no_times(site):
    site.append()
    site.start_after(1)
    site.manager.checkpoint({})
    site.manager.delete(WEB, now_ms=0)
    site.manager.create(WEB, TopicId(UUID(int=99)), LogConfig(), wall_ms=WALL_MS)
    site.append(after_ms=WEEK_MS)
    site.restart(modified_after_ms=WEEK_MS)

    assert site.start_after(WEEK_MS + 1) == 0


def test_record_that_replaces_a_truncated_one_has_its_own_time(site):
    site.append()
    site.append()
    site.start_after(1)
    site.log.truncate_to(Offset(1), now_ms=WALL_MS)
    site.append(after_ms=WEEK_MS, epoch=1)

    assert site.start_after(WEEK_MS + 1, is_exact=True) == 1


def test_few_marks_let_exact_retention_delete_a_little_late_but_never_early(site):
    for hour in range(160):
        site.append(after_ms=hour * HOUR_MS)
        site.start_after(hour * HOUR_MS)
    site.log.reconfigure(LogConfig(retention_ms=60 * HOUR_MS))

    assert len(site.log.arrivals.marks) < 40
    assert 100 - 60 // 4 <= site.start_after(160 * HOUR_MS, is_exact=True) <= 100


@pytest.mark.parametrize(("epoch", "start"), [(3, 2), (4, 0)], ids=["copied", "of a later leader"])
def test_follower_adopts_the_times_of_the_records_that_it_has_copied(site, epoch, start):
    site.log.arrivals.offer([(2, WALL_MS)], leader_epoch=3)
    site.append(after_ms=WEEK_MS, epoch=3)
    assert site.start_after(WEEK_MS + 1) == 0
    site.append(after_ms=WEEK_MS, epoch=epoch)

    assert site.start_after(WEEK_MS + 2) == start
