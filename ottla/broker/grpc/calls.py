"""Wraps every gRPC method: admits the call, measures it, and ends it with the right status.

A servicer runs its work in ``async with self._calls.call("Fetch", context):``. Exceptions that
leave the block are translated: typed errors to their status, cancellation to nothing, and anything
else to an incident. So no method needs its own error handling.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import Final, Self

from ottla.broker.grpc.admission import Admission
from ottla.broker.grpc.callers import Callers, host_of
from ottla.broker.grpc.connections import Connections
from ottla.broker.grpc.logins import Logins
from ottla.cluster.api.access import CALLER, CLIENT_ID, Caller
from ottla.cluster.api.gate import Gate, GateState, SessionGate, StreamEnd
from ottla.common.grpc.errors import Context, abort, abort_incident
from ottla.common.metrics.instruments import Instruments
from ottla.common.metrics.registry import OK
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import work_for
from ottla.common.runtime.waiting import wait_for_event
from ottla.common.security.passwords import REVOKED, Credentials, Proof, logged_reason
from ottla.controller.staleness import Staleness
from ottla.model.errors import (
    AuthenticationError,
    AuthenticationUnavailableError,
    BrokerNotAvailableError,
    OttlaError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
)
from ottla.model.keys import unknown_outcome
from ottla.model.limits import GRPC_CALLS_MAX

AUTHENTICATION_FAILED: Final = Event("grpc.authentication_failed", Severity.WARNING)
"""A client did not prove who it is; ``reason`` says what was wrong."""

CANCELLED: Final = "CANCELLED"
"""The ``error`` label of a call that its client gave up."""

SERVED_WHILE_SUSPENDED: Final = "DescribeBroker"
"""The method that a suspended broker still serves, to tell operators why it is suspended."""

UNCOUNTED: Final = "TrackConnection"
"""The method whose connection does not count towards a client's limits. The coordinator bounds
these calls."""

INTERRUPT_GRACE_MS: Final = 500
"""The time that calls get to end by themselves, with a more precise error, when the broker is
suspended."""

ROUTED: Final = frozenset(
    {
        *("WatchMetadata", "Publish", "PublishStream", "http.Publish", "http.PublishBatch"),
        *("ReadKeys", "WaitForKeys", "ReadHistory", "AppendIf", "KeyStream"),
        *("http.GetKey", "http.HeadKey", "http.GetKeys", "http.GetKeyHistory"),
        *("http.PutKey", "http.DeleteKey", "ListKeys"),
    }
)
"""Requests that are useless without the current leaders; stale metadata ends and rejects them."""

ROUTED_READS: Final = frozenset({"Subscribe", "http.Subscribe", "http.Poll"})
"""Reads that need the current leaders, but that the last broker of a cluster still serves. They are
rejected only if it is known that others lead."""

_ALL_ROUTED: Final = ROUTED | ROUTED_READS

_CHANGES_PASSWORDS: Final = "AlterUsers"
"""The method that gets its response even if it has changed its own caller's password."""

_HTTP_WRITES_BY_KEY: Final = frozenset({"http.PutKey", "http.DeleteKey"})
"""The requests that promise nothing was written after any typed error but ``OUTCOME_UNKNOWN``."""


class Interruptible:
    """The work of one request, which the broker can end with an error."""

    __slots__ = ("_calls", "_error", "_task", "method")

    def __init__(self, method: str, calls: Calls) -> None:
        self.method = method
        self._calls = calls
        self._task: asyncio.Task[object] | None = None
        self._error: OttlaError | None = None

    def begin(self, *, is_stream: bool, proof: Proof | None = None) -> None:
        """Make the current task interruptible; most streams only by the end of their ``proof``."""
        self._task = asyncio.current_task()
        if not is_stream or self.method in _ALL_ROUTED:
            self._calls.interruptible[self] = None
        if proof is not None and self.method != _CHANGES_PASSWORDS:
            self._calls.proofs[self] = proof

    def _forget(self) -> None:
        self._calls.interruptible.pop(self, None)
        self._calls.proofs.pop(self, None)

    def interrupt(self, reason: str) -> None:
        """Cancel the work."""
        assert self._task is not None, "not being served"
        self._forget()
        if self.method in _HTTP_WRITES_BY_KEY:
            self._error = unknown_outcome(f"the request was interrupted: {reason}")
        else:
            self._error = RequestTimedOutError(
                f"the request was interrupted, and may still take effect: {reason}"
            )
        self._task.cancel()

    def end(self, error: BaseException | None) -> BaseException | None:
        """Return the error for the client, given the one that has ended the work."""
        self._forget()
        if self._error is not None and isinstance(error, asyncio.CancelledError):
            assert self._task is not None
            if not self._task.uncancel():  # otherwise the client has cancelled it too
                return self._error
        return error

    @contextmanager
    def during(self, *, is_stream: bool, proof: Proof | None = None) -> Iterator[None]:
        """Begin and end around a block, which raises the error of an interruption."""
        self.begin(is_stream=is_stream, proof=proof)
        try:
            yield
        except asyncio.CancelledError as error:
            raise self.end(error) or error from None
        finally:
            self._forget()


class Calls:
    """Shared by the servicers of one server."""

    def __init__(
        self, *, gate: Gate, instruments: Instruments, memory: BrokerMemory | None = None
    ) -> None:
        self.memory: Final = memory or BrokerMemory()
        """The memory for requests and responses, which Kafka's protocol shares."""
        self.admission: Final = Admission(self.memory)
        self.logins: Final = Logins(self.memory)
        self.gate = gate
        self.calls_max = GRPC_CALLS_MAX
        """Requests being served at a time; more are refused."""
        self.callers: Callers | None = None
        """Finds out who calls; ``None``: not needed."""
        self.connections: Connections | None = None
        """Bounds those of each client; ``None``: nobody does."""
        self.interruptible: Final[dict[Interruptible, None]] = {}
        """The calls being served, except most streams, which watch the gate. They are in order, so
        that a simulation is repeatable."""
        self.proofs: Final[dict[Interruptible, Proof]] = {}
        """The calls and streams being served whose clients have logged in with a password."""
        self.staleness: Staleness | None = None
        """Why this broker's metadata is stale."""
        self.has_controller: Callable[[], bool] = bool
        """Whether this broker's heartbeats get responses."""
        self._instruments = instruments
        self._under_way = 0
        self._idle = asyncio.Event()
        self._idle.set()

    @property
    def is_known_stale(self) -> bool:
        """Whether another broker has leaders that this one lacks."""
        return self.staleness is not None and self.staleness.is_known

    async def wait_idle(self, *, timeout_ms: int) -> bool:
        """Wait until no request is being served; return whether that was so in time."""
        return await wait_for_event(self._idle, timeout_ms)

    async def interrupt(self, reason: str) -> None:
        """End the calls being served, so that their clients retry on another broker.

        A suspended broker may never finish them: many wait for its metadata log.
        """
        calls = self.interruptible.copy()
        await self.wait_idle(timeout_ms=INTERRUPT_GRACE_MS)
        for call in [each for each in calls if each in self.interruptible]:
            call.interrupt(reason)

    def interrupt_routed(self, reason: str) -> None:
        """End the calls that depend on the current leaders."""
        for call in [each for each in self.interruptible if each.method in _ALL_ROUTED]:
            call.interrupt(f"{reason}; retry on another broker")

    def end_revoked_logins(self, credentials: Credentials) -> None:
        """End the calls and streams whose passwords are no longer among ``credentials``."""
        for call in [each for each, proof in self.proofs.items() if proof.is_revoked(credentials)]:
            call.interrupt(REVOKED)

    def refusal(self, method: str) -> BrokerNotAvailableError | None:
        """Return why the request that was :meth:`opened` last is not served; ``None``: it is."""
        state = self.gate.state
        if state is not GateState.SERVING and not (
            state is GateState.SUSPENDED and method == SERVED_WHILE_SUSPENDED
        ):
            return self.gate.refusal()
        if (stale := self.staleness) and method in (_ALL_ROUTED if stale.is_known else ROUTED):
            return BrokerNotAvailableError(f"{stale.reason}; retry on another broker")
        if self._under_way > self.calls_max:
            return BrokerNotAvailableError(
                f"the broker has reached its limit of {self.calls_max} concurrent client calls; "
                "retry here or on another broker"
            )
        return None

    def opened(self) -> None:
        """Count a request that begins."""
        self._under_way += 1
        self._idle.clear()

    def closed(self) -> None:
        """Count a request that ended."""
        self._under_way -= 1
        if self._under_way == 0:
            self._idle.set()

    def call(self, method: str, context: Context) -> Call:
        """Wrap the serving of one request."""
        return Call(method, context, self, self._instruments)

    def stream(self, method: str, context: Context) -> StreamCall:
        """Wrap a stream, whose duration means nothing."""
        return StreamCall(method, context, self, self._instruments)


class Call:
    """One request being served."""

    __slots__ = (
        "_calls",
        "_connected",
        "_context",
        "_instruments",
        "_method",
        "_proof",
        "_session_ends_s",
        "_started",
        "_waited_s",
        "_work",
    )

    def __init__(
        self, method: str, context: Context, calls: Calls, instruments: Instruments
    ) -> None:
        self._method = method
        self._context = context
        self._calls = calls
        self._instruments = instruments
        self._started = 0.0
        self._waited_s = 0.0
        self._session_ends_s: float | None = None
        self._proof: Proof | None = None
        self._connected: tuple[str, Caller] | None = None
        self._work = Interruptible(method, calls)

    def leave_out(self, seconds: float) -> None:
        """Do not count a wait that the client asked for."""
        self._waited_s += seconds

    async def __aenter__(self) -> Self:
        self._started = time.perf_counter()
        self._opened()
        self._calls.opened()
        try:
            refusal = self._calls.refusal(self._method) or await self._unidentified()
        except asyncio.CancelledError:  # the client gave up while its password was checked
            self._finished(CANCELLED)
            self._calls.closed()
            raise
        refusal = refusal or self._one_connection_too_many()
        if refusal is not None:
            try:
                await self._fail(refusal)
            finally:
                self._calls.closed()
        self._work.begin(is_stream=isinstance(self, StreamCall), proof=self._proof)
        return self

    async def log_in(self) -> None:
        """Before the request is read, end the call if its credentials are wrong."""
        if self._calls.refusal(self._method) is not None:
            return  # The broker may not know its users.
        self._started = time.perf_counter()
        if (error := await self._unidentified()) is not None:
            self._opened()
            await self._fail(error)
        self._calls.logins.note(self._context.peer())

    async def _unidentified(self) -> OttlaError | None:
        """Note who calls; return why it is unknown."""
        if self._calls.callers is None:
            return None
        try:
            identified = await self._calls.callers.caller_of(self._context)
            caller, self._session_ends_s, self._proof = identified
            CALLER.set(caller)
            work_for(caller.principal, CLIENT_ID.get(), caller.host)
        except (AuthenticationError, AuthenticationUnavailableError) as error:
            host, reason = host_of(self._context.peer()), logged_reason(error)
            emit(AUTHENTICATION_FAILED, about=(host, reason), client=host, reason=reason)
            return error
        return None

    def _one_connection_too_many(self) -> OttlaError | None:
        """Count the call's connection; return why its client may not have it."""
        if self._calls.connections is None or self._method == UNCOUNTED:
            return None
        connected = self._context.peer(), CALLER.get()
        try:
            self._calls.connections.began(*connected)
        except ThrottlingQuotaExceededError as error:
            return error
        self._connected = connected
        return None

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            await self._end(self._work.end(error))
        finally:
            if self._calls.connections is not None and self._connected is not None:
                self._calls.connections.ended(*self._connected)
            self._calls.closed()

    async def _end(self, error: BaseException | None) -> None:
        if error is None:
            self._finished(OK)
        elif isinstance(error, OttlaError):
            await self._fail(error)
        elif isinstance(error, asyncio.CancelledError):
            self._finished(CANCELLED)
        elif isinstance(error, Exception):
            self._finished(OttlaError.name)
            await abort_incident(self._context, self._method, error)

    async def _fail(self, error: OttlaError) -> None:
        self._finished(error.name)
        await abort(self._context, error)

    def _opened(self) -> None:
        """A request counts once, when it ends."""

    def _finished(self, error: str) -> None:
        seconds = max(0.0, time.perf_counter() - self._started - self._waited_s)
        self._instruments.request_finished(self._method, seconds=seconds, error=error)


class StreamCall(Call):
    """One stream being served: counted while it is open."""

    __slots__ = ()

    @property
    def end(self) -> StreamEnd:
        """The end of a stream, which comes with that of the broker or the caller's credentials."""
        if self._session_ends_s is None:
            return self._calls.gate
        return SessionGate(self._calls.gate, self._session_ends_s)

    def answered(self, seconds: float) -> None:
        """Count one request on the stream."""
        self._instruments.request_finished(f"{self._method}.Request", seconds=seconds)

    def _opened(self) -> None:
        self._instruments.stream_opened(self._method)

    def _finished(self, error: str) -> None:
        self._instruments.stream_closed(self._method, error=error)
