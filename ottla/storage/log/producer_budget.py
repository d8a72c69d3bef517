"""Bounds the producer states of all logs of a broker together.

A *state* is what one partition remembers of one producer. While there are too many, those that have
been idle longest are evicted, whatever their partition. An evicted producer continues like an
expired one; only a retry of an earlier batch is no longer recognised. Two kinds of state stay:

* that of a producer with an open transaction in the partition;
* those of each partition's latest few producers. So a flood of producers in one topic leaves the
  retries in other topics safe, and so do misleading timestamps after a restart.

Each replica decides for itself, as it does for expiration.
"""

from collections.abc import Callable, Iterator, Sequence
from heapq import heappop, heappush
from typing import Final, NamedTuple

from ottla.storage.log.producer_state import IdleProducer, ProducerStates
from ottla.storage.log.state import LogState

PRODUCER_STATE_BYTES: Final = 400
"""The memory of one state with five batches."""

LATEST_PRODUCERS_KEPT: Final = 32
"""The number of latest producers that each partition keeps; fewer if they would take more than half
of the budget.
"""

_HEADROOM_SHARE: Final = 16
"""An eviction frees this part of the budget, so that it need not visit every log every time."""

_CANDIDATES_MAX: Final = 256
"""Producers of one log that are looked up in one step."""


class LogProducers(NamedTuple):
    """The producers of one log."""

    states: ProducerStates
    is_usable: Callable[[], bool] = lambda: True
    """False while another thread may change them."""


class ProducerBudget:
    """The bound of one broker."""

    def __init__(self, size_bytes: int) -> None:
        self.states_max: Final = size_bytes // PRODUCER_STATE_BYTES

    def evict(self, logs: Sequence[LogProducers], wall_ms: Callable[[], int]) -> Iterator[None]:
        """Evict producers if there are too many. The logs may change wherever this yields."""
        count = sum(len(log.states) for log in logs)
        if count <= self.states_max:
            return
        excess = count - self.states_max + self.states_max // _HEADROOM_SHARE
        kept = min(LATEST_PRODUCERS_KEPT, self.states_max // 2 // len(logs))
        queues = [_candidates(log, kept, wall_ms) for log in logs]
        heads: list[tuple[IdleProducer, int]] = []

        def advance(index: int) -> None:
            if (candidate := next(queues[index], None)) is not None:
                heappush(heads, (candidate, index))

        for index in range(len(logs)):
            advance(index)
            yield
        while heads and excess > 0:
            candidate, index = heappop(heads)
            if logs[index].is_usable():
                logs[index].states.evict(candidate)
                excess -= 1
                advance(index)
            yield


class OpenedLogs:
    """Keeps logs within the budget while they are opened one by one, and not yet in use."""

    def __init__(self, budget: ProducerBudget, *, wall_ms: int) -> None:
        self._budget = budget
        self._wall_ms = wall_ms
        self._logs: list[LogProducers] = []
        self._count = 0

    def add(self, log: LogState | None) -> None:
        """Count the producers of a log, if it has opened; evict from all if there are too many."""
        if log is None:
            return
        self._logs.append(LogProducers(log.producer_states))
        self._count += len(log.producer_states)
        if self._count > self._budget.states_max:
            for _ in self._budget.evict(self._logs, lambda: self._wall_ms):
                pass
            self._count = sum(len(each.states) for each in self._logs)


def _candidates(log: LogProducers, kept: int, wall_ms: Callable[[], int]) -> Iterator[IdleProducer]:
    """Yield a log's producers, the longest idle first. Each must be evicted before the next."""
    count, after_ms = 1, 0
    while log.is_usable():
        found = log.states.longest_idle(count, kept=kept, after_ms=after_ms, now_ms=wall_ms())
        if not found:
            return
        yield from found
        count, after_ms = min(2 * count, _CANDIDATES_MAX), found[-1].active_ms
