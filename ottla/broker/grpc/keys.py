"""``ottla.v1.Keys``: reads by key and conditional appends, at any broker.

On a stream, each call is a task, and a message has the replies that accumulated while the previous
one was written. A lone call writes its reply in its own turn. A stream that has to end cancels its
calls, which its client repeats elsewhere.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection
from copy import deepcopy
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import grpc

from ottla.broker.grpc import key_calls
from ottla.broker.grpc.call_work import WORK_BY_METHOD
from ottla.broker.grpc.calls import Calls, StreamCall
from ottla.broker.grpc.pending_operation import PendingWrite
from ottla.broker.grpc.slow_readers import start_sending
from ottla.cluster.api.keys import KeysService
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.streams import next_request
from ottla.common.runtime.outbox import Outbox
from ottla.common.runtime.response_memory import Reservation, ResponseMemory
from ottla.common.runtime.scheduler import Work, give_way, running_scheduler, start_scheduled
from ottla.model.errors import InvalidRequestError, OttlaError, ThrottlingQuotaExceededError
from ottla.model.keys import KEY_RESPONSE_BYTES_MAX
from ottla.v1 import keys_pb2 as pb
from ottla.v1 import keys_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


RESPONSE_COPIES: Final = 4
"""Of a record while it is sent: in its response, in a stream's message, serialized, and in gRPC."""

STREAM_CALLS_MAX: Final = 10_000
"""Calls in progress on one stream; further ones are rejected."""

UNSENT_REPLIES_MAX: Final = 1_000
"""A stream begins no call while this many replies wait for its client."""

_REPLY_BYTES: Final = 600
"""A reply without records, such as an error."""

_METHODS: Final[dict[str, tuple[Callable[..., Awaitable[Any]], Work]]] = {
    "read": (key_calls.read, WORK_BY_METHOD["/ottla.v1.Keys/ReadKeys"]),
    "wait": (key_calls.wait, WORK_BY_METHOD["/ottla.v1.Keys/WaitForKeys"]),
    "history": (key_calls.history, WORK_BY_METHOD["/ottla.v1.Keys/ReadHistory"]),
    "append": (key_calls.append, WORK_BY_METHOD["/ottla.v1.Keys/AppendIf"]),
}
"""By the field of a stream's call, which is also that of its reply."""


class KeysServicer(pb_grpc.KeysServicer):
    """See ``proto/ottla/v1/keys.proto`` for what each method means."""

    def __init__(self, keys: KeysService, calls: Calls) -> None:
        self._keys = keys
        self._calls = calls

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_KeysServicer_to_server(self, server)

    async def ReadKeys(self, request: pb.ReadKeysRequest, context: Context) -> pb.KeyStates:
        async with self._calls.call("ReadKeys", context):
            return await self._serve(key_calls.read, request, context)

    async def WaitForKeys(self, request: pb.WaitForKeysRequest, context: Context) -> pb.KeyStates:
        async with self._calls.call("WaitForKeys", context) as call:
            call.leave_out(max(0, request.wait_ms) / 1000)
            return await self._serve(key_calls.wait, request, context)

    async def ReadHistory(
        self, request: pb.ReadHistoryRequest, context: Context
    ) -> pb.ReadHistoryResponse:
        async with self._calls.call("ReadHistory", context):
            return await self._serve(key_calls.history, request, context)

    async def ListKeys(self, request: pb.ListKeysRequest, context: Context) -> pb.ListKeysResponse:
        async with self._calls.call("ListKeys", context):
            return await self._serve(key_calls.list_keys, request, context)

    async def AppendIf(self, request: pb.AppendIfRequest, context: Context) -> pb.AppendIfResponse:
        async with self._calls.call("AppendIf", context):
            return await self._serve(key_calls.append, request, context)

    async def KeyStream(  # type: ignore[override]  # it writes its responses
        self, request_iterator: object, context: Context
    ) -> None:
        del request_iterator  # The context reads, so that reading can pause.
        async with self._calls.stream("KeyStream", context) as call:
            await _Stream(self._keys, self._calls.memory.responses, context, call).run()

    async def _serve[Request, Response](
        self,
        method: Callable[[KeysService, Request, Reservation], Awaitable[Response]],
        request: Request,
        context: Context,
    ) -> Response:
        reservation = self._calls.memory.responses.reservation(copies=RESPONSE_COPIES)
        context.add_done_callback(lambda _: reservation.release())  # type: ignore[arg-type]
        response = await method(self._keys, request, reservation)
        start_sending(reservation, context)
        return response


class _Stream:
    """One ``KeyStream`` call."""

    def __init__(
        self, keys: KeysService, memory: ResponseMemory, context: Context, call: StreamCall
    ) -> None:
        self._keys = keys
        self._memory = memory
        self._context = context
        self._call = call
        self._outbox: Outbox[dict[str, Any]] = Outbox(KEY_RESPONSE_BYTES_MAX)
        self._running: dict[int, asyncio.Task[None]] = {}
        self._unsent: dict[int, Reservation] = {}
        """The memory of each reply, until it has been written."""
        self._will_write = False
        self._being_written: Collection[int] = ()
        self._progress = asyncio.Event()
        self._has_ended = asyncio.Event()
        self._failure: BaseException | None = None

    async def run(self) -> None:
        """Serve until the client has closed its side and has all replies."""
        await self._context.write(pb.KeyReplies())
        helpers = start_scheduled(self._read(), Work.WRITE), asyncio.create_task(self._watch())
        for task in helpers:
            task.add_done_callback(self._end_if_failed)
        try:
            await self._has_ended.wait()
            while self._being_written:
                await self._wait_for_progress()
        finally:
            self._end()
            for task in (*helpers, *self._running.values()):
                task.cancel()
            for reservation in self._unsent.values():
                reservation.release()
        if self._failure is not None:
            raise self._failure

    def _write_soon(self) -> None:
        """Write after the calls that are about to reply, which then share the message."""
        if not self._will_write and not self._being_written:
            self._will_write = True
            asyncio.get_running_loop().call_soon(self._write_in_turn)

    def _write_in_turn(self) -> None:
        kind = next((kind for reply, _ in self._outbox.unsent.values() for kind in reply), "")
        lane = running_scheduler().lanes[_METHODS[kind][1] if kind in _METHODS else Work.WRITE]
        if lane.is_free:
            lane.run(self._write)
        else:
            lane.queue(self._write)

    def _write(self) -> None:
        self._will_write = False
        if self._being_written or not (replies := self._outbox.take_now()):
            return
        message = pb.KeyReplies()
        for number, reply in replies.items():
            message.replies.add(number=number, **reply)
            start_sending(self._unsent[number], self._context)
        self._being_written = tuple(replies)
        PendingWrite(self._context.write(message), self._written).begin()

    def _written(self, error: Exception | None) -> None:
        if error is not None:
            self._end(error)
        for number in self._being_written:
            self._unsent.pop(number).release()
        self._being_written = ()
        self._progress.set()
        if self._outbox.unsent:
            self._write_soon()

    async def _watch(self) -> None:
        end = self._call.end
        await end.wait_closing()
        raise end.refusal()

    async def _read(self) -> None:
        while await self._begin_calls():
            pass
        while self._running or self._unsent:
            await self._wait_for_progress()
        self._end()

    async def _begin_calls(self) -> bool:
        if (message := await next_request(self._context)) is None:
            return False
        for index, call in enumerate(message.calls):
            if index:
                await give_way(Work.WRITE)
            while len(self._unsent) >= UNSENT_REPLIES_MAX:
                await self._wait_for_progress()
            self._begin(call)
        return True

    async def _wait_for_progress(self) -> None:
        self._progress.clear()
        await self._progress.wait()

    def _begin(self, call: pb.KeyCalls.Call) -> None:
        number, kind = call.number, call.WhichOneof("request")
        if kind == "cancel":
            if number in self._running:
                self._running[number].cancel()
            return
        if kind is None or number in self._running or number in self._unsent:
            raise InvalidRequestError(
                f"call {number} has no request, or its number is in use; give each call one "
                "request and a new number"
            )
        reservation = self._memory.reservation(copies=RESPONSE_COPIES)
        if len(self._running) >= STREAM_CALLS_MAX:
            error = ThrottlingQuotaExceededError(
                f"the stream has {STREAM_CALLS_MAX} calls in progress; retry when some have ended"
            )
            self._reply(number, {"error": to_message(error)}, reservation)
            return
        # A part keeps its whole message in memory, and a wait may be long.
        request = deepcopy(call.wait) if kind == "wait" else getattr(call, kind)
        serving = self._serve(number, kind, request, reservation)
        task = self._running[number] = start_scheduled(serving, _METHODS[kind][1])
        task.add_done_callback(partial(self._ended, number, reservation))

    async def _serve(self, number: int, kind: str, request: object, memory: Reservation) -> None:
        began_s = time.perf_counter()
        try:
            reply = {kind: await _METHODS[kind][0](self._keys, request, memory)}
        except OttlaError as error:
            reply = {"error": to_message(error)}
        self._reply(number, reply, memory)
        if kind != "wait":
            self._call.answered(time.perf_counter() - began_s)

    def _reply(self, number: int, reply: dict[str, Any], reservation: Reservation) -> None:
        self._unsent[number] = reservation
        self._outbox.put(number, reply, _REPLY_BYTES + reservation.held_bytes)
        if len(self._running) > 1:
            self._write_soon()
        else:
            self._write()

    def _ended(self, number: int, reservation: Reservation, task: asyncio.Task[None]) -> None:
        del self._running[number]
        if number not in self._unsent:
            reservation.release()
            self._progress.set()
            self._end_if_failed(task)

    def _end_if_failed(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self._end(error)

    def _end(self, error: BaseException | None = None) -> None:
        self._failure = self._failure or error
        self._outbox.end()
        self._has_ended.set()
