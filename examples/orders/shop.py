"""A shop whose only memory is its log: each order is what its events say.

Copy this file as a beginning. `decide` holds the rules, `apply` what an event changes; both are
plain functions. A command becomes an event in the log or is refused, and a shop that starts reads
its state from there, as it is now or as it was at a time.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import NamedTuple, Self

from ottla.client import Consumer, ConsumerRecord, Producer

TOPIC = "orders"


class Event(NamedTuple):
    """Something that happened to an order; never changed, never removed."""

    order: str
    kind: str  # placed, paid, shipped, cancelled
    product: str = ""
    cents: int = 0


class RefusedError(Exception):
    """The rules do not allow it."""


@dataclass(frozen=True)
class Order:
    """One order, as its events left it."""

    status: str
    product: str
    cents: int


Orders = dict[str, Order]

NEXT = {"placed": {"paid", "cancelled"}, "paid": {"shipped"}}
"""What may happen to an order next, by its status."""


def decide(orders: Orders, event: Event) -> None:
    """Raise :exc:`RefusedError` if this cannot happen now."""
    order = orders.get(event.order)
    if order is None and event.kind != "placed":
        raise RefusedError(f"there is no order {event.order}")
    if order is not None and event.kind not in NEXT.get(order.status, ()):
        raise RefusedError(f"order {event.order} is {order.status}: it cannot be {event.kind}")


def apply(orders: Orders, event: Event) -> None:
    """Change the state by one event."""
    if event.kind == "placed":
        orders[event.order] = Order("placed", event.product, event.cents)
    else:
        orders[event.order] = replace(orders[event.order], status=event.kind)


def event_of(record: ConsumerRecord) -> Event:
    """Read an event from the log."""
    return Event(record.key.decode(), **json.loads(record.value))


async def read_orders(bootstrap: str, *, until_ms: int | None = None) -> Orders:
    """Build the state from the log: as it is now, or as it was at a time."""
    # A commit is answered a moment before its records can be read as committed. So the ends are
    # those of all that was written, and reading waits for their transactions.
    async with Consumer(TOPIC, bootstrap_servers=bootstrap) as consumer:
        partitions = consumer.assignment()
        ends = await consumer.end_offsets(partitions)
        if until_ms is not None:
            later = await consumer.offsets_for_times(dict.fromkeys(partitions, until_ms))
            ends |= {partition: found.offset for partition, found in later.items() if found}
    orders: Orders = {}
    async with Consumer(
        TOPIC,
        bootstrap_servers=bootstrap,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    ) as consumer:
        while any(consumer.positions().get(each, 0) < end for each, end in ends.items()):
            for partition, records in (await consumer.getmany(timeout_ms=100)).items():
                for record in records:
                    if record.offset < ends[partition]:
                        apply(orders, event_of(record))
    return orders


@dataclass
class Shop:
    """Takes commands. A second one that starts fences the first, so that only one decides."""

    bootstrap: str
    orders: Orders = field(default_factory=dict)

    async def __aenter__(self) -> Self:
        self.producer = Producer(self.bootstrap, transactional_id="shop")
        await self.producer.start()  # from here on no other shop can write
        self.orders = await read_orders(self.bootstrap)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.producer.stop()

    async def do(self, events: Iterable[Event]) -> None:
        """Let all of it happen, or, if one is refused, nothing."""
        orders = dict(self.orders)
        async with self.producer.transaction():
            for event in events:
                decide(orders, event)
                apply(orders, event)
                order, *rest = event
                value = json.dumps(dict(zip(Event._fields[1:], rest, strict=True)))
                await self.producer.send(TOPIC, value.encode(), key=order.encode())
        self.orders = orders
