"""Starts the requests of one connection in order, and sends their responses in order.

::

    received ──► waiting ──► handler ──awaitable──► worker task ──► response
                                └──────Begun──────► in line ───────────┘

A request is decoded and handled once the scheduler gives it a turn, and no earlier request is still
being handled. If its handler returns :class:`Begun`, all order-sensitive work is done: the
request is queued, the next one starts, and a callback sends the response when it is ready. For a
Produce, that callback runs inside the commit of its round, so it needs neither a task nor a future.
Any other result of a handler is awaited by a task, the worker, before the next request starts.

Queues are bounded. Too many waiting requests pause reading from the connection
(:meth:`Outlet.set_full`). Too many requests in progress or unread responses pause starting new
requests.

A handler raises if the connection must be closed (``DisconnectError``), if the request is
malformed, or because of a bug. The owner gets the reason; except after a bug, earlier requests get
their responses first.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Coroutine, Sequence
from contextlib import AbstractContextManager
from contextvars import copy_context
from functools import partial
from typing import Any, Final, Protocol

from msgspec import Struct

from ottla.broker.kafka.handling import Begun, Connection, KnownResponse, Message, Throttled
from ottla.broker.kafka.network.dispatch import Dispatch, Dispatcher, Request
from ottla.broker.kafka.network.framing import Frame
from ottla.broker.kafka.network.request_work import WORK_BY_API_KEY
from ottla.cluster.api.access import CALLER, Caller
from ottla.common.runtime.busy_time import measured
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import running_scheduler, scheduled, work_for
from ottla.common.wire.api_keys import ApiKey
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.model.replacing import replace

KAFKA_REQUESTS_READ_AHEAD_MAX: Final = 64
"""Requests received on a Kafka connection and not yet processed, while an earlier one is served.
Beyond that, reading pauses.
"""

KAFKA_BYTES_READ_AHEAD_MAX: Final = 1 * MIB
"""Bytes received on a Kafka connection and not yet processed, while an earlier request is served.
One read may exceed this and is kept whole; then reading pauses.
"""

KAFKA_REQUESTS_BEGUN_MAX: Final = 64
"""Requests in progress on a Kafka connection: appends that wait for followers and the disk. By
default, clients have five in flight.
"""

KAFKA_REQUESTS_BEGUN_CROWDED_MAX: Final = 5
"""The most requests in progress on a Kafka connection while the requests of all connections exceed
their memory. None are read ahead then.
"""

KAFKA_BYTES_BEGUN_MAX: Final = 32 * MIB
"""Bytes of requests in progress on a Kafka connection: appends that wait for followers and the
disk. One second of a fast disk; by default, clients have five requests in flight.
"""

KAFKA_LOOKUPS_PER_TURN_MAX: Final = 32
"""ListOffsets requests of one connection that share a turn, of about a millisecond."""

_LIST_OFFSETS: Final = int(ApiKey.LIST_OFFSETS)


class Outlet(Protocol):
    """The connection, as its pipeline sees it."""

    def send(self, response: Sequence[Buffer], reservation: Reservation | None) -> None:
        """Send the parts of a response, one after another; then release its memory."""

    def corked(self) -> AbstractContextManager[None]:
        """Hold back small responses, and send them with one write when the context ends."""

    def may_begin(self) -> bool:
        """Whether the client reads its responses; if not, :meth:`Pipeline.resume` follows later."""

    def is_crowded(self) -> bool:
        """Whether the requests of all connections exceed their memory."""

    def identified(self, principal: str) -> None:
        """Note the authenticated principal; raises :exc:`DisconnectError` if it is over quota."""

    def set_full(self, *, is_full: bool) -> None:
        """Pause reading because too many requests are waiting, or resume it."""

    def finished(self, size: int) -> None:
        """Release the ``size`` bytes of a finished request."""

    def ended(self, error: BaseException, request: Request) -> None:
        """Close the connection, because ``request`` failed with ``error``."""


class _Awaited(Struct):
    """The request that a worker is serving."""

    request: Request
    api_key: int


class Pipeline:
    """Handles the requests of one connection in order."""

    def __init__(self, dispatch: Dispatch, connection: Connection, outlet: Outlet) -> None:
        self._dispatcher = Dispatcher(dispatch, connection)
        self._dispatch = dispatch
        self._connection = connection
        self._outlet = outlet
        self._context = copy_context()
        """The context of all requests of the connection, which tells services the caller."""
        self._context.run(CALLER.set, Caller(connection.principal, connection.client.host))
        self._context.run(work_for, connection.principal, "", connection.client.host)
        self._scheduler = running_scheduler()
        self._lanes = self._scheduler.lanes
        self._waiting: deque[Frame] = deque()
        self._is_full = False
        self._loop = asyncio.get_running_loop()
        self._worker: asyncio.Task[None] | None = None
        self._awaited: _Awaited | None = None
        self._line: deque[Request] = deque()
        self._line_bytes = 0
        self._will_resume = False
        self._queued_at_s: float | None = None
        """When the first waiting request began to wait for its turn."""
        self._mute: asyncio.TimerHandle | None = None
        self._is_closing = False
        self._is_cancelled = False
        self._closing_error: tuple[OttlaError, Request] | None = None
        """The error that closes the connection after the earlier responses are sent."""
        self.requests_begun = 0
        """The number of requests since the connection was opened."""

    @property
    def is_busy(self) -> bool:
        """Whether a request is waiting or in progress."""
        return self._worker is not None or bool(self._line) or bool(self._waiting)

    def add(self, frames: Sequence[Frame]) -> None:
        """Queue received requests, and begin as many as possible."""
        if self._is_closing:
            return
        self._waiting += frames
        if not self._will_resume:
            self._context.run(self._begin_waiting)
        if self._waiting:
            self._check_full()

    def _check_full(self) -> None:
        is_full = (
            len(self._waiting) >= KAFKA_REQUESTS_READ_AHEAD_MAX
            or sum(frame.size for frame in self._waiting) >= KAFKA_BYTES_READ_AHEAD_MAX
            or (bool(self._waiting) and self._outlet.is_crowded())
        )
        if is_full != self._is_full:
            self._is_full = is_full
            self._outlet.set_full(is_full=is_full)

    def resume(self) -> None:
        """Begin the next request in the next iteration of the event loop, if possible."""
        if self._waiting and not self._will_resume:
            self._will_resume = True
            self._loop.call_soon(self._begin_waiting, context=self._context)

    def close(self) -> None:
        """Begin no more requests. Those in progress still get their responses."""
        self._is_closing = True
        self._waiting.clear()

    def cancel(self) -> None:
        """Stop everything: the client is gone."""
        self.close()
        self._is_cancelled = True
        if self._worker is not None:
            # After its first step, so that the handler's coroutine runs and can clean up.
            self._loop.call_soon(self._worker.cancel)
            self._worker = None
        if self._mute is not None:
            self._mute.cancel()
        for request in self._line:
            request.abandon()
        self._line.clear()
        self._closing_error = None

    def left(self, outlet: Outlet) -> None:
        """Cancel everything except the Produce requests of a client that has disconnected.

        A producer with ``acks=0`` may disconnect right after sending. All its records are appended,
        as in Kafka. ``outlet`` replaces the connection, with which this is a reference cycle.
        """
        self._outlet = outlet
        unserved = deque(frame for frame in self._waiting if frame.api_key == ApiKey.PRODUCE)
        is_appending = self._awaited is not None and self._awaited.api_key == ApiKey.PRODUCE
        appending = self._worker if is_appending else None
        if appending is None:
            self.cancel()
            self._append_unserved(unserved)
            return
        self._worker = None
        self.cancel()
        self._worker = appending

        def append_rest(task: asyncio.Task[None]) -> None:
            if not task.cancelled() and task.exception() is None:
                self._append_unserved(unserved)

        appending.add_done_callback(append_rest)

    def _append_unserved(self, frames: deque[Frame]) -> None:
        """Handle Produce requests one after another, without responses."""
        if not frames:
            return
        frame = frames.popleft()
        request = self._dispatcher.request(frame)

        async def append() -> None:
            outcome = self._dispatcher.begin(request, frame)
            _discard(outcome if isinstance(outcome, Begun) else await outcome)
            request.finished()
            self._append_unserved(frames)

        self._start_worker(_Awaited(request, frame.api_key), append())

    # --- Beginning ---

    def _begin_waiting(self) -> None:
        """Begin as many requests as may be begun now. Runs in the connection's context."""
        self._will_resume = False
        while self._waiting and self._may_begin():
            lane = self._lanes[WORK_BY_API_KEY[self._waiting[0].api_key]]
            if not lane.is_free:
                self._will_resume, self._queued_at_s = True, self._scheduler.stopwatch()
                lane.queue(partial(self._context.run, lane.run, self._begin_in_turn))
                return
            lane.run(self._begin_next)

    def _begin_in_turn(self) -> None:
        self._will_resume = False
        if self._waiting and self._may_begin():
            self._begin_next()
        self._queued_at_s = None
        if self._worker is None:
            self.resume()

    def _may_begin(self) -> bool:
        return (
            self._worker is None
            and self._mute is None
            and len(self._line) < KAFKA_REQUESTS_BEGUN_MAX
            and (
                len(self._line) < KAFKA_REQUESTS_BEGUN_CROWDED_MAX or not self._outlet.is_crowded()
            )
            and self._line_bytes < KAFKA_BYTES_BEGUN_MAX
            and self._outlet.may_begin()
        )

    def _begin_next(self) -> None:
        if self._waiting[0].api_key == _LIST_OFFSETS:
            self._call_lookups()
        else:
            self._call_handler()

    def _call_lookups(self) -> None:
        """Begin consecutive ListOffsets requests in one turn, and send their responses together.

        A starting consumer of librdkafka sends one per partition. A turn and a write for each would
        cost several times as much as the lookups.
        """
        self._will_resume = True  # The caller continues.
        waiting = self._waiting
        with self._outlet.corked():
            for _ in range(KAFKA_LOOKUPS_PER_TURN_MAX):
                self._call_handler()
                if not (waiting and waiting[0].api_key == _LIST_OFFSETS and self._may_begin()):
                    break
        self._will_resume = False

    def _call_handler(self) -> None:
        """Begin the next request, and start a worker if its outcome must be awaited."""
        frame = self._waiting.popleft()
        if self._is_full:
            self._check_full()
        request = self._dispatcher.request(frame)
        if self._queued_at_s is not None:
            request.queued_s = self._scheduler.stopwatch() - self._queued_at_s
        self.requests_begun += 1
        try:
            sasl = self._connection.sasl
            if sasl is not None and sasl.principal != self._connection.principal:
                self._identify(sasl.principal)
            outcome = self._dispatcher.begin(request, frame)
        except Exception as error:  # noqa: BLE001 -- logged; only this connection closes
            self.close()
            self._failed(request, error)
            return
        if isinstance(outcome, Begun):
            self._put_in_line(request, outcome)
        else:
            awaited = _Awaited(request, frame.api_key)
            self._start_worker(awaited, self._work(awaited, outcome))

    def _identify(self, principal: str | None) -> None:
        """Run later requests as the authenticated principal, if there is one yet."""
        if principal is not None:
            self._outlet.identified(principal)
            self._connection = replace(self._connection, principal=principal)
            self._dispatcher = Dispatcher(self._dispatch, self._connection)
            CALLER.set(Caller(principal, self._connection.client.host))

    def _failed(self, request: Request, error: BaseException) -> None:
        request.abandon()
        if self._line and isinstance(error, OttlaError):
            self.close()
            self._closing_error = error, request
        else:
            self._outlet.ended(error, request)

    # --- The worker ---

    def _start_worker(self, awaited: _Awaited, work: Coroutine[Any, Any, None]) -> None:
        self._awaited = awaited
        self._worker = self._loop.create_task(work, context=self._context)
        self._worker.add_done_callback(partial(self._worker_ended, awaited))

    async def _work(self, awaited: _Awaited, outcome: Awaitable[Message | None]) -> None:
        request, work = awaited.request, WORK_BY_API_KEY[awaited.api_key]
        outcome = scheduled(outcome, work)
        if request.time_rate is not None:
            outcome = measured(outcome, request.time_rate.spend)
        self._lanes[work].run(partial(self._worked, request, await outcome))
        self.resume()

    def _worked(self, request: Request, response: Message | None) -> None:
        if self._is_cancelled:
            _discard(response)
            request.abandon()
            return
        if isinstance(response, Begun):
            self._put_in_line(request, response)
        elif self._line:
            self._put_in_line(request, KnownResponse(response))
        else:
            self._send(request, response)
        self._worker = None

    def _worker_ended(self, awaited: _Awaited, task: asyncio.Task[None]) -> None:
        request = awaited.request
        if awaited is self._awaited:
            self._awaited = None
        if task is self._worker:
            self._worker = None
        if task.cancelled() and task.cancelling():
            request.abandon()
        elif task.cancelled():
            self._failed(request, RuntimeError("a handler awaited a cancelled task or future"))
        elif (error := task.exception()) is not None:
            self._failed(request, error)

    # --- Responding ---

    def _put_in_line(self, request: Request, begun: Begun[Message]) -> None:
        request.begun = begun
        if self._is_cancelled:  # by an earlier response, which the handler's append committed
            request.abandon()
            return
        self._line.append(request)
        self._line_bytes += request.size
        begun.when_ready(partial(self._ready, request))

    def _ready(self, request: Request) -> None:
        request.is_ready = True
        # A copy, because a commit can happen inside the connection's own context.
        self._context.copy().run(self._respond)

    def _respond(self) -> None:
        """Send the responses at the front of the line that are ready."""
        line = self._line
        while line and line[0].is_ready:
            request = line.popleft()
            self._line_bytes -= request.size
            assert request.begun is not None
            try:
                self._send(request, request.begun.build())
            except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 -- logged too
                request.abandon()
                self._outlet.ended(error, request)
                return
        if self._closing_error is not None and not line:
            closing_error, self._closing_error = self._closing_error, None
            self._outlet.ended(*closing_error)
        elif self._waiting:
            self.resume()

    def _send(self, request: Request, response: Message | None) -> None:
        if request.time_rate is not None:
            response = request.throttle(response)
        if isinstance(response, Throttled):
            self.mute_for(response.mute_ms / 1000)
            request.throttled(response.mute_ms / 1000)
            response = response.response
        if response is None:
            request.finished()
        else:
            self._outlet.send(request.encode(response), request.reservation)
        self._outlet.finished(request.size)

    def mute_for(self, seconds: float) -> None:
        """Begin no request for ``seconds``, nor before an earlier throttle time ends."""
        until = self._loop.time() + seconds
        if self._mute is not None:
            until = max(until, self._mute.when())
            self._mute.cancel()
        self._mute = self._loop.call_at(until, self._unmute)

    def _unmute(self) -> None:
        self._mute = None
        self.resume()


def _discard(response: object) -> None:
    """Stop waiting for the acknowledgement of a response that nobody will read."""
    if isinstance(response, Begun):
        response.abandon()
