"""Type checkers must reject exactly the lines that end in ``# wrong``. It is never run."""

from dataclasses import dataclass

from ottla import client
from ottla.client import Job, blocking


@dataclass
class Order:
    total: int


def send_email(address: str) -> None: ...
async def send_or_retry(address: str, job: Job) -> None: ...


def mistakes() -> None:
    orders = blocking.Consumer("orders", key_type=str, value_type=Order)
    _ = orders.getone().value.totl  # wrong
    _ = orders.getone().key + 1  # wrong
    _ = blocking.Consumer(value_type=Order | None).getone().value.total  # wrong
    _ = blocking.Keys("orders", value_type=Order).history("a")[0].value.totl  # wrong
    blocking.Keys("orders", value_type=Order).history("a", limit="1")  # wrong
    blocking.Worker("orders", send_email, value_type=Order)  # wrong
    client.Worker("orders", send_or_retry, value_type=Order)  # wrong
    blocking.Worker("orders", lambda order: order.totl, value_type=Order)  # wrong
    client.Worker("orders", lambda order, _: order.totl, value_type=Order)  # wrong
    blocking.Consumer(value_type=Order, auto_offset_reset="first")  # wrong
    client.Consumer(value_type=Order, group="billing")  # wrong
    client.Producer(value_schema="xml")  # wrong
