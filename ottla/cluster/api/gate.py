"""Whether the broker is serving; both servers check it before each request.

::

    STARTING ──open()──► SERVING ──close()──► STOPPING
                          │   ▲
                suspend() ▼   │ resume()
                        SUSPENDED

While the gate is not open, requests are rejected with ``BROKER_NOT_AVAILABLE``, which clients
retry. Closing it wakes streams and long polls, so that they end cleanly instead of being cancelled.
So does suspending it, which a broker in a cluster does while its disk is stalled.
"""

import asyncio
import time
from enum import Enum
from typing import Protocol

from ottla.model.errors import BrokerNotAvailableError


class GateState(Enum):
    """The phase of the broker, from start to stop."""

    STARTING = "starting"
    SERVING = "serving"
    SUSPENDED = "suspended"
    STOPPING = "stopping"


class StreamEnd(Protocol):
    """When and why a stream has to end that its client would leave open."""

    def refusal(self) -> BrokerNotAvailableError:
        """Return what the client gets; it opens another stream, here or elsewhere."""

    async def wait_closing(self) -> None:
        """Wait until the stream has to end."""


class Gate:
    """One for a broker."""

    def __init__(self) -> None:
        self._state = GateState.STARTING
        self._closing = asyncio.Event()
        self._suspension: str | None = None

    @property
    def state(self) -> GateState:
        """The phase of the broker, from start to stop."""
        return self._state

    @property
    def is_closing(self) -> bool:
        """Whether requests that stay open should end."""
        return self._closing.is_set()

    def open(self) -> None:
        """Let requests in."""
        assert self._state is GateState.STARTING, self._state
        self._state = GateState.SERVING if self._suspension is None else GateState.SUSPENDED

    def suspend(self, reason: str) -> None:
        """Let nothing in until :meth:`resume`, and wake those who wait."""
        self._suspension = reason
        self._closing.set()
        if self._state is GateState.SERVING:
            self._state = GateState.SUSPENDED

    def resume(self) -> None:
        """End the suspension; a gate that was closed meanwhile stays closed."""
        self._suspension = None
        if self._state is not GateState.STOPPING:
            self._closing.clear()
        if self._state is GateState.SUSPENDED:
            self._state = GateState.SERVING

    def close(self) -> None:
        """Let nothing in any more, and wake those who wait. Harmless if closed already."""
        self._state = GateState.STOPPING
        self._closing.set()

    def check(self) -> None:
        """Raise :exc:`BrokerNotAvailableError` unless the gate is open."""
        if self._state is not GateState.SERVING:
            raise self.refusal()

    def refusal(self) -> BrokerNotAvailableError:
        """Return what a request gets that comes at this time, or is ended by it."""
        why = "" if self._suspension is None else f" ({self._suspension})"
        return BrokerNotAvailableError(
            f"the broker is {self._state.value}{why}; retry here or on another broker"
        )

    async def wait_closing(self) -> None:
        """Wait until the broker stops or is suspended."""
        await self._closing.wait()


class SessionGate:
    """The gate for a stream whose client has to prove in time again who it is."""

    def __init__(self, gate: Gate, ends_s: float) -> None:
        """``ends_s`` is since 1970."""
        self._gate = gate
        self._deadline_s = time.monotonic() + ends_s - time.time()

    def refusal(self) -> BrokerNotAvailableError:
        """See :class:`StreamEnd`."""
        if self._gate.is_closing:
            return self._gate.refusal()
        return BrokerNotAvailableError(
            "the client's authentication has expired; reopen the stream, with a token that has "
            "not expired"
        )

    async def wait_closing(self) -> None:
        """See :class:`StreamEnd`."""
        try:
            async with asyncio.timeout(max(0.0, self._deadline_s - time.monotonic())):
                await self._gate.wait_closing()
        except TimeoutError:
            return
