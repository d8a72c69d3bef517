"""Virtual time and its event queue: the same seed always gives the same history.

Theory of operation
-------------------
A world is a heap of events. Each step takes the earliest event, sets the clock to its time, and
runs it, which may add more events. The seed determines the order of events in the same millisecond,
so that no code can rely on it. All randomness comes from :attr:`World.random`; nothing here reads a
clock, hashes a string or starts a thread.

Events are recorded twice: the last few hundred in readable form, and all of them in a checksum,
:attr:`World.digest`. Two runs with equal digests had the same history.

A broken invariant raises :exc:`Violation` where it is detected, which ends the simulation.
"""

from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass
from heapq import heappop, heappush
from itertools import count
from random import Random
from typing import Final
from zlib import crc32

EVENTS_KEPT: Final = 400
"""What is shown of a history that ended badly is its end."""

LOOK_INTERVAL_MS: Final = 200

Action = Callable[[], None]


class Violation(SystemExit):
    """A promise was broken; ``invariant`` is the name that its module explains.

    Nothing else gets out of a task of asyncio at once.
    """

    def __init__(self, invariant: str, what: str) -> None:
        super().__init__(f"{invariant}: {what}")
        self.invariant = invariant
        self.what = what

    def __reduce__(self) -> tuple[type[Violation], tuple[str, str]]:
        """Let it pass between processes."""
        return Violation, (self.invariant, self.what)


@dataclass(frozen=True, slots=True)
class Noted:
    """Something that happened, for people."""

    at_ms: int
    who: str
    what: str

    def __str__(self) -> str:
        return f"{self.at_ms / 1000:9.3f} s  {self.who:<10} {self.what}"


class World:
    """One history."""

    def __init__(self, seed: int) -> None:
        """Begin at time 0."""
        self.seed: Final = seed
        self.random: Final = Random(seed)  # noqa: S311 -- a seed must give the same again
        self.now_ms = 0
        self.events = 0
        """How many have happened."""
        self.counts: Counter[str] = Counter()
        """What happened, by kind; for the summary."""
        self.digest = 0
        self.history: deque[Noted] = deque(maxlen=EVENTS_KEPT)
        self._heap: list[tuple[int, int, int, str, Action]] = []
        self._scheduled = 0
        self._numbers = count(1)

    def after(self, delay_ms: int, label: str, action: Action) -> None:
        """Let ``action`` happen ``delay_ms`` from now; ``label`` says what kind of event it is."""
        assert delay_ms >= 0, delay_ms
        self._scheduled += 1
        tie = self.random.getrandbits(24)
        heappush(self._heap, (self.now_ms + delay_ms, tie, self._scheduled, label, action))

    def take_number(self) -> int:
        """Return one that nothing else in this world has."""
        return next(self._numbers)

    def note(self, who: str, what: str, details: str = "") -> None:
        """Put down something worth reading after a failure; also part of the digest.

        But for ``details``, which may contain addresses in memory.
        """
        self.history.append(Noted(self.now_ms, who, f"{what} {details}" if details else what))
        self.digest = crc32(what.encode(), self.digest)

    def run_until(self, end_ms: int) -> None:
        """Let everything up to ``end_ms`` happen."""
        heap = self._heap
        while heap and heap[0][0] <= end_ms:
            at_ms, tie, _, label, action = heappop(heap)
            self.now_ms = at_ms
            self.events += 1
            self.digest = crc32(label.encode(), self.digest ^ tie)
            action()
        self.now_ms = end_ms

    def run_until_nothing(
        self, missing: Callable[[], str | None], duration_ms: int, invariant: str
    ) -> None:
        """Let time pass until nothing is ``missing``; after ``duration_ms`` it is a violation."""
        end_ms = self.now_ms + duration_ms
        why = missing()
        while why is not None and self.now_ms < end_ms:
            self.run_until(self.now_ms + LOOK_INTERVAL_MS)
            why = missing()
        if why is not None:
            raise Violation(invariant, f"{why}, {duration_ms} ms later")

    def run_next(self) -> bool:
        """Let the next event happen, whenever it is; false if there is none."""
        if self._heap:
            self.run_until(self._heap[0][0])
            return True
        return False

    def chance(self, probability: float) -> bool:
        """Draw whether something happens."""
        return self.random.random() < probability

    def between(self, low: int, high: int) -> int:
        """Draw a number, both ends included."""
        return low + int(self.random.random() * (high - low + 1))
