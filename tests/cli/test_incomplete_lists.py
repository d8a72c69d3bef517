"""While groups have no coordinator, a list waits, fails or says so, and nothing acts on it."""

import asyncio

import pytest

from ottla.cli.main import run
from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_readers import other_readers
from ottla.model.errors import CoordinatorNotAvailableError
from ottla.model.ids import TopicPartition
from tests.client.conftest import trio  # noqa: F401  # fixture


@pytest.fixture
async def cluster(trio):  # noqa: F811
    async with Admin(trio.bootstrap) as admin:
        await admin.alter_group_offsets("billing", {TopicPartition("web", 0): 0})
    trio.groups.leaderless_shards = 1
    return trio


@pytest.fixture
async def impatient(cluster):
    async with Admin(cluster.bootstrap, request_timeout_ms=1_000) as admin:
        yield admin


@pytest.mark.extended
async def test_list_waits_until_a_moving_coordinator_has_arrived(cluster):
    cluster.groups.leaderless_shards, cluster.groups.coordinator = 0, -1
    asyncio.get_running_loop().call_later(0.1, setattr, cluster.groups, "coordinator", 1)

    async with Admin(cluster.bootstrap) as admin:
        assert [each.group_id for each in await admin.list_groups()] == ["billing"]


@pytest.mark.extended
async def test_list_fails_if_a_partition_stays_without_a_coordinator(impatient):
    with pytest.raises(CoordinatorNotAvailableError, match="partition 1 of __consumer_offsets"):
        await impatient.list_groups()


@pytest.mark.extended
async def test_caller_can_take_the_rest_of_a_list_with_the_error(impatient):
    gaps = []

    listed = await impatient.list_groups(on_incomplete=gaps.append)

    assert (len(listed), len(gaps)) == (1, 1)


@pytest.mark.extended
async def test_readers_of_a_queue_are_not_taken_from_an_incomplete_list(impatient):
    with pytest.raises(CoordinatorNotAvailableError):
        await other_readers(impatient, "jobs", ["web"])


async def test_command_prints_the_rest_of_a_list_and_fails(cluster, capfd):
    status = await asyncio.to_thread(run, ["group", "list", "--bootstrap", cluster.bootstrap])

    printed = capfd.readouterr()
    assert (status, "billing" in printed.out, "incomplete" in printed.err) == (1, True, True)
