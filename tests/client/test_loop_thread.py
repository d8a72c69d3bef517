"""The shared event loop runs what other threads give it, and stops what they no longer wait for."""

import asyncio
import threading
from collections.abc import Iterator

import pytest

from ottla.client.loop_thread import LoopThread


@pytest.fixture
def thread() -> Iterator[LoopThread]:
    shared = LoopThread.acquire()
    yield shared
    shared.release()


async def answer() -> int:
    return 42


async def fail() -> None:
    raise ZeroDivisionError


def test_result_comes_back(thread: LoopThread) -> None:
    assert thread.call(answer()) == 42


def test_exception_comes_back(thread: LoopThread) -> None:
    with pytest.raises(ZeroDivisionError):
        thread.call(fail())


def test_work_that_is_not_awaited_any_more_is_cancelled(thread: LoopThread) -> None:
    cancelled = threading.Event()

    async def wait_for_ever() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            cancelled.set()

    with pytest.raises(TimeoutError):
        thread.call(wait_for_ever(), timeout_s=0.01)

    assert cancelled.wait(10)


def test_thread_is_shared_while_it_is_used(thread: LoopThread) -> None:
    another = LoopThread.acquire()
    another.release()

    assert another is thread
    assert thread.call(answer()) == 42


def test_call_from_the_loop_itself_is_a_bug_that_shows(thread: LoopThread) -> None:
    async def call_back() -> None:
        work = answer()
        try:
            thread.call(work)
        finally:
            work.close()

    with pytest.raises(AssertionError, match="called from a callback"):
        thread.call(call_back())


def test_what_grpc_has_to_tell_a_loop_that_is_closed_is_not_reported(
    thread: LoopThread, caplog: pytest.LogCaptureFixture
) -> None:
    class PollerCompletionQueue:
        def fail(self) -> None:
            raise RuntimeError("Event loop is closed")

    def fail() -> None:
        raise RuntimeError("of another kind")

    thread.call_soon(PollerCompletionQueue().fail)
    thread.call_soon(fail)
    thread.call(answer())

    assert [record.exc_info[1].args for record in caplog.records if record.exc_info] == [
        ("of another kind",)
    ]
