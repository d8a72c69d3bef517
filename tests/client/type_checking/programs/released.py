"""Written for 0.6.0, where it passes both type checkers in strict mode."""

import json
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from typing import Any, Generic, TypedDict, TypeVar, Unpack

from ottla import client
from ottla.client import ConsumerRecord, Job, KeyPage, KeyRecord, TopicPartition, blocking
from ottla.client.settings import ConnectionOptions, ConsumerOptions, WorkerOptions
from ottla.client.worker.handler import JobFunction
from ottla.common.record.batch import TimestampType

T = TypeVar("T")


@dataclass
class Order:
    total: int


class Refund(TypedDict):
    amount: int


def settings_from_variables(acks: str, replicas: int, compression: str | None) -> None:
    client.Producer(acks=acks, compression_type=compression)
    blocking.Producer(acks=replicas, compression_type=compression)


def total(record: ConsumerRecord) -> int:
    return int(record.value.total)


def bare_blocking_consumer() -> blocking.Consumer:
    consumer: blocking.Consumer = blocking.Consumer("orders", value_type=Order)
    consumer = blocking.Consumer("refunds", value_type=Refund)
    _ = consumer.getone().value.anything
    return consumer


def bare_records() -> Iterator[ConsumerRecord]:
    with closing(blocking.Consumer("orders", key_type=str, value_type=Order)) as consumer:
        polled: dict[TopicPartition, list[ConsumerRecord]] = consumer.getmany()
        for records in polled.values():
            _ = sum(map(total, records))
        with consumer.process_span(consumer.getone()):
            yield from consumer


async def bare_batches(consumer: client.Consumer) -> AsyncIterator[list[ConsumerRecord]]:
    async for batch in consumer.batches():
        yield batch


async def bare_keys(keys: client.Keys, other: blocking.Keys) -> KeyRecord | None:
    page: KeyPage = await keys.list_keys()
    _ = [key.decode() for key in page.keys + list(other.iter_keys())]
    return other.get("a") or await client.Keys("orders", value_type=Order).get("a")


def values_without_a_type() -> None:
    _ = blocking.Consumer("t").getone().value.decode()
    _ = blocking.Consumer("t", value_type=None).getone().value.decode()
    _ = blocking.Consumer("t", value_deserializer=json.loads).getone().value["a"]
    _ = blocking.Consumer("t", value_type=object).getone().value["a"]
    _ = blocking.Consumer("t", value_type=Any).getone().value["a"]
    _ = blocking.Consumer("t", value_type=dict).getone().value["a"].upper()
    _ = blocking.Consumer("t", key_type=tuple, value_type=list).getone().value[0].upper()
    _ = blocking.Keys("t", value_type=dict).history("a")[0].value.get("a")


def types_from_variables(kind: object, cls: type, maybe: type[Order] | None, any_: Any) -> None:
    _ = blocking.Consumer("t", value_type=kind).getone().value.total
    _ = blocking.Consumer("t", value_type=cls).getone().value.total
    _ = blocking.Consumer("t", value_type=maybe).getone().value.total
    _ = blocking.Consumer("t", value_type=any_).getone().value.total
    _ = blocking.Keys("t", key_type=kind, value_type=cls).history("a")[0].value.total
    blocking.Worker("q", ship, value_type=kind)
    blocking.Worker("q", ship, value_type=cls)
    blocking.Worker("q", ship, value_type=maybe)
    blocking.Worker("q", ship, value_type=any_)


def first(kind: type[T]) -> T:
    value: T = blocking.Consumer("t", value_type=kind).getone().value
    return value


def from_dictionary(options: dict[str, Any]) -> client.Consumer:
    blocking.Worker("q", ship, **options)
    _ = blocking.Keys("t", **options).history("a")[0].value.total
    _ = blocking.Consumer("t", value_type=Order, **options).getone().value.total
    return client.Consumer("t", **options)


def from_options(connection: ConnectionOptions, worker: WorkerOptions) -> blocking.Keys:
    blocking.Worker("q", ship, **worker)
    client.Consumer("t", value_type=Order, **connection)
    return blocking.Keys("t", **connection)


class Orders(blocking.Consumer):
    def __init__(self, **options: Unpack[ConsumerOptions]) -> None:
        super().__init__("orders", **options)

    def getone(self) -> ConsumerRecord:
        return super().getone()._replace(value=None)


class Stock(client.Keys):
    def __init__(self) -> None:
        super().__init__("stock", key_type=str, value_type=Order)


class Typed(client.Consumer, Generic[T]):
    async def value(self) -> T:
        value: T = (await self.getone()).value
        return value


def factories(stack: ExitStack) -> Iterable[Callable[..., blocking.Consumer]]:
    billing = partial(blocking.Consumer, group_id="billing")
    _ = stack.enter_context(billing("orders")).getone().value.decode()
    return [blocking.Consumer, Orders, billing]


def fake_records() -> list[ConsumerRecord]:
    record = ConsumerRecord("t", 0, 0, 0, TimestampType.CREATE_TIME, None, Order(1), ())
    return [record, record._replace(offset=1)]


def ship(order: Order) -> None: ...


def worker_from_variables(function: JobFunction, kind: type[T], typed: Callable[[T], None]) -> None:
    blocking.Worker("q", function, value_type=Order)
    blocking.Worker("q", typed, value_type=kind)
    partial(blocking.Worker, "q", slots=2)(ship).run()


def workers() -> list[blocking.Worker]:
    def refund(value: Refund, job: Job) -> None:
        _ = job.record.value.decode()

    def log(value: object, *, level: int = 0) -> None: ...

    return [
        blocking.Worker("q", ship),
        blocking.Worker("q", ship, value_deserializer=json.loads),
        blocking.Worker("q", lambda value: value.decode()),
        blocking.Worker("q", lambda value: value["a"], value_type=dict),
        blocking.Worker("q", refund, value_type=dict),
        blocking.Worker("q", refund, value_type=object),
        blocking.Worker("q", partial(log, level=1), value_type=Order),
        blocking.Worker("q", print, value_type=str),
    ]
