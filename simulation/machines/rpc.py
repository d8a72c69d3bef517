"""The subset of gRPC that brokers and production clients use, on links of the simulated network.

All calls on a channel share its one connection: messages are encoded and arrive in order after a
delay, and all calls end when the connection does. A channel connects on first use, and backs off
briefly after a failed attempt or a broken connection.

::

    (open, call, method)          ──►
    (message, call, bytes)        ──►  ◄──  (message, call, bytes)
    (cancel, call)                ──►  ◄──  (status, call, code, details)
"""

import asyncio
import inspect
from collections import deque
from collections.abc import AsyncIterator, Callable, Coroutine
from itertools import count
from typing import Any, Final, NamedTuple, NoReturn, cast

import grpc

from ottla.cluster.rpc.channels import BrokerChannels
from ottla.common.config.addresses import Address
from ottla.common.runtime.tasks import TaskSupervisor
from simulation.machines.network import CallFate, LinkEnd, Network, UnaryCall
from simulation.machines.process import Process

RPC: Final = "rpc"
"""The service that links of channels ask for."""

FOLLOW: Final = "follow"
"""The service that links of followers ask for; see :mod:`simulation.machines.follow`."""

PORT: Final = 7_000
"""The port of broker 0; the other brokers have the following ports."""

BACKOFF_MIN_MS: Final = 50
BACKOFF_MAX_MS: Final = 500

_EOF: Final = grpc.aio.EOF  # type: ignore[attr-defined]  # not in the stubs

Decode = Callable[[bytes], object]
Encode = Callable[[Any], bytes]
Trailers = tuple[tuple[str, str | bytes], ...]


class Opened(NamedTuple):
    """A call begins."""

    call: int
    method: str


class Sent(NamedTuple):
    """A message of a call, in either direction."""

    call: int
    message: bytes


class Cancelled(NamedTuple):
    """The caller ends a call."""

    call: int


class Ended(NamedTuple):
    """The server ends a call."""

    call: int
    code: grpc.StatusCode
    details: str
    trailers: Trailers = ()


class _Inbox:
    """What has arrived for one end of a call, and its end."""

    def __init__(self) -> None:
        self._messages: deque[object] = deque()
        self._status: Ended | None = None
        self._changed = asyncio.Event()

    @property
    def status(self) -> Ended | None:
        return self._status

    def put(self, message: object) -> None:
        self._messages.append(message)
        self._changed.set()

    def end(self, status: Ended) -> None:
        if self._status is None:
            self._status = status
            self._changed.set()

    async def read(self) -> object:
        while not self._messages:
            if self._status is not None:
                return _EOF
            self._changed.clear()
            await self._changed.wait()
        return self._messages.popleft()


def address_of(number: int) -> Address:
    """Return where a broker is."""
    return Address(f"broker{number}", PORT + number)


# --- The caller ---------------------------------------------------------------------


class SimulatedCall:
    """A call, as its caller has it: what is used of ``grpc.aio.StreamStreamCall``."""

    def __init__(
        self, channel: SimulatedChannel, number: int, method: str, encode: Encode, decode: Decode
    ) -> None:
        """Begin when the channel does."""
        self.number: Final = number
        self.method: Final = method
        self._channel = channel
        self._encode = encode
        self._decode = decode
        self._inbox = _Inbox()
        self._ended = asyncio.Event()

    def __aiter__(self) -> AsyncIterator[object]:
        return self._responses()

    async def _responses(self) -> AsyncIterator[object]:
        while (message := await self.read()) is not _EOF:
            yield message

    async def read(self) -> object:
        """Return the next message, or the end; raise what the call failed with."""
        message = await self._inbox.read()
        if message is _EOF:
            self._raise_unless_ok()
            return message
        return self._decode(cast("bytes", message))

    async def write(self, message: object) -> None:
        """Send a message."""
        if self.done():
            raise asyncio.InvalidStateError("the call has ended")
        self._channel.send(Sent(self.number, self._encode(message)))

    def done(self) -> bool:
        """Whether it has ended."""
        return self._inbox.status is not None

    async def code(self) -> grpc.StatusCode:
        """Wait for its end, and return how it ended."""
        await self._ended.wait()
        assert self._inbox.status is not None
        return self._inbox.status.code

    async def details(self) -> str:
        """Wait for its end, and return the reason."""
        await self._ended.wait()
        assert self._inbox.status is not None
        return self._inbox.status.details

    def cancel(self) -> None:
        """End it."""
        if not self.done():
            self._channel.cancel(self)
            self.end(Ended(self.number, grpc.StatusCode.CANCELLED, "cancelled here"))

    # --- For the channel ---

    def arrived(self, message: bytes) -> None:
        """Take a message."""
        self._inbox.put(message)

    def end(self, status: Ended) -> None:
        """Learn of the end."""
        self._inbox.end(status)
        self._ended.set()

    def _raise_unless_ok(self) -> None:
        status = self._inbox.status
        assert status is not None
        if status.code is not grpc.StatusCode.OK:
            raise _error(status.code, status.details, status.trailers)


def _error(code: grpc.StatusCode, details: str, trailers: Trailers = ()) -> grpc.aio.AioRpcError:
    return grpc.aio.AioRpcError(
        code, grpc.aio.Metadata(), grpc.aio.Metadata(*trailers), details, None
    )


class SimulatedChannel:
    """A channel to one broker: what is used of ``grpc.aio.Channel``."""

    def __init__(self, network: Network, process: Process, target: int) -> None:
        """Connect ``process`` to broker ``target`` when there is a reason."""
        self._network = network
        self._process = process
        self._target = target
        self._end: LinkEnd | None = None
        self._state = grpc.ChannelConnectivity.IDLE
        self._changed = asyncio.Event()
        self._numbers = count(1)
        self._calls: dict[int, SimulatedCall] = {}
        self._unsent: deque[Opened | Sent] = deque()
        self._patient: set[int] = set()
        """The calls that wait for a connection, however often an attempt fails."""

    # --- The connection ---

    def get_state(self, *, try_to_connect: bool = False) -> grpc.ChannelConnectivity:
        """Return how the connection is."""
        if try_to_connect and self._state is grpc.ChannelConnectivity.IDLE:
            self._connect()
        return self._state

    async def wait_for_state_change(self, last: grpc.ChannelConnectivity) -> None:
        """Wait until it is otherwise."""
        while self._state is last:
            await self._changed.wait()

    async def channel_ready(self) -> None:
        """Wait until there is a connection, however long."""
        while (state := self.get_state(try_to_connect=True)) is not _READY:
            await self.wait_for_state_change(state)

    async def close(self, _grace_s: float | None = None) -> None:
        """End the connection and its calls."""
        if self._end is not None:
            self._end.close()
            self._broke()

    def _be(self, state: grpc.ChannelConnectivity) -> None:
        self._state = state
        changed, self._changed = self._changed, asyncio.Event()
        changed.set()

    def _connect(self) -> None:
        self._be(grpc.ChannelConnectivity.CONNECTING)
        self._network.dial(
            self._process,
            self._target,
            service=RPC,
            hello=None,
            opened=self._opened,
            failed=self._failed,
        )

    def _opened(self, end: LinkEnd) -> None:
        self._end = end
        end.on_message = self._arrived
        end.on_end = self._broke
        while self._unsent:
            end.send(self._unsent.popleft())
        self._patient.clear()
        self._be(_READY)

    def _failed(self) -> None:
        self._be(grpc.ChannelConnectivity.TRANSIENT_FAILURE)
        for call in [call for call in self._calls.values() if call.number not in self._patient]:
            self._end_call(call, "failed to connect")
        delay_ms = self._process.world.between(BACKOFF_MIN_MS, BACKOFF_MAX_MS)
        self._process.after(delay_ms, "reconnect", self._connect)

    def _broke(self) -> None:
        self._end = None
        self._be(grpc.ChannelConnectivity.IDLE)
        for call in list(self._calls.values()):
            self._end_call(call, "the connection broke")

    def _end_call(self, call: SimulatedCall, why: str) -> None:
        del self._calls[call.number]
        self._unsent = deque(each for each in self._unsent if each.call != call.number)
        call.end(Ended(call.number, grpc.StatusCode.UNAVAILABLE, why))

    # --- Calls ---

    def stream_stream(
        self,
        method: str,
        request_serializer: Encode,
        response_deserializer: Decode,
        **_: object,
    ) -> Callable[..., SimulatedCall]:
        """Return what makes calls of a method."""

        def begin(
            request_iterator: object = None, *, wait_for_ready: bool = False
        ) -> SimulatedCall:
            assert request_iterator is None, "messages are written"
            return self._begin(
                method, request_serializer, response_deserializer, patient=wait_for_ready
            )

        return begin

    def unary_stream(
        self, method: str, request_serializer: Encode, response_deserializer: Decode, **_: object
    ) -> Callable[..., SimulatedCall]:
        """Return what makes calls of a method with one request and many responses."""

        def begin(request: object) -> SimulatedCall:
            call = self._begin(method, request_serializer, response_deserializer, patient=False)
            if not call.done():
                self.send(Sent(call.number, request_serializer(request)))
            return call

        return begin

    def unary_unary(
        self,
        method: str,
        request_serializer: Encode = bytes,
        response_deserializer: Decode = bytes,
        **_: object,
    ) -> Callable[..., object]:
        """Return what makes calls of a method with one message each way."""

        async def ask(request: object, *, timeout: float) -> object:  # noqa: ASYNC109 -- as gRPC
            fate = CallFate.DELIVERED
            if self._network.call_fate is not None and self._end is not None:
                encoded = request_serializer(request)
                fate = self._network.call_fate(
                    UnaryCall(self._process.number, self._target, method, encoded)
                )
            if fate is CallFate.DELIVERED:
                return await deliver(request, timeout)
            if fate is CallFate.RESPONSE_LOST:
                await deliver(request, timeout)
            await asyncio.sleep(self._process.world.between(1, BACKOFF_MIN_MS) / 1000)
            raise _error(grpc.StatusCode.UNAVAILABLE, "the connection broke")

        async def deliver(request: object, timeout_s: float) -> object:
            call = self._begin(method, request_serializer, response_deserializer, patient=False)
            try:
                async with asyncio.timeout(timeout_s):
                    if not call.done():  # else reading raises why
                        await call.write(request)
                    return await call.read()
            except TimeoutError:
                raise _error(grpc.StatusCode.DEADLINE_EXCEEDED, "no answer") from None
            finally:
                call.cancel()

        return ask

    def _begin(
        self, method: str, encode: Encode, decode: Decode, *, patient: bool
    ) -> SimulatedCall:
        call = SimulatedCall(self, next(self._numbers), method, encode, decode)
        self._calls[call.number] = call
        if patient:
            self._patient.add(call.number)
        self.send(Opened(call.number, method))
        self.get_state(try_to_connect=True)
        if self._state is grpc.ChannelConnectivity.TRANSIENT_FAILURE and not patient:
            self._end_call(call, "failed to connect")
        return call

    def send(self, message: Opened | Sent) -> None:
        """Send something of a call, now or when there is a connection."""
        if self._end is None:
            self._unsent.append(message)
        else:
            self._end.send(message)

    def cancel(self, call: SimulatedCall) -> None:
        """End a call from here."""
        del self._calls[call.number]
        if self._end is None:
            self._unsent = deque(each for each in self._unsent if each.call != call.number)
        else:
            self._end.send(Cancelled(call.number))

    def _arrived(self, message: object) -> None:
        assert isinstance(message, Sent | Ended), message
        call = self._calls.get(message.call)
        if call is None:
            return  # cancelled meanwhile
        if isinstance(message, Sent):
            call.arrived(message.message)
        else:
            del self._calls[call.number]
            call.end(message)


_READY: Final = grpc.ChannelConnectivity.READY


class SimulatedChannels(BrokerChannels):
    """The channels of one broker."""

    def __init__(self, network: Network, process: Process) -> None:
        """Begin without connections."""
        super().__init__()
        self._network = network
        self._process = process
        self._simulated: dict[Address, SimulatedChannel] = {}

    def to(self, address: Address) -> grpc.aio.Channel:
        """Return the channel to ``address``."""
        channel = self._simulated.get(address)
        if channel is None:
            channel = SimulatedChannel(self._network, self._process, address.port - PORT)
            self._simulated[address] = channel
        return cast("grpc.aio.Channel", channel)

    async def current(self, address: Address) -> grpc.aio.Channel:
        """Return the same: names do not change what they stand for."""
        return self.to(address)


# --- The server ---------------------------------------------------------------------


class SimulatedContext:
    """A call, as its server has it: what is used of ``grpc.aio.ServicerContext``."""

    def __init__(self, end: LinkEnd, number: int, handler: grpc.RpcMethodHandler[Any, Any]) -> None:
        """Serve call ``number`` of a connection."""
        self._end = end
        self._number = number
        self._handler = handler
        self._inbox = _Inbox()
        self.status = Ended(number, grpc.StatusCode.OK, "")

    def arrived(self, message: bytes) -> None:
        """Take a message."""
        self._inbox.put(message)

    async def read(self) -> object:
        """Return the next message."""
        decode = self._handler.request_deserializer
        assert decode is not None
        return decode(cast("bytes", await self._inbox.read()))

    async def requests(self) -> AsyncIterator[object]:
        """Yield one message after another."""
        while True:
            yield await self.read()

    async def write(self, message: object) -> None:
        """Send a message."""
        encode = self._handler.response_serializer
        assert encode is not None
        encoded = message if isinstance(message, bytes) else encode(message)
        self._end.send(Sent(self._number, encoded))

    def add_done_callback(self, callback: Callable[[object], None]) -> None:
        """Call ``callback`` when the call has ended."""
        task = asyncio.current_task()
        assert task is not None
        task.add_done_callback(callback)

    async def abort(
        self, code: grpc.StatusCode, details: str = "", trailing_metadata: Trailers = ()
    ) -> NoReturn:
        """End the call with a status."""
        self.status = Ended(self._number, code, details, trailing_metadata)
        raise grpc.aio.AbortError

    def auth_context(self) -> dict[str, list[bytes]]:
        """Return that there is no TLS."""
        return {}

    def invocation_metadata(self) -> Trailers:
        """Return that the call has no proof."""
        return ()

    def peer(self) -> str:
        """Return the caller's address."""
        return f"{self._end.peer.process.name}:0"


class SimulatedServer:
    """Serves calls of one broker: what is used of ``grpc.aio.Server``."""

    def __init__(
        self, tasks: TaskSupervisor, follow: Callable[[LinkEnd], Coroutine[object, object, None]]
    ) -> None:
        """Serve only the links of followers yet, by ``follow``; each call is one of ``tasks``."""
        self._tasks = tasks
        self._follow = follow
        self._ends: list[LinkEnd] = []
        self._is_closed = False
        self._methods: dict[str, grpc.RpcMethodHandler[Any, Any]] = {}

    def add_generic_rpc_handlers(self, handlers: object) -> None:
        """Take note of a service in the older way, which says the same."""

    def add_registered_method_handlers(
        self, service: str, handlers: dict[str, grpc.RpcMethodHandler[Any, Any]]
    ) -> None:
        """Serve a service."""
        self._methods |= {f"/{service}/{name}": handler for name, handler in handlers.items()}

    def accept(self, service: str, end: LinkEnd) -> None:
        """Serve the calls of one more connection, unless the server has stopped."""
        if self._is_closed:
            end.close()
            return
        if service == FOLLOW:
            self._tasks.run(service, self._follow(end))
            return
        calls: dict[int, tuple[SimulatedContext, asyncio.Task[None]]] = {}
        self._ends.append(end)

        def arrived(message: object) -> None:
            match message:
                case Opened():
                    handler = self._methods[message.method]
                    context = SimulatedContext(end, message.call, handler)
                    task = self._tasks.run(message.method, _serve(end, context, handler))
                    calls[message.call] = context, task
                    task.add_done_callback(lambda _: calls.pop(message.call))
                case Sent() if message.call in calls:
                    calls[message.call][0].arrived(message.message)
                case Cancelled() if message.call in calls:
                    calls[message.call][1].cancel()

        def ended() -> None:
            self._ends.remove(end)
            for _, task in list(calls.values()):
                task.cancel()

        end.on_message = arrived
        end.on_end = ended

    def close(self) -> None:
        """End all connections, and accept no more."""
        self._is_closed = True
        for end in self._ends:
            end.close()


async def _serve(
    end: LinkEnd, context: SimulatedContext, handler: grpc.RpcMethodHandler[Any, Any]
) -> None:
    try:
        if handler.unary_unary is not None:
            request = await context.read()
            await context.write(await handler.unary_unary(request, cast("Any", context)))
        elif handler.unary_stream is not None:
            await cast("Any", handler.unary_stream)(await context.read(), context)
        else:
            assert handler.stream_stream is not None
            requests = cast("Any", context.requests())
            served: Any = handler.stream_stream(requests, cast("Any", context))
            if inspect.isasyncgen(served):
                async for response in served:
                    await context.write(response)
            else:
                await served
    except grpc.aio.AbortError:
        pass
    end.send(context.status)
