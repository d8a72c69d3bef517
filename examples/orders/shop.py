"""A shop whose only database is its log. Any number of processes can run it at once.

Each product is a key, and its stock is the sum of its events. A command reads those events,
decides, and appends a new one on the condition that the product has not changed in between.
"""

import logging
import time
from collections import defaultdict
from dataclasses import dataclass, field

from ottla.client import ABSENT, ConflictError, OutcomeUnknownError, RetriableError
from ottla.client.blocking import Keys

TIMEOUT_S = 60

log = logging.getLogger("shop")


@dataclass(frozen=True)
class Event:
    """A change of a product's stock."""

    id: str  # chosen by the caller, so that a repeated command has no second effect
    kind: str  # "stocked" or "ordered"
    quantity: int


@dataclass
class Product:
    """The state of a product after the event at `offset`."""

    offset: int = ABSENT
    stock: int = 0
    event_ids: set[str] = field(default_factory=set)


class SoldOutError(Exception):
    """The stock is smaller than the order."""


class Shop:
    """Executes commands, for one thread. `keys` must have `value_type=Event`."""

    def __init__(self, keys: Keys) -> None:
        self.keys = keys
        self.products: dict[str, Product] = defaultdict(Product)

    def product(self, name: str) -> Product:
        """Return the current state, reading only the events since the last call."""
        product = self.products[name]
        for record in self.keys.history(name, after=product.offset):
            event = record.value
            product.stock += event.quantity if event.kind == "stocked" else -event.quantity
            product.event_ids.add(event.id)
            product.offset = record.offset
        return product

    def record(self, name: str, event: Event) -> None:
        """Store an event exactly once, or raise `SoldOutError`. After a crash, call it again."""
        deadline_s = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline_s:
            try:
                product = self.product(name)
                if event.id in product.event_ids:
                    return
                if event.kind == "ordered" and event.quantity > product.stock:
                    raise SoldOutError(f"only {product.stock} of {name} are left")
                self.keys.append(name, [event], if_offset=product.offset)
            except OutcomeUnknownError:
                # If the event was stored, the next read finds its id. If it is still in flight, it
                # has the same condition as its retry, so only one of them can succeed.
                log.warning("the outcome of %s is unknown; reading again", event.id)
            except ConflictError, RetriableError:
                continue  # nothing was stored: another process was first, or no broker responded
            else:
                return
        raise TimeoutError(f"{event.id} may or may not be stored; retry it with the same id")
