"""A channel of grpcio whose calls have the client's headers, and do not outlive the channel.

grpcio reconnects on its own, with the credentials that a channel was made with. So a call gets a
new channel if the old one is disconnected and the TLS files have changed, or if the old one leads
to another cluster: its host name is then resolved again.

grpcio keeps a connection open for as long as a call on it exists, even a finished call of a closed
channel. So its calls never leave this module, neither as results nor in the traceback of an error.

gRPC's own interceptors change what a streaming call can do, and its call credentials need TLS even
on the loopback interface.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final, Self
from weakref import WeakSet

import grpc

from ottla.client.addresses import Address
from ottla.client.authorization import Authorization
from ottla.client.identity import ClusterIdentity
from ottla.client.rpc import Status, StatusError
from ottla.client.tls_files import TlsFiles

Call = Any
"""Any kind of grpcio's calls."""

_EOF: Final = grpc.aio.EOF  # type: ignore[attr-defined]  # not in the stubs
_READY: Final = grpc.ChannelConnectivity.READY


class _Underlying:
    """One channel of grpcio."""

    def __init__(
        self,
        channel: grpc.aio.Channel,
        address: Address,
        identity: ClusterIdentity,
        tls: TlsFiles[grpc.ChannelCredentials] | None,
        credentials: object,
    ) -> None:
        self.channel = channel
        self.credentials = credentials
        self.methods: dict[object, Callable[..., Call]] = {}
        self.calls: WeakSet[Call] = WeakSet()
        self.is_foreign = False
        self._address = address
        self._identity = identity
        self._tls = tls

    def error_for(self, error: BaseException) -> BaseException:
        """Return what a call raises instead of grpcio's error."""
        error.__traceback__ = error.__context__ = None
        if not isinstance(error, grpc.aio.AioRpcError):
            return error
        if rejection := self._identity.rejection(self._address, error):
            self.is_foreign = True
            return rejection
        is_local = error.code() is grpc.StatusCode.UNAVAILABLE and not error.trailing_metadata()
        if self._tls is not None and is_local:
            return StatusError(Status.UNAVAILABLE, self._tls.explained(error.details() or ""))
        return error


class GrpcioChannel:
    """What stubs need of a channel to one address."""

    def __init__(
        self,
        address: Address,
        make: Callable[[grpc.ChannelCredentials | None], grpc.aio.Channel],
        *,
        tls: TlsFiles[grpc.ChannelCredentials] | None,
        identity: ClusterIdentity,
        client_id: str | None,
        authorization: Authorization | None,
    ) -> None:
        self._address = address
        self._make = make
        self._tls = tls
        self._identity = identity
        self._authorization = authorization
        self._fixed = () if client_id is None else (("client-id-bin", client_id.encode()),)
        self._current = self._open()
        self._replaced: list[_Underlying] = []
        """The channels that were replaced, and only finish their calls."""
        self._streams: WeakSet[_Stream] = WeakSet()
        self._is_closed = False
        self.unary_stream = partial(self._streaming, "unary_stream")
        self.stream_stream = partial(self._streaming, "stream_stream")

    def unary_unary(self, path: str, **conversions: object) -> Callable[..., Any]:
        """Return a coroutine function that sends one request, and returns the response."""
        start = self._starter("unary_unary", path, **conversions)

        async def call(request: object, *, timeout: float | None = None) -> object:  # noqa: ASYNC109
            if self._replaced:
                await self._close_replaced()
            if self._is_closed:
                raise _stopped()
            current, meant = self._usable(), self._identity.cluster_id
            try:
                response = await start(current, request, timeout=timeout)
            except BaseException as error:  # noqa: BLE001 -- a cancellation has a traceback too
                raise current.error_for(error) from None
            self._identity.responded(self._address, meant)
            return response

        return call

    async def connect(self) -> None:
        """Wait until the channel is connected."""
        await self._current.channel.channel_ready()

    async def close(self, _grace: None = None) -> None:
        """End all calls, and disconnect."""
        self._is_closed = True
        for stream in list(self._streams):
            stream.cancel()
        for each in (*self._replaced, self._current):
            await each.channel.close(None)

    def _streaming(self, kind: str, path: str, **conversions: object) -> Callable[..., _Stream]:
        start = self._starter(kind, path, **conversions)

        def call(*arguments: object, **options: object) -> _Stream:
            if self._is_closed:
                return _Stream(_EndedCall(), self._current)
            current = self._usable()
            responded = partial(self._identity.responded, self._address, self._identity.cluster_id)
            stream = _Stream(start(current, *arguments, **options), current, responded)
            self._streams.add(stream)
            return stream

        return call

    def _starter(self, kind: str, path: str, **conversions: object) -> Callable[..., Call]:
        """Return a function that starts a call on a channel."""
        key = kind, path, *conversions.values()

        def start(current: _Underlying, *arguments: object, **options: object) -> Call:
            if (method := current.methods.get(key)) is None:
                method = current.methods[key] = getattr(current.channel, kind)(path, **conversions)
            metadata: tuple[tuple[str, str | bytes], ...] = self._fixed + self._identity.headers
            if self._authorization is not None:
                metadata += (("authorization", self._authorization.header),)
            call = method(*arguments, metadata=metadata, **options)
            current.calls.add(call)
            return call

        return start

    def _usable(self) -> _Underlying:
        """Return the current channel, after replacing it if it is outdated."""
        old, tls = self._current, self._tls
        if old.is_foreign or (
            tls is not None
            and old.channel.get_state() is not _READY
            and old.credentials is not tls.current()
        ):
            self._current = self._open()
            self._replaced.append(old)
        return self._current

    def _open(self) -> _Underlying:
        credentials = None if self._tls is None else self._tls.current()
        channel = self._make(credentials)
        return _Underlying(channel, self._address, self._identity, self._tls, credentials)

    async def _close_replaced(self) -> None:
        for each in [each for each in self._replaced if all(one.done() for one in each.calls)]:
            self._replaced.remove(each)
            await each.channel.close(None)


class _EndedCall:
    """Takes the place of a call that was cancelled."""

    async def _fail(self, *_: object) -> None:
        raise _stopped()

    read = write = done_writing = _fail

    def cancel(self) -> None:
        """Do nothing."""


class _Stream:
    """A call with a stream of responses. It is the only owner of grpcio's call."""

    def __init__(
        self, call: Call, channel: _Underlying, responded: Callable[[], None] | None = None
    ) -> None:
        self._call = call
        self._channel = channel
        self._responded = responded

    async def write(self, request: object) -> None:
        try:
            await self._call.write(request)
        except BaseException as error:  # noqa: BLE001 -- a cancellation has a traceback too
            raise self._channel.error_for(error) from None

    async def done_writing(self) -> None:
        try:
            await self._call.done_writing()
        except BaseException as error:  # noqa: BLE001 -- as above
            raise self._channel.error_for(error) from None

    async def read(self) -> object:
        return await anext(self, _EOF)

    def cancel(self) -> None:
        self._call.cancel()
        self._call = _EndedCall()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> object:
        try:
            response = await self._call.read()
        except BaseException as error:  # noqa: BLE001 -- as above
            raise self._channel.error_for(error) from None
        if self._responded is not None:
            self._responded()
            self._responded = None
        if response is _EOF:
            raise StopAsyncIteration
        return response


def _stopped() -> StatusError:
    return StatusError(Status.CANCELLED, "the client was stopped")
