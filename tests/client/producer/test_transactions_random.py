"""Transactions through failures drawn at random: each ends as its producer was answered."""

import random
from collections.abc import Iterator

import pytest

from ottla.client.producer.producer import Producer
from ottla.model.errors import (
    ConcurrentTransactionsError,
    CoordinatorLoadInProgressError,
    MessageTooLargeError,
    NotLeaderOrFollowerError,
    OttlaError,
    RequestTimedOutError,
    TransactionAbortableError,
)
from tests.client.fake_broker import AnyFault, FakeCluster, Fault, LateError, Refusal
from tests.support.seeds import seeds

TRANSACTIONS = 40


def faults(chance: random.Random) -> Iterator[AnyFault]:
    """Yield what happens to each batch; one in four meets something."""
    while True:
        yield chance.choice(
            [
                Fault.LOSE_ACK,
                Fault.LOSE_REQUEST,
                Refusal(NotLeaderOrFollowerError.code),
                LateError(RequestTimedOutError.code),
                Refusal(ConcurrentTransactionsError.code),
                Refusal(MessageTooLargeError.code),
                *[None] * 18,
            ]
        )


def refusals(chance: random.Random) -> Iterator[OttlaError | None]:
    while True:
        yield chance.choice([CoordinatorLoadInProgressError("a moment"), None, None, None])


async def transact(producer: Producer, name: bytes, chance: random.Random) -> list[bytes]:
    """Send up to eight records in a transaction; return those that count."""
    values = [b"%s/%d" % (name, number) for number in range(chance.randrange(8))]
    await producer.begin_transaction()
    try:
        for value in values:
            await producer.send("web", value, partition=chance.randrange(3))
            if chance.random() < 0.3:
                await producer.flush()
        if chance.random() < 0.8:
            await producer.commit_transaction()
            return values
    except TransactionAbortableError:
        pass
    await producer.abort_transaction()
    return []


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(6, quick=2))
async def test_each_transaction_ends_as_its_producer_was_answered(
    trio: FakeCluster, seed: int
) -> None:
    chance = random.Random(seed)
    trio.plan, trio.transactions.plan = faults(chance), refusals(chance)
    committed: list[bytes] = []
    async with Producer(
        trio.bootstrap, transactional_id="bank", retry_backoff_ms=1, linger_ms=0, batch_size=150
    ) as producer:
        for number in range(TRANSACTIONS):
            if chance.random() < 0.1:
                trio.transactions.coordinator = chance.randrange(1, 4)
            committed += await transact(producer, b"%d" % number, chance)

    partitions = trio.topics["web"]
    seen = [value for partition in partitions for value in partition.committed_values()]
    assert committed
    assert sorted(seen) == sorted(committed)
    assert all(not partition.open_transactions for partition in partitions)
