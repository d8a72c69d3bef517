"""The example's shop stores an order once, whatever became of an append with an unknown outcome."""

from types import SimpleNamespace

import pytest

from examples.orders.shop import Event, Shop, SoldOutError
from ottla.client import ConflictError, OutcomeUnknownError

DELIVERY, ORDER = Event("delivery", "stocked", 2), Event("order", "ordered", 1)


class OneKey:
    """Loses the first response. Other events arrive before the next read, or just after it."""

    def __init__(self, *, before_read=(), after_read=()):
        self.events = [DELIVERY]
        self._arrivals = [before_read, after_read]

    def history(self, key, *, after):
        records = [SimpleNamespace(offset=at, value=each) for at, each in enumerate(self.events)]
        return records[after + 1 :]

    def append(self, key, values, *, if_offset):
        self.events += self._arrivals.pop(0)
        if self._arrivals:
            raise OutcomeUnknownError("no response")
        if if_offset != len(self.events) - 1:
            raise ConflictError("changed", key=key, offset=len(self.events) - 1)
        self.events += values


@pytest.mark.parametrize("fate", [{}, {"before_read": [ORDER]}, {"after_read": [ORDER]}])
def test_order_is_stored_once_if_its_first_append_is_lost_stored_or_late(fate):
    keys = OneKey(**fate)

    Shop(keys).record("ticket", ORDER)

    assert keys.events == [DELIVERY, ORDER]


def test_order_is_rejected_if_a_rival_takes_the_stock_before_the_retry():
    keys = OneKey(after_read=[Event("rival", "ordered", 2)])

    with pytest.raises(SoldOutError):
        Shop(keys).record("ticket", ORDER)
