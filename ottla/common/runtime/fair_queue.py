"""A queue in which the client that has used the least time goes first. No I/O.

This is start-time fair queueing. Each client has a *position*, which its items advance by the time
that they take. A client never joins before the position that was served last, so idle time earns
no credit. One client's items keep their order.
"""

import heapq
import itertools
from collections import deque
from collections.abc import Hashable
from typing import Final

POSITIONS_MAX: Final = 10_000
"""Idle clients that are remembered. If pruning would keep over half as many, all are forgotten."""

_PRUNING_MIN: Final = 100

JOINING_S: Final = 0.0001
"""A client joins this far after the position that was served last. Otherwise one that keeps
changing its name would hold the queue there, and starve the others."""


class FairQueue[C: Hashable, T]:
    """Call :meth:`take` and :meth:`charge` alternately."""

    def __init__(self) -> None:
        self.size = 0
        """The number of waiting items."""
        self._items: dict[C, deque[T]] = {}
        self._order: list[tuple[float, int, C]] = []
        """A heap of the clients in ``_items``, except the one that is being served."""
        self._arrivals = itertools.count()
        self._positions_s: dict[C, float] = {}
        self._prune_at = _PRUNING_MIN
        self._position_s = 0.0
        self._served: C | None = None

    def add(self, client: C, item: T) -> None:
        """Queue ``item`` after the client's earlier ones."""
        self.size += 1
        if client not in self._items:
            self._items[client] = deque()
            earliest_s = self._position_s + JOINING_S
            self._line_up(client, max(earliest_s, self._positions_s.pop(client, 0.0)))
        self._items[client].append(item)

    def take(self) -> T:
        """Remove and return the next item."""
        assert self._served is None, "the previous item was not charged"
        self._position_s, _, client = heapq.heappop(self._order)
        self._served = client
        self.size -= 1
        return self._items[client].popleft()

    def charge(self, used_s: float) -> None:
        """Record the time that the last item took."""
        assert self._served is not None, "no item was taken"
        client, self._served = self._served, None
        if self._items[client]:
            self._line_up(client, self._position_s + used_s)
            return
        del self._items[client]
        if len(self._positions_s) >= self._prune_at:
            self._prune()
        self._positions_s[client] = self._position_s + used_s

    def _prune(self) -> None:
        """Forget the positions that the queue has passed, which no longer delay their clients."""
        ahead = {c: at_s for c, at_s in self._positions_s.items() if at_s > self._position_s}
        self._positions_s = ahead if 2 * len(ahead) <= POSITIONS_MAX else {}
        self._prune_at = max(_PRUNING_MIN, 2 * len(self._positions_s))

    def _line_up(self, client: C, position_s: float) -> None:
        heapq.heappush(self._order, (position_s, next(self._arrivals), client))
