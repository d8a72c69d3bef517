"""What type checkers infer from ``key_type`` and ``value_type``. Its functions never run."""

from dataclasses import dataclass
from typing import Any, Literal, TypedDict, assert_type
from uuid import UUID

import msgspec

from ottla import client
from ottla.client import ConsumerRecord, Job, KeyPage, KeyRecord, TopicPartition, blocking


@dataclass
class Order:
    total: int


class Payment(msgspec.Struct):
    amount: int


class Refund(TypedDict):
    amount: int


OrderRecord = ConsumerRecord[str, Order]
StoredOrder = KeyRecord[str, Order]


def blocking_consumer() -> None:
    with blocking.Consumer("orders", group_id="g", key_type=str, value_type=Order) as consumer:
        for record in consumer:
            assert_type(record.key, str)
            assert_type(record.value, Order)
        for batch in consumer.batches():
            assert_type(batch, list[OrderRecord])
        assert_type(next(consumer), OrderRecord)
        assert_type(consumer.getone(), OrderRecord)
        assert_type(consumer.getmany(), dict[TopicPartition, list[OrderRecord]])


async def asyncio_consumer() -> None:
    async with client.Consumer("orders", group_id="g", key_type=str, value_type=Order) as consumer:
        async for record in consumer:
            assert_type(record.key, str)
            assert_type(record.value, Order)
        async for batch in consumer.batches():
            assert_type(batch, list[OrderRecord])
        assert_type(await anext(consumer), OrderRecord)
        assert_type(await consumer.getone(), OrderRecord)
        assert_type(await consumer.getmany(), dict[TopicPartition, list[OrderRecord]])


def blocking_keys() -> None:
    with blocking.Keys("orders", "host:1", key_type=str, value_type=Order) as keys:
        assert_type(keys.get("a"), StoredOrder | None)
        assert_type(keys.get_many(["a"]), list[StoredOrder | None])
        assert_type(keys.history("a", limit=1)[0].value, Order)
        assert_type(keys.wait("a", timeout=1), StoredOrder | None)
        assert_type(keys.wait_any(["a"])["a"], StoredOrder | None)
        assert_type(keys.list_keys(), KeyPage[str])
        assert_type(next(keys.iter_keys()), str)


async def asyncio_keys() -> None:
    async with client.Keys("orders", "host:1", key_type=str, value_type=Order) as keys:
        assert_type(await keys.get("a"), StoredOrder | None)
        assert_type(await keys.get_many(["a"]), list[StoredOrder | None])
        assert_type((await keys.history("a", limit=1))[0].value, Order)
        assert_type(await keys.wait("a", timeout=1), StoredOrder | None)
        assert_type((await keys.wait_any(["a"]))["a"], StoredOrder | None)
        assert_type((await keys.list_keys()).keys, list[str])
        assert_type(await anext(keys.iter_keys()), str)


def each_setting_alone() -> None:
    assert_type(blocking.Consumer(), blocking.Consumer[Any, Any])
    assert_type(blocking.Consumer(key_type=UUID), blocking.Consumer[UUID, Any])
    assert_type(blocking.Consumer(value_type=Order), blocking.Consumer[Any, Order])
    assert_type(client.Consumer(), client.Consumer[Any, Any])
    assert_type(client.Consumer(key_type=UUID), client.Consumer[UUID, Any])
    assert_type(client.Consumer(value_type=Order), client.Consumer[Any, Order])
    assert_type(blocking.Keys("t"), blocking.Keys[Any, Any])
    assert_type(blocking.Keys("t", key_type=UUID), blocking.Keys[UUID, Any])
    assert_type(blocking.Keys("t", value_type=Order), blocking.Keys[Any, Order])
    assert_type(client.Keys("t"), client.Keys[Any, Any])
    assert_type(client.Keys("t", key_type=UUID), client.Keys[UUID, Any])
    assert_type(client.Keys("t", value_type=Order), client.Keys[Any, Order])


def kinds_of_types() -> None:
    assert_type(blocking.Consumer(value_type=Payment).getone().value, Payment)
    assert_type(blocking.Consumer(value_type=Refund).getone().value, Refund)
    assert_type(blocking.Consumer(value_type=bytes).getone().value, bytes)
    assert_type(blocking.Consumer(value_type=list[Order]).getone().value, list[Order])
    assert_type(blocking.Consumer(value_type=dict[str, int]).getone().value, dict[str, int])
    assert_type(blocking.Consumer(value_type=Order | None).getone().value, Order | None)
    assert_type(blocking.Consumer(value_type=Order | Payment).getone().value, Order | Payment)
    assert_type(blocking.Consumer(value_type=Literal["a", "b"]).getone().value, Literal["a", "b"])


def unspecified_types() -> None:
    assert_type(blocking.Consumer(key_type=str, value_type=dict), blocking.Consumer[str, Any])
    assert_type(blocking.Consumer(key_type=list, value_type=Order), blocking.Consumer[Any, Order])
    assert_type(blocking.Consumer(value_type=object).getone().value, Any)
    assert_type(blocking.Consumer(value_type=None).getone().value, Any)


def jobs() -> None:
    def ship(order: Order) -> None: ...
    async def ship_or_retry(order: Order, job: Job) -> None: ...

    blocking.Worker("orders", ship, value_type=Order, slots=2)
    client.Worker("orders", ship_or_retry, value_type=Order, slots=2)
    blocking.Worker("orders", lambda order: order.total, value_type=Order)
    client.Worker("orders", lambda order, job: order.total + job.attempt, value_type=Order)
