"""What holds for all tests."""

import asyncio
import gc
import itertools
import signal
from collections.abc import Iterator

import pytest
from hypothesis import settings

from ottla.client.loop_thread import report_exception
from ottla.common.runtime.scheduler import SLICE_S, Scheduler
from tests.support.unheard import no_exception_is_lost

# A property test may take as long as a busy machine makes it.
settings.register_profile("quick", deadline=None, derandomize=True, max_examples=12)
# For `make slow`: more examples, and other ones each time.
settings.register_profile("thorough", deadline=None, derandomize=False, max_examples=100)
settings.load_profile("quick")

YOUNG_OBJECTS_MAX = 20_000
"""With Python's default of 700, the tests spend 6 % of their time collecting garbage."""

pytest_plugins = ["tests.support.no_skips", "tests.support.shards", "tests.support.slowest"]


def pytest_configure() -> None:
    """Let Ctrl-C mean something to the programs that tests start and interrupt.

    A shell that starts something in the background, as with ``nohup``, has it ignore SIGINT, and so
    would everything below it.
    """
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Spare the garbage collector the objects of thousands of tests, now and later."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(YOUNG_OBJECTS_MAX)
        gc.enable()


@pytest.fixture
def no_collections():
    """Only reference counting frees objects, as with those that a broker has frozen."""
    gc.disable()
    yield
    gc.enable()


def _loop_with_counted_time():
    """Return a loop whose turns do not depend on the machine's load: a slice has 32 readings."""
    loop = asyncio.new_event_loop()
    loop.set_exception_handler(report_exception)  # An earlier test's gRPC calls may end late.
    Scheduler(loop, itertools.count(0, SLICE_S / 32).__next__)
    return loop


@pytest.hookimpl(optionalhook=True)
def pytest_asyncio_loop_factories():
    return {"asyncio": _loop_with_counted_time}


@pytest.fixture(autouse=True)
def _no_exception_is_lost() -> Iterator[None]:
    with no_exception_is_lost():
        yield
