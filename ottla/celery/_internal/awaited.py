"""The results that a process expects. It gets them even if they expire before it asks.

An expired record stays readable for a short time. A caller that waits longer than that for one
result fetches the others meanwhile, as Redis pushes them to their sender.
"""

import math
import time
from collections import OrderedDict
from functools import cache
from typing import Final

from ottla.client.keys.values import KeyRecord
from ottla.client.result_records import Progress, progress_of
from ottla.client.results import ResultStore
from ottla.model.limits import MIB

_KEYS_MAX: Final = 10_000
"""The oldest are forgotten. Celery keeps about as many of Redis's messages."""

_KEPT_BYTES_MAX: Final = 64 * MIB

_KEYS_AT_ONCE: Final = 100

_INTERVAL_MIN_S: Final = 10
"""With the longest single wait, this is less than the time for which expired records stay."""


class Awaited:
    """See above. It is thread-safe, and has no lock, because finalizers call it."""

    def __init__(self, store: ResultStore) -> None:
        self._store = store
        self._expected: OrderedDict[bytes, tuple[float, bool]] = OrderedDict()
        """Since when, and whether this process sent the task then."""
        self._kept: dict[bytes, KeyRecord] = {}
        self._collected_s = time.monotonic()

    @staticmethod
    @cache
    def of(store: ResultStore) -> Awaited:
        """Return the process's object for a store."""
        return Awaited(store)

    def add(self, key: bytes, *, is_sent: bool = False) -> None:
        """Expect a result. If its task is sent now, an expired one is that of an earlier task."""
        if is_sent:
            self.remove(key)
        self._expected.setdefault(key, (time.monotonic(), is_sent))
        if len(self._expected) > _KEYS_MAX:
            self._kept.pop(self._expected.popitem(last=False)[0], None)

    def remove(self, key: bytes) -> None:
        """Expect a result no longer."""
        self._expected.pop(key, None)
        self._kept.pop(key, None)

    def since_s(self, key: bytes, waiting_since_s: float = math.inf) -> float:
        """Return since when a caller expects a result, on the monotonic clock."""
        since_s, is_sent = self._expected.get(key, (math.inf, False))
        return since_s if is_sent else min(since_s, waiting_since_s)

    def take(self, key: bytes) -> KeyRecord | None:
        """Return a result that was fetched earlier, if it has expired by now."""
        record = self._kept.pop(key, None)
        return None if record is None or self._store.is_live(record) else record

    def collect(self, lifetime_s: float) -> None:
        """Fetch the finished results, often enough that none with this lifetime is missed."""
        if time.monotonic() < self._collected_s + max(_INTERVAL_MIN_S, lifetime_s / 2):
            return
        self._collected_s = time.monotonic()
        wanted = [key for key in list(self._expected) if key not in self._kept]
        size_bytes = sum(len(each.value) for each in list(self._kept.values()))
        for start in range(0, len(wanted), _KEYS_AT_ONCE):
            found = self._store.get_many(wanted[start : start + _KEYS_AT_ONCE], ago_s=math.inf)
            for key, record in found.items():
                is_expected = self._store.is_live(record, time.monotonic() - self.since_s(key))
                if is_expected and progress_of(record) is not Progress.UNFINISHED:
                    if (size_bytes := size_bytes + len(record.value)) > _KEPT_BYTES_MAX:
                        return
                    self._kept[key] = record
