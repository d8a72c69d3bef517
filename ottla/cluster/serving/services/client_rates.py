"""Tracks clients' recent usage of a quota, and computes their throttle time.

The resource is usually bytes of records, but also broker time or connections. A quota is a rate, so
usage is measured in time: each byte takes ``1 / rate`` seconds. For all clients that share a quota,
one number is kept: the time at which all bytes so far are paid for::

          back              now                  ahead
    ├─────────────────────────┼─────────────────────────┤
    (samples - 1) windows            samples windows
                 ▲                          ▲
        may go on at once         waits until then

An idle client may save up that many windows and no more. A client that exceeds them waits. Debt
beyond all windows is forgiven, or one request that is large relative to its quota would block its
client for hours. The long-term rate is kept unless single requests exceed what all windows allow.

A write that has not happened yet *reserves* its time after all earlier ones, and happens when that
time is over. Reserved time is never forgiven, so concurrent requests do not multiply the rate.

Kafka measures a rate over the same windows (``quota.window.num``, ``quota.window.size.seconds``)
and waits until it falls to the quota. This has the same result without the samples.

This state machine does no I/O: time comes from its caller.
"""

import math
from typing import NamedTuple

from msgspec import Struct

from ottla.common.runtime.cache import Cache
from ottla.model.image import QuotaEntity
from ottla.model.limits import CLIENT_RATES_MAX


class QuotaWindows(Struct, frozen=True, kw_only=True):
    """Over how long a rate is kept."""

    samples: int
    size_ms: int

    @property
    def back_ms(self) -> int:
        """For how much idleness a client may make up."""
        return (self.samples - 1) * self.size_ms

    @property
    def ahead_ms(self) -> int:
        """For how long a client waits at most."""
        return self.samples * self.size_ms


class Quota(NamedTuple):
    """A rate, and who has it together."""

    per_second: float
    shared_by: QuotaEntity
    """Never a default."""


class _Account:
    __slots__ = ("per_second", "through_ms")

    def __init__(self, per_second: float, through_ms: float) -> None:
        self.per_second = per_second
        self.through_ms = through_ms


class ClientRates:
    """Of all clients, for one thing. Times are milliseconds of a clock that never goes back."""

    def __init__(self, windows: QuotaWindows, *, entities_max: int = CLIENT_RATES_MAX) -> None:
        """Keep the rates of at most so many; of more, those used last."""
        self._windows = windows
        self._accounts: Cache[int, _Account] = Cache(entities_max)
        """By the hash of an entity, whose names a client chooses."""

    def __len__(self) -> int:
        return len(self._accounts.values())

    def spend(self, quota: Quota, amount: float, now_ms: int) -> None:
        """Take note of what got through, or will at once."""
        account = self._account(quota, now_ms)
        paid_ms = account.through_ms + amount * 1000 / quota.per_second
        account.through_ms = max(account.through_ms, min(paid_ms, now_ms + self._windows.ahead_ms))

    def wait_ms(self, quota: Quota, now_ms: int) -> int:
        """Return for how long those who share the quota should get nothing through; mostly 0."""
        return min(self.debt_ms(quota, now_ms), self._windows.ahead_ms)

    def debt_ms(self, quota: Quota, now_ms: int) -> int:
        """Return the time until everything that was spent or reserved is paid for."""
        return max(0, math.ceil(self._account(quota, now_ms).through_ms - now_ms))

    def excess_ms(self, quota: Quota, now_ms: int) -> int:
        """Return the time until more may be reserved; mostly 0."""
        return max(0, self.debt_ms(quota, now_ms) - self._windows.ahead_ms)

    def reserve(self, quota: Quota, amount: float, now_ms: int) -> float:
        """Queue what may get through after :meth:`debt_ms`; return the time that it takes."""
        account = self._account(quota, now_ms)
        saved_ms = max(0, now_ms - account.through_ms)
        cost_ms = min(amount * 1000 / quota.per_second, saved_ms + self._windows.ahead_ms)
        account.through_ms += cost_ms
        return cost_ms

    def refund(self, quota: Quota, cost_ms: float, now_ms: int) -> None:
        """Return the time of a reservation that was not used."""
        self._account(quota, now_ms).through_ms -= cost_ms

    def portion(self, quota: Quota) -> int:
        """Return how much may get through at a time, to be waited off afterwards; at least 1."""
        windows_ms = max(self._windows.back_ms, self._windows.size_ms)
        return max(1, int(quota.per_second * windows_ms / 1000))

    def _account(self, quota: Quota, now_ms: int) -> _Account:
        account = self._accounts.get(key := hash(quota.shared_by))
        earliest_ms = now_ms - self._windows.back_ms
        if account is None:
            while self._accounts.evict_oldest_if(lambda each: each.through_ms <= earliest_ms):
                pass  # Such a client may start afresh.
            self._accounts.put(key, account := _Account(quota.per_second, earliest_ms))
        elif account.per_second != quota.per_second:
            # The bytes stay what they were, and take another time.
            ratio = account.per_second / quota.per_second
            ahead_ms = min((account.through_ms - now_ms) * ratio, self._windows.ahead_ms)
            account.through_ms = now_ms + ahead_ms
            account.per_second = quota.per_second
        account.through_ms = max(account.through_ms, earliest_ms)
        return account
