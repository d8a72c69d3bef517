"""A round of syncs covers every append before it, and its results arrive together."""

import asyncio
import threading
from collections.abc import AsyncIterator

import pytest

from ottla.cluster.replicas.rounds.log_syncs import SYNC_THREADS, LogSyncs
from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from tests.cluster.world import Counted, until


class Log:
    """A log of numbers, some of which are durable."""

    def __init__(self) -> None:
        self.flush_requested = False
        self.end = 0
        self.durable = 0
        self.syncs = 0
        self.told: list[int | StorageError] = []
        self.failing: Exception | None = None
        self.may_sync = threading.Event()
        self.may_sync.set()
        self.changed = asyncio.Event()

    def append(self, syncs: LogSyncs) -> None:
        self.end += 1
        syncs.request(self)

    def flush(self) -> Offset:
        end = self.end
        assert self.may_sync.wait(10)
        if self.failing is not None:
            raise self.failing
        self.syncs += 1
        self.durable = end
        return Offset(end)

    def flushed(self, durable_end: Offset) -> None:
        self.told.append(durable_end)
        self.changed.set()

    def flush_failed(self, error: StorageError) -> None:
        self.told.append(error)
        self.changed.set()


@pytest.fixture
async def counted() -> Counted:
    return Counted()


@pytest.fixture
async def syncs(counted: Counted) -> AsyncIterator[LogSyncs]:
    made = LogSyncs(instruments=counted)
    running = asyncio.create_task(made.run())
    yield made
    made.stop()
    await running


async def test_request_is_answered_with_the_durable_end(syncs: LogSyncs) -> None:
    log = Log()

    log.append(syncs)
    await syncs.barrier()

    assert log.told == [1]


async def test_appends_during_a_sync_share_the_next_one(syncs: LogSyncs) -> None:
    log = Log()
    log.may_sync.clear()
    log.append(syncs)
    await until(lambda: not log.flush_requested)

    for _ in range(100):
        log.append(syncs)
    log.may_sync.set()
    await syncs.barrier()

    assert log.durable == log.told[-1] == 101
    assert log.syncs <= 3


async def test_logs_of_one_round_are_reported_in_the_order_of_their_requests(
    syncs: LogSyncs, counted: Counted
) -> None:
    first, others = Log(), [Log() for _ in range(5)]
    order: list[int] = []
    for number, log in enumerate(others):
        log.flushed = lambda _end, number=number: order.append(number)  # type: ignore[method-assign, misc]
    first.may_sync.clear()
    first.append(syncs)
    for log in others:
        log.append(syncs)
    first.may_sync.set()

    await syncs.barrier()

    assert order == [0, 1, 2, 3, 4]
    assert sum(counted.rounds) == 6


async def test_failing_disk_is_reported_to_its_log_alone(syncs: LogSyncs) -> None:
    bad, good = Log(), Log()
    bad.failing = StorageError("the disk failed")
    bad.append(syncs)
    good.append(syncs)

    await syncs.barrier()

    assert bad.told == [bad.failing]
    assert good.told == [1]


async def test_stop_finishes_what_was_requested(counted: Counted) -> None:
    syncs, log = LogSyncs(instruments=counted), Log()
    running = asyncio.create_task(syncs.run())
    log.append(syncs)

    syncs.stop()
    await running

    assert log.told == [1]


async def test_bug_on_the_thread_comes_out_of_run(counted: Counted) -> None:
    syncs, log = LogSyncs(instruments=counted), Log()
    running = asyncio.create_task(syncs.run())
    log.failing = ZeroDivisionError("a bug")

    log.append(syncs)

    with pytest.raises(ZeroDivisionError):
        await running


async def test_bug_in_an_observer_comes_out_of_run(counted: Counted) -> None:
    def buggy(_end: Offset) -> None:
        raise ZeroDivisionError

    syncs, log = LogSyncs(instruments=counted), Log()
    log.flushed = buggy  # type: ignore[method-assign, assignment]
    running = asyncio.create_task(syncs.run())

    log.append(syncs)

    with pytest.raises(ZeroDivisionError):
        await running


class LogThatWaitsForOthers(Log):
    def __init__(self, together: threading.Barrier) -> None:
        super().__init__()
        self.together = together

    def flush(self) -> Offset:
        self.together.wait(10)
        return super().flush()


def one_round_of(logs: list[Log], counted: Counted) -> LogSyncs:
    syncs = LogSyncs(instruments=counted)
    for log in logs:
        log.append(syncs)
    syncs.stop()
    return syncs


async def test_logs_of_one_round_are_synced_at_the_same_time(counted: Counted) -> None:
    together = threading.Barrier(SYNC_THREADS)
    logs = [LogThatWaitsForOthers(together) for _ in range(SYNC_THREADS)]

    await one_round_of(logs, counted).run()

    assert [log.told for log in logs] == [[1]] * SYNC_THREADS


async def test_each_log_of_a_round_with_more_logs_than_threads_is_synced_once(counted) -> None:
    logs = [Log() for _ in range(100)]

    await one_round_of(logs, counted).run()

    assert [(log.syncs, log.told) for log in logs] == [(1, [1])] * 100


@pytest.mark.parametrize("buggy", [0, 1])
async def test_bug_on_any_thread_of_a_round_comes_out_of_run(counted: Counted, buggy: int) -> None:
    together = threading.Barrier(2)
    logs = [LogThatWaitsForOthers(together) for _ in range(2)]
    logs[buggy].failing = ZeroDivisionError("a bug")

    with pytest.raises(ZeroDivisionError):
        await one_round_of(logs, counted).run()


async def test_barrier_covers_appends_that_still_gather(syncs):
    log = Log()
    log.append(syncs)
    log.append(syncs)
    await asyncio.sleep(0)

    await syncs.barrier()

    assert log.told == [2]
