"""Coordinators hold transactions while a backup reads the ends of the logs, for a bounded time."""

import asyncio

import pytest

from ottla.client.admin.session import session_of
from ottla.model.errors import InvalidRequestError
from ottla.tools.backup.cut import LONG_HOLD_MS
from ottla.v1.backups_pb2 import SettleTransactionsRequest

pytestmark = pytest.mark.slow


async def hold(cluster, hold_ms):
    request = SettleTransactionsRequest(hold_ms=hold_ms)
    await session_of(cluster.admin).call_one(0, lambda b: b.backups.SettleTransactions, request)


async def open_transaction(cluster):
    producer = await cluster.producer(transactional_id="shop")
    await producer.begin_transaction()
    await producer.send_and_wait("web", b"a", partition=0)
    return producer


async def test_commit_waits_until_the_hold_is_released(source):
    producer = await open_transaction(source)
    await hold(source, LONG_HOLD_MS)
    commit = asyncio.create_task(producer.commit_transaction())

    for _ in range(20):
        await hold(source, LONG_HOLD_MS)
    assert not commit.done()

    await hold(source, 0)
    await commit


async def test_hold_of_a_killed_backup_expires(source):
    producer = await open_transaction(source)
    await hold(source, 100)

    await producer.commit_transaction()
    await hold(source, 0)

    assert await source.values("web") == [b"a"]


@pytest.mark.parametrize("hold_ms", [-1, LONG_HOLD_MS + 1])
async def test_hold_is_bounded(source, hold_ms):
    with pytest.raises(InvalidRequestError, match="specify 0 to 5000"):
        await hold(source, hold_ms)
