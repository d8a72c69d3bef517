"""A job that exceeds its time limit is interrupted or abandoned, and its attempt fails."""

import asyncio
import contextvars
import threading
from contextlib import suppress

import pytest

from ottla.client.settings import WorkerSettings
from ottla.client.worker.delivery import ACCEPTED, rejected
from ottla.client.worker.handler import Handler
from ottla.client.worker.time_limit import ABANDONED_JOBS_MAX, untimed
from ottla.model.errors import InvalidConfigError
from simulation.loop import run_in_virtual_time
from tests.client.worker.test_handler import delivery, handler

TIMED_OUT = "TimeoutError: the job ran longer than 200 ms (time_limit_ms)"


@pytest.mark.extended
def test_busy_thread_is_interrupted_and_cleans_up():
    cleaned = []

    def spin(_):
        try:
            while True:
                with suppress(Exception):
                    sum(range(100))
        finally:
            cleaned.append(True)

    outcome = handler(spin, time_limit_ms=200).run(delivery())

    assert (outcome.reason, cleaned) == (TIMED_OUT, [True])
    assert outcome.traceback.splitlines()[1].endswith("in spin")


def test_untimed_work_does_not_count_against_the_limit():
    passed = []

    def run(_):
        with untimed():
            threading.Event().wait(0.3)
        passed.append(True)
        while True:
            sum(range(100))

    assert (handler(run, time_limit_ms=200).run(delivery()).reason, passed) == (TIMED_OUT, [True])


@pytest.mark.slow
def test_blocked_thread_is_abandoned_and_ends_when_its_call_returns():
    unblocked, threads, continued = threading.Event(), [], []

    def run(value):
        threads.append(threading.current_thread())
        if value == b"block":
            unblocked.wait()
            continued.append(True)

    limited = handler(run, time_limit_ms=200)
    assert limited.run(delivery(b"block")).reason == TIMED_OUT
    assert limited.run(delivery(b"next")) == ACCEPTED
    unblocked.set()
    threads[0].join(10)

    assert (threads[0].is_alive(), continued) == (False, [])


def test_jobs_within_the_limit_keep_their_outcomes_thread_and_context():
    variable, seen = contextvars.ContextVar("variable"), set()

    def run(number: int, job):
        seen.add((threading.current_thread(), variable.get()))
        return job.reject("negative") if number < 0 else 1 / number

    variable.set("set")
    limited = handler(run, time_limit_ms=60_000)
    accepted, failed, refused = (limited.run(delivery(each)) for each in (b"1", b"0", b"-1"))

    assert (accepted, refused) == (ACCEPTED, rejected("negative"))
    assert failed.traceback.splitlines()[1].endswith("in run")
    assert [value for _, value in seen] == ["set"]


def test_thread_of_a_slot_ends_with_it():
    threads = []
    limited = handler(lambda _: threads.append(threading.current_thread()), time_limit_ms=60_000)
    (slot := threading.Thread(target=limited.run, args=[delivery()])).start()
    slot.join()
    threads[0].join(10)

    assert not threads[0].is_alive()


def test_task_is_cancelled_at_the_limit():
    ended = []

    async def wait(duration_ms: int):
        try:
            await asyncio.sleep(duration_ms / 1000)
        finally:
            ended.append(duration_ms)

    limited = handler(wait, time_limit_ms=200)
    assert run_in_virtual_time(limited.run_async(delivery(b"199"))) == ACCEPTED
    outcome = run_in_virtual_time(limited.run_async(delivery(b"201")))

    assert (outcome.reason, ended) == (TIMED_OUT, [199, 201])
    assert outcome.traceback.splitlines()[1].endswith("in wait")


def test_worker_stops_when_too_many_jobs_ignore_their_cancellation():
    async def scenario():
        released, errors = asyncio.Event(), []

        async def ignore(_):
            while not released.is_set():
                with suppress(asyncio.CancelledError):
                    await released.wait()

        limited = Handler(ignore, "jobs", WorkerSettings(time_limit_ms=200), errors.append)
        for _ in range(1 + ABANDONED_JOBS_MAX):
            assert (await limited.run_async(delivery())).reason == TIMED_OUT
        assert not errors
        await limited.run_async(delivery())
        released.set()
        await asyncio.sleep(1)
        return errors

    (error,) = run_in_virtual_time(scenario())

    assert "cannot be stopped" in str(error)


@pytest.mark.parametrize("limit", [0, -1, "5", True])
def test_invalid_limit_is_rejected(limit):
    with pytest.raises(InvalidConfigError, match="time_limit_ms"):
        WorkerSettings(time_limit_ms=limit).validate()
