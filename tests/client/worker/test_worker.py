"""A worker runs each job, reports its outcome, and holds no more jobs than it can start soon."""

import asyncio
import logging
import signal
import threading
from contextlib import suppress

import pytest

from ottla.client import ClientClosedError, Job, Producer, Worker, blocking
from ottla.client.clock import loop_time_ms
from ottla.client.settings import WorkerSettings
from ottla.client.worker.consumer import BUSY_LINGER_MS, ShareConsumer
from ottla.client.worker.delivery import ACCEPTED
from ottla.client.worker.time_limit import ABANDONED_JOBS_MAX
from ottla.model.errors import TopicAuthorizationError, UnknownTopicOrPartitionError
from ottla.v1.share_groups_pb2 import Acknowledgement
from tests.client.served import ServedCluster
from tests.support.polling import until

FIRST = ("web", 0, 0)


def worker(cluster, function, kind=Worker, queue="web", **options):
    return kind(
        queue,
        function,
        bootstrap_servers=cluster.bootstrap,
        allow_auto_create_topics=False,
        retry_backoff_ms=5,
        **options,
    )


async def send(cluster, values, partitions=1):
    async with Producer(cluster.bootstrap) as producer:
        for number, value in enumerate(values):
            await producer.send("web", value, partition=number % partitions)


class Gate:
    """Jobs that run until they are let through."""

    def __init__(self):
        self.started = []
        self.permits = asyncio.Semaphore(0)

    async def __call__(self, value: int):
        self.started.append(value)
        await self.permits.acquire()


@pytest.mark.extended
@pytest.mark.parametrize("in_threads", [False, True])
async def test_short_jobs_run_once_each_and_are_acknowledged_in_ranges(trio, in_threads):
    seen = []

    def note(value: int):
        seen.append(value)

    async def note_async(value: int):
        note(value)

    await send(trio, range(600), partitions=3)
    async with worker(trio, note if in_threads else note_async, slots=4):
        await until(lambda: len(trio.share_group.accepted) == 600)

    assert sorted(seen) == list(range(600))
    assert len(trio.share_group.of_type(Acknowledgement.ACCEPT)) < 300
    assert not trio.share_group.members


async def test_failing_job_is_retried_and_its_exception_becomes_the_cause(cluster):
    attempts = []

    async def fail(_, job: Job):
        attempts.append((job.attempt, job.is_last_attempt))
        raise ValueError("no such user")

    await send(cluster, [b"x"])
    async with worker(cluster, fail):
        await until(lambda: cluster.share_group.dead)

    assert attempts == [(1, False), (2, False), (3, True)]
    assert cluster.share_group.dead == {FIRST: "ValueError: no such user"}


async def test_one_slot_takes_turns_among_leaders_and_holds_one_long_job(trio):
    gate = Gate()
    await send(trio, range(9), partitions=3)
    async with worker(trio, gate, shutdown_timeout_ms=0):
        await until(lambda: gate.started and len(trio.share_group.held) == 1)
        assert sum(trio.share_group.attempts.values()) == 1
        for _ in range(6):
            gate.permits.release()
        await until(lambda: len(gate.started) == 7)

    assert {value % 3 for value in gate.started} == {0, 1, 2}


@pytest.mark.extended
async def test_all_slots_are_filled_from_a_single_leader(trio):
    gate = Gate()
    await send(trio, range(20))
    async with worker(trio, gate, slots=8, shutdown_timeout_ms=0):
        await until(lambda: len(gate.started) == len(trio.share_group.held) == 8)


async def test_prefetched_jobs_are_returned_when_a_job_turns_out_long(cluster):
    started = []

    async def run(value: int):
        started.append(value)
        if value == 30:
            await asyncio.Event().wait()

    group = cluster.share_group
    await send(cluster, range(60))
    async with worker(cluster, run, shutdown_timeout_ms=0):
        await until(lambda: 30 in started and group.held == {("web", 0, 30)})

        assert group.of_type(Acknowledgement.RETURN)
        assert sum(group.attempts.values()) == len(started)


async def test_acknowledgements_are_gathered_longer_while_many_records_wait(cluster):
    deliveries, settings = [], WorkerSettings(bootstrap_servers=cluster.bootstrap)
    consumer = ShareConsumer(
        "web", "web", settings, received=deliveries.extend, crashed=print, waiting=lambda: 9
    )
    await send(cluster, range(10))
    await consumer.start()
    consumer.set_capacity(10)
    consumer.send()
    await until(lambda: len(deliveries) == 10)
    consumer.send()
    await asyncio.sleep(0)

    settled_ms = loop_time_ms()
    consumer.settle(deliveries[0], ACCEPTED)
    consumer.send(may_linger=True)
    await until(lambda: cluster.share_group.accepted)
    waited_ms = loop_time_ms() - settled_ms
    await consumer.stop()

    assert waited_ms >= BUSY_LINGER_MS - 2


@pytest.mark.extended
async def test_lock_of_a_long_job_is_renewed_repeatedly(cluster):
    cluster.share_group.lock_duration_ms = 15
    await send(cluster, [1])
    async with worker(cluster, Gate(), shutdown_timeout_ms=0):
        await until(lambda: len(cluster.share_group.of_type(Acknowledgement.RENEW)) >= 3)


async def test_running_job_takes_over_the_new_lock_after_its_own_expired(cluster):
    gate, group = Gate(), cluster.share_group
    await send(cluster, [1])
    async with worker(cluster, gate, slots=2):
        await until(lambda: gate.started)
        group.lock_duration_ms = 15
        group.expire_locks()
        await send(cluster, [2])
        await until(lambda: group.of_type(Acknowledgement.RENEW))
        gate.permits.release()
        gate.permits.release()
        await until(lambda: len(group.accepted) == 2)

    assert gate.started == [1, 2]


@pytest.mark.parametrize("is_killed", [False, True])
async def test_job_runs_again_if_its_new_leader_cannot_reclaim_locks(trio, is_killed, caplog):
    gate = Gate()
    trio.move_leader("web", 0, to=3)
    await send(trio, [1])
    async with worker(trio, gate):
        await until(lambda: gate.started)
        if is_killed:
            await trio.brokers[2].stop()
        trio.move_leader("web", 0, to=2)
        await until(lambda: not trio.share_group.held)
        gate.permits.release()
        gate.permits.release()
        await until(lambda: trio.share_group.accepted)

    assert gate.started == [1, 1]
    assert "again" in caplog.text


async def test_missing_permission_is_logged_once_and_retried(cluster, caplog):
    cluster.share_group.refusal = TopicAuthorizationError("no READ on web")
    caplog.set_level(logging.DEBUG, "ottla.client.worker")
    await send(cluster, [b"x"])
    async with worker(cluster, len):
        await until(lambda: caplog.text.count("no READ on web") >= 3)
        cluster.share_group.refusal = None
        await until(lambda: cluster.share_group.accepted)

    assert [record.levelname for record in caplog.records].count("WARNING") == 1


async def test_removed_member_joins_again(cluster):
    async with worker(cluster, len):
        cluster.share_group.members.clear()
        await until(lambda: cluster.share_group.members)


async def test_stop_waits_for_running_jobs_and_starts_no_others(cluster):
    gate, group = Gate(), cluster.share_group
    await send(cluster, range(3))
    async with worker(cluster, gate) as running:
        await until(lambda: gate.started)
        running.request_stop()
        await asyncio.sleep(0)
        stopping = asyncio.create_task(running.stop())
        await send(cluster, [3])
        assert not stopping.done()
        gate.permits.release()

    assert (group.accepted, sum(group.attempts.values())) == ({FIRST}, 1)
    with pytest.raises(ClientClosedError):
        await running.start()


@pytest.mark.parametrize("limit_ms", [None, 60_000])
async def test_job_that_outlasts_the_shutdown_timeout_is_cancelled_and_released(cluster, limit_ms):
    gate = Gate()
    await send(cluster, [1])
    async with worker(cluster, gate, shutdown_timeout_ms=1, time_limit_ms=limit_ms):
        await until(lambda: gate.started)

    (release,) = cluster.share_group.of_type(Acknowledgement.RELEASE)
    assert "did not finish within 1 ms" in release.reason


async def test_job_can_stop_its_own_worker(cluster):
    async def last(_):
        await running.stop()

    await send(cluster, [b"x"])
    running = worker(cluster, last)
    await running.run()

    assert cluster.share_group.accepted == {FIRST}


async def test_one_signal_stops_all_running_workers_and_the_handlers_are_restored(cluster):
    before = signal.getsignal(signal.SIGTERM)
    runs = asyncio.gather(worker(cluster, len).run(), worker(cluster, len).run())
    await until(lambda: len(cluster.share_group.members) == 2)
    signal.raise_signal(signal.SIGTERM)
    await runs

    assert signal.getsignal(signal.SIGTERM) is before
    assert not cluster.share_group.members


async def test_worker_that_is_stopped_while_it_joins_leaves_the_group(cluster):
    cluster.share_group.withholds_join_responses = True
    joining = worker(cluster, len)
    run = asyncio.create_task(joining.run(handle_signals=False))
    await until(lambda: cluster.share_group.members)
    await joining.stop()
    await run

    assert not cluster.share_group.members


async def test_stop_interrupts_connecting():
    connecting = Worker("web", len, bootstrap_servers="127.0.0.1:1", connect_timeout_ms=600_000)
    run = asyncio.create_task(connecting.run(handle_signals=False))
    await asyncio.sleep(0.01)
    await connecting.stop()
    assert await asyncio.wait_for(run, 20) is None


@pytest.mark.slow
async def test_start_raises_if_the_queue_is_missing_and_may_not_be_created(cluster):
    with pytest.raises(UnknownTopicOrPartitionError, match="absent"):
        await worker(cluster, len, queue="absent").start()


def test_blocking_worker_runs_jobs_side_by_side_and_leaves_signals_alone():
    barrier, before = threading.Barrier(4), signal.getsignal(signal.SIGTERM)
    with ServedCluster() as served:
        asyncio.run(send(served, range(3)))
        with worker(served, lambda _: barrier.wait(10), blocking.Worker, slots=3):
            barrier.wait(10)
            assert signal.getsignal(signal.SIGTERM) is before

        assert served.do(lambda cluster: len(cluster.share_group.accepted)) == 3


@pytest.mark.parametrize("in_main_thread", [True, False])
def test_blocking_run_returns_when_a_job_stops_the_worker(in_main_thread):
    with ServedCluster() as served:
        asyncio.run(send(served, [1]))
        running = worker(served, lambda _: running.stop(), blocking.Worker)
        if in_main_thread:
            running.run()
        else:
            thread = threading.Thread(target=running.run)
            thread.start()
            thread.join()

        assert served.do(lambda cluster: cluster.share_group.accepted) == {FIRST}


def test_blocking_worker_rejects_a_coroutine_function():
    with pytest.raises(TypeError, match="async def"):
        blocking.Worker("web", Gate())


@pytest.mark.slow
async def test_worker_stops_with_an_error_when_too_many_jobs_ignore_their_time_limit(cluster):
    released = asyncio.Event()

    async def ignore(_):
        while not released.is_set():
            with suppress(asyncio.CancelledError):
                await released.wait()

    await send(cluster, [b"1"] * (2 * ABANDONED_JOBS_MAX + 1))
    stuck = worker(cluster, ignore, time_limit_ms=10, slots=ABANDONED_JOBS_MAX)

    try:
        with pytest.raises(ClientClosedError, match="cannot be stopped"):
            await asyncio.wait_for(stuck.run(), 60)
    finally:
        released.set()


async def test_repr_of_a_job_shows_its_position_and_attempt(cluster):
    shown = []

    async def note(_value: int, job: Job):
        shown.append(repr(job))

    await send(cluster, [b"1"])
    async with worker(cluster, note):
        await until(lambda: shown)

    assert shown == ["<Job web-0 offset 0 attempt 1>"]
