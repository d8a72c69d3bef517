"""The process that checks schemas is bounded in time, memory and queue, and is replaceable."""

import asyncio
import os
import signal

import pytest

from ottla.cluster.serving.schemas.checker import ProcessSchemaChecker
from ottla.common.schemas import checks
from ottla.common.schemas.errors import (
    InvalidSchemaError,
    SchemaCheckerUnavailableError,
    SchemaLimitError,
)
from ottla.common.schemas.model import CompatibilityLevel, SchemaVersion
from ottla.model.limits import MIB
from tests.common.schemas.formats import avro, json_schema, proto3
from tests.support.polling import until

pytestmark = pytest.mark.integration

BACKWARD = CompatibilityLevel.BACKWARD_TRANSITIVE


@pytest.fixture
async def make_checker():
    made = []

    def make(**limits):
        made.append(ProcessSchemaChecker(**limits))
        return made[-1]

    yield make
    for checker in made:
        await checker.stop()


def endless(checker):
    """Compare with a pattern that backtracks for years."""
    old = SchemaVersion(1, json_schema({"const": "a" * 80}))
    return checker.compare(json_schema({"pattern": "(a+)+b"}), [old], BACKWARD)


def is_running(pid):
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


async def test_one_process_starts_at_first_use_and_gives_the_results_of_the_checks(make_checker):
    checker = make_checker()
    large = avro({"type": "int", "doc": "é\n" * 50_000})
    history = [SchemaVersion(1, avro("long")), SchemaVersion(2, avro("int"))]
    assert checker.pid is None

    assert await checker.identify(large) == checks.identify(large)
    pid = checker.pid
    with pytest.raises(InvalidSchemaError, match="line 1"):
        await checker.identify(proto3("message {"))
    assert await checker.serialize(proto3("")) == checks.serialize(proto3(""))
    (problem,) = await checker.compare(avro("int"), history, BACKWARD)

    assert (problem.version, checker.pid) == (1, pid)


async def test_full_queue_rejects_at_once_and_stop_fails_the_waiting(make_checker):
    checker = make_checker(requests_max=2)
    waiting = [asyncio.create_task(endless(checker)) for _ in range(2)]
    await until(lambda: checker.pid)
    pid = checker.pid

    with pytest.raises(SchemaCheckerUnavailableError, match="2 schemas are already waiting"):
        await checker.identify(avro("int"))
    await checker.stop()

    errors = await asyncio.gather(*waiting, return_exceptions=True)
    assert [type(error) for error in errors] == [SchemaCheckerUnavailableError] * 2
    assert not is_running(pid)


async def test_deadline_missed_within_the_processor_time_gives_a_transient_error(make_checker):
    with pytest.raises(SchemaCheckerUnavailableError, match="may be overloaded"):
        await endless(make_checker(timeout_ms=10))


async def test_process_that_the_system_kills_twice_gives_a_transient_error(make_checker):
    checker, killed = make_checker(), [None]
    checking = asyncio.create_task(endless(checker))
    for _ in range(2):
        await until(lambda: checker.pid not in killed)
        killed.append(checker.pid)
        os.kill(checker.pid, signal.SIGKILL)

    with pytest.raises(SchemaCheckerUnavailableError, match="short of memory"):
        await checking


@pytest.mark.slow
async def test_check_past_its_processor_time_is_refused_and_the_next_one_works(make_checker):
    checker = make_checker(cpu_time_max_ms=2_000)

    with pytest.raises(SchemaLimitError, match="took more than 2 s of processor time"):
        await endless(checker)

    assert await checker.identify(avro("int")) == checks.identify(avro("int"))


@pytest.mark.slow
async def test_response_to_a_cancelled_check_does_not_reach_the_next(make_checker):
    checker = make_checker()
    cancelled = asyncio.create_task(checker.identify(avro("long")))
    await until(lambda: checker.pid)

    cancelled.cancel()

    assert await checker.identify(avro("int")) == checks.identify(avro("int"))


@pytest.mark.slow
async def test_killed_process_is_replaced(make_checker):
    checker = make_checker()
    expected = await checker.identify(avro("int"))

    os.kill(checker.pid, signal.SIGKILL)

    assert await checker.identify(avro("int")) == expected


@pytest.mark.slow
async def test_idle_process_is_stopped_and_started_again(make_checker):
    checker = make_checker(idle_ms=10)
    expected = await checker.identify(avro("int"))
    pid = checker.pid

    await until(lambda: not is_running(pid))

    assert await checker.identify(avro("int")) == expected


@pytest.mark.slow
async def test_schema_that_needs_too_much_memory_is_refused(make_checker):
    checker = make_checker(memory_bytes_max=200 * MIB)
    fields = [{"name": f"f{n}", "type": "R"} for n in range(5_000)]
    expanding = avro({"type": "record", "name": "R", "namespace": "n" * 200_000, "fields": fields})

    with pytest.raises(SchemaLimitError, match="more than 200 MiB of memory"):
        await checker.identify(expanding)

    assert await checker.identify(avro("int")) == checks.identify(avro("int"))
