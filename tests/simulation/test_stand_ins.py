"""The simulation's supervisor and schema checker do what the real ones do."""

import asyncio
import inspect
from contextlib import suppress

import pytest

from ottla.common.schemas.model import ResolvedSchema
from ottla.model.errors import InconsistentVoterSetError
from simulation.loop import run_in_virtual_time
from simulation.machines.node import RESTART_MS
from simulation.machines.schema_checker import SimulatedChecker
from simulation.world import World
from tests.common.schemas.examples import record
from tests.simulation.small_cluster import running_cluster


@pytest.mark.slow
def test_broker_that_fails_on_inconsistent_voters_is_restarted():
    with running_cluster() as cluster:
        machine = cluster.choose(controller=False)
        machine.failed(machine.process, InconsistentVoterSetError("the voters differ"))
        assert machine.process is None

        cluster.wait(max(RESTART_MS) + 1)

        assert machine.process is not None


async def test_schema_without_references_is_serialized_as_its_text():
    schema = record(id="int")

    assert await SimulatedChecker(World(1)).serialize(ResolvedSchema(schema)) == schema.text


def test_closing_a_loop_also_ends_the_tasks_that_this_creates():
    clean_up = asyncio.sleep(1)

    async def ignore_cancellations():
        try:
            while True:
                with suppress(asyncio.CancelledError):
                    await asyncio.sleep(1)
        finally:
            asyncio.get_running_loop().create_task(clean_up)

    async def leave_a_task():
        asyncio.get_running_loop().create_task(ignore_cancellations())
        await asyncio.sleep(0)

    run_in_virtual_time(leave_a_task())

    assert inspect.getcoroutinestate(clean_up) == inspect.CORO_CLOSED


def test_closing_a_loop_closes_the_coroutine_that_an_unstarted_task_would_await():
    work = asyncio.sleep(1)

    async def wrapper():
        await work

    async def die_while_busy():
        loop = asyncio.get_running_loop()
        loop.create_task(wrapper())  # noqa: RUF006 -- this loop keeps its tasks
        loop.spend(1_000)

    run_in_virtual_time(die_while_busy())

    assert inspect.getcoroutinestate(work) == inspect.CORO_CLOSED
