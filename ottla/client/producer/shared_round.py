"""Keeps a producer's streams in step, so that tasks that wait for their records share requests.

When a broker responds, its tasks send their next records, to any broker. If each stream began its
next round at once, it would carry only the records of those tasks. So after such a response, all
streams first wait for the requests that are in flight to other brokers.

That wait is no longer than the response took, and a request is awaited only once. Streams to much
faster brokers do not wait, so a slow broker delays the records for others only a little.
"""

import asyncio
import math
from collections.abc import Collection, Sequence
from typing import Final, Protocol

ROUND_TRIPS_MAX: Final = 4
"""A stream does not take part in a wait that may last longer than this many of its round trips."""


class Request(Protocol):
    """A request in flight."""

    was_awaited: bool


class Stream(Protocol):
    """The stream to one broker."""

    @property
    def unanswered(self) -> Sequence[Request]:
        """Its requests in flight, the oldest first."""

    def wake_writer(self) -> None:
        """Write the next request, if that is allowed now."""


class SharedRound:
    """One for a producer."""

    def __init__(self, streams: Collection[Stream]) -> None:
        """``streams`` is a live view of the open streams."""
        self._streams = streams
        self._timer: asyncio.TimerHandle | None = None
        self._awaited: list[Request] = []
        self.holds_above_ms = math.inf
        """A stream whose last round trip took longer sends only urgent batches now."""

    def responded(self, request: Request, *, wait_max_ms: float) -> None:
        """Note a response; ``wait_max_ms`` is 0 if no task waited for it."""
        if self._awaited:
            self._awaited = [each for each in self._awaited if each is not request]
            if not self._awaited:
                self._end()
        elif wait_max_ms > 0:
            for stream in self._streams:
                if stream.unanswered and not (oldest := stream.unanswered[0]).was_awaited:
                    oldest.was_awaited = True
                    self._awaited.append(oldest)
            if self._awaited:
                self.holds_above_ms = wait_max_ms / ROUND_TRIPS_MAX
                self._timer = asyncio.get_running_loop().call_later(wait_max_ms / 1000, self._end)

    def _end(self) -> None:
        assert self._timer is not None
        self._timer.cancel()
        self._awaited, self.holds_above_ms = [], math.inf
        for stream in self._streams:
            stream.wake_writer()
