"""A waiting writer is woken exactly once: by its commit, by a failure, or at its deadline."""

import asyncio

import pytest

from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.common.runtime.purgatory import Outcome
from ottla.common.runtime.system_clock import SystemClock
from ottla.model.errors import StorageError, ThrottlingQuotaExceededError
from ottla.model.ids import TopicPartition
from tests.cluster.world import UPTIME_MS, ManualClock

WEB, MAIL = TopicPartition("web", 0), TopicPartition("mail", 0)


class Writers:
    def __init__(self, **options):
        self.clock = ManualClock()
        self.commits = CommitWaiters(self.clock, **options)
        self.woken = []

    def watch(self, end_offset, *, key=WEB, deadline_ms=30_000):
        self.commits.watch(
            key,
            end_offset,
            UPTIME_MS + deadline_ms,
            lambda why: self.woken.append((end_offset, why)),
        )

    def sweep_at(self, now_ms):
        self.clock.passed_ms = now_ms
        self.commits.expire_due()


async def test_commit_wakes_only_the_writers_of_its_partition_up_to_the_high_watermark():
    writers = Writers()
    for end_offset in (1, 2, 3):
        writers.watch(end_offset)
    writers.watch(1, key=MAIL)

    writers.commits.advance(WEB, 2)

    assert writers.woken == [(1, Outcome.REACHED), (2, Outcome.REACHED)]
    assert len(writers.commits) == 2


async def test_retry_of_an_earlier_batch_does_not_wait_for_later_batches():
    writers = Writers()
    for end_offset in (1, 5, 1):
        writers.watch(end_offset)

    writers.commits.advance(WEB, 1)

    assert writers.woken == [(1, Outcome.REACHED)] * 2


async def test_short_timeout_expires_between_longer_ones_and_is_not_woken_again():
    writers = Writers()
    writers.watch(1)
    writers.watch(2, deadline_ms=100)
    writers.watch(3)

    writers.sweep_at(99)
    assert writers.woken == []
    writers.sweep_at(100)
    writers.commits.advance(WEB, 3)

    assert writers.woken == [(2, Outcome.EXPIRED), (1, Outcome.REACHED), (3, Outcome.REACHED)]
    assert len(writers.commits) == 0


async def test_timer_rings_for_each_deadline_in_whatever_order_they_come():
    clock = SystemClock()
    commits = CommitWaiters(clock)
    commits.outcome(WEB, 1, clock.now_ms() + 600_000)

    async with asyncio.timeout(10):
        for _ in range(2):
            waits = [commits.outcome(WEB, 2, clock.now_ms() + after_ms) for after_ms in (8, 2)]
            assert await asyncio.gather(*waits) == [Outcome.EXPIRED] * 2
    assert len(commits) == 1


async def test_failure_of_a_partition_leaves_the_others_waiting_until_all_fail():
    writers, error = Writers(), StorageError("the disk failed")
    writers.watch(1)
    writers.watch(2, key=MAIL)

    writers.commits.fail(WEB, error)
    assert writers.woken == [(1, error)]
    writers.commits.fail_all(error)

    assert writers.woken == [(1, error), (2, error)]
    assert len(writers.commits) == 0


async def test_capacity_is_bounded_and_returns_with_a_commit():
    writers = Writers(waiters_max=2)
    writers.watch(1)

    with pytest.raises(ThrottlingQuotaExceededError):
        writers.commits.check_capacity(2)
    writers.commits.advance(WEB, 1)
    writers.commits.check_capacity(2)


async def test_cancelled_wait_does_not_disturb_the_commit():
    writers = Writers()
    writers.commits.outcome(WEB, 1, UPTIME_MS + 30_000).cancel()
    writers.watch(1)

    writers.commits.advance(WEB, 1)

    assert writers.woken == [(1, Outcome.REACHED)]
