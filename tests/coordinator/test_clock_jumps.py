"""A wrong wall clock expires no offset early, and its correction leaves none for years."""

import pytest

from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.coordinator.requests import FetchOffsets
from ottla.coordinator.shard import GroupShard
from ottla.coordinator.stored_time import FUTURE_TIMESTAMPS_KEPT_MS, ClockReading
from ottla.model.ids import TopicPartition
from tests.coordinator.shell import DAY_MS, Member, Shell, stable

T0 = TopicPartition("t", 0)
WEEK_MS, YEAR_MS = 7 * DAY_MS, 365 * DAY_MS
CHECK_MS = 600_000


def read_clock(shell, *, ahead_ms=0, is_confirmed=True):
    """Show the shard a wall clock that is so far ahead of its own time."""
    wall_ms = shell.now_ms + ahead_ms
    confirmed_ms = wall_ms if is_confirmed else 0
    reading = ClockReading(wall_ms=wall_ms, confirmed_ms=confirmed_ms, expiry_ms=confirmed_ms)
    shell.shard.clock_read(reading, shell.now_ms)
    shell.wait()


def restart(shell, *, ahead_ms=0):
    shell.now_ms += ahead_ms
    shell.reload()


def assert_expires_in(shell, time_ms):
    shell.wait(time_ms - CHECK_MS)
    assert shell.committed("g") == {T0: 1}
    shell.wait(2 * CHECK_MS)
    assert shell.committed("g") == {}


@pytest.mark.parametrize("step_ms", [30 * DAY_MS, -30 * DAY_MS])
def test_a_commit_has_the_timestamp_of_the_corrected_clock(step_ms):
    shell = Shell()
    read_clock(shell, ahead_ms=step_ms)
    shell.commit("g", "t", 1)
    (committed,) = shell.answered(FetchOffsets(group_id="g"))
    assert committed.commit_timestamp_ms == shell.now_ms + step_ms


@pytest.mark.parametrize("fields", [{}, {"retention_ms": WEEK_MS}])
def test_an_offset_that_was_committed_while_the_clock_was_behind_keeps_its_age(fields):
    shell = Shell()
    shell.commit("g", "t", 1, **fields)
    shell.wait(DAY_MS)
    read_clock(shell, ahead_ms=YEAR_MS)
    restart(shell, ahead_ms=YEAR_MS)
    assert_expires_in(shell, WEEK_MS - DAY_MS)


def test_a_group_that_became_empty_while_the_clock_was_behind_keeps_its_offsets():
    shell = Shell()
    stable(member := Member(shell, session_timeout_ms=1_800_000))
    member.commit("t", 1)
    shell.wait(2 * CHECK_MS)
    member.leave()
    read_clock(shell, ahead_ms=YEAR_MS)
    restart(shell, ahead_ms=YEAR_MS)
    assert_expires_in(shell, WEEK_MS)


def test_a_start_with_a_clock_that_is_behind_changes_no_earlier_timestamp():
    shell = Shell()
    shell.commit("g", "t", 1)
    restart(shell, ahead_ms=-YEAR_MS)
    shell.wait(CHECK_MS)
    read_clock(shell)
    restart(shell, ahead_ms=YEAR_MS)
    assert_expires_in(shell, WEEK_MS - CHECK_MS)


def test_offsets_expire_only_by_a_confirmed_time():
    shell = Shell()
    shell.commit("g", "t", 1)
    restart(shell, ahead_ms=YEAR_MS)
    read_clock(shell, is_confirmed=False)
    shell.wait(2 * CHECK_MS)
    assert shell.committed("g") == {T0: 1}
    read_clock(shell)
    shell.wait(CHECK_MS)
    assert shell.committed("g") == {}


def test_an_offset_from_the_future_expires_a_week_after_the_correction():
    shell = Shell()
    shell.commit("g", "t", 1)
    read_clock(shell, ahead_ms=-YEAR_MS)
    assert_expires_in(shell, WEEK_MS)


def test_an_offset_from_the_future_expires_although_its_coordinator_changes():
    shell = Shell()
    shell.commit("g", "t", 1)
    restart(shell, ahead_ms=-YEAR_MS)
    shell.wait(FUTURE_TIMESTAMPS_KEPT_MS)
    read_clock(shell)
    restart(shell)
    assert_expires_in(shell, WEEK_MS - FUTURE_TIMESTAMPS_KEPT_MS)


@pytest.mark.parametrize("step_ms", [YEAR_MS, -YEAR_MS])
def test_a_jump_neither_shortens_nor_stretches_a_session(step_ms):
    shell = Shell()
    stable(Member(shell, session_timeout_ms=10_000))
    read_clock(shell, ahead_ms=step_ms)
    shell.wait(9_999)
    assert shell.shard.summaries()[0].members == 1
    shell.wait(1)
    assert shell.shard.summaries()[0].members == 0


def test_offsets_are_kept_for_the_retention_that_peers_confirm():
    shell = Shell()
    settings = GroupSettings(offsets_retention_ms=60_000)
    shell.shard = GroupShard(settings, new_member_id=str, confirmed_retention_ms=lambda: DAY_MS)
    shell.shard.loaded(shell.now_ms)
    shell.commit("g", "t", 1)
    assert_expires_in(shell, DAY_MS)
