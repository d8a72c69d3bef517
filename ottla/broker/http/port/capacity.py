"""Divides the HTTP port's connections, so that no kind of client can lock out another.

A connection is *busy* while the console, an API or ``/metrics`` serves its request, and each of
these has a limit of its own. At all other times it is *idle*, also while it sends a request's
headers or gets the result of a probe. The port has room for all busy connections and for more
besides, and when it is full, a new connection replaces the one that has been idle longest. So
probes are served however many clients subscribe, or connect and send nothing.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager


class Pool:
    """The requests of one kind that are being served."""

    def __init__(self, requests_max: int) -> None:
        self.requests_max = requests_max
        self.requests = 0

    @property
    def is_full(self) -> bool:
        """Whether another request must be rejected."""
        return self.requests >= self.requests_max


class Connections:
    """All connections of the port, each known by the function that closes it."""

    def __init__(self, connections_max: int) -> None:
        self._connections_max = connections_max
        self._idle: dict[Callable[[], object], None] = {}
        """The one that has been idle longest is first."""
        self._busy = 0

    @contextmanager
    def opened(self, close: Callable[[], object]) -> Iterator[None]:
        """Count a new connection, and close an idle one if the port is full."""
        if self._idle and len(self._idle) + self._busy >= self._connections_max:
            oldest = next(iter(self._idle))
            del self._idle[oldest]
            oldest()
        self._idle[close] = None
        try:
            yield
        finally:
            self._idle.pop(close, None)

    @contextmanager
    def busy(self, close: Callable[[], object], pool: Pool) -> Iterator[None]:
        """Keep a connection open while its request is served."""
        self._idle.pop(close, None)
        self._busy += 1
        pool.requests += 1
        try:
            yield
        finally:
            pool.requests -= 1
            self._busy -= 1
            self._idle[close] = None
