"""A channel of grpcio whose calls have the client's headers, and whose connections are prepared.

grpcio reconnects on its own, with the credentials that a channel was made with. So each call checks
the channel's state. If that is connected and has its :class:`~ottla.client.identity.Proof`, the
call is grpcio's own. Otherwise it first waits for the proof, on a new channel if the TLS files have
changed, or if the old one leads to another cluster: its host name is then resolved again.

gRPC's own interceptors change what a streaming call can do, and its call credentials need TLS even
on the loopback interface.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, Final, Self
from weakref import WeakSet

import grpc

from ottla.client.addresses import Address
from ottla.client.authorization import Authorization
from ottla.client.identity import PROOF_PATH, ClusterIdentity, Proof
from ottla.client.rpc import NotSentError, Status, StatusError, call_errors
from ottla.client.tls_files import TlsFiles
from ottla.runtime.futures import may_go_unretrieved
from ottla.v1.cluster_pb2 import DescribeClusterRequest, DescribeClusterResponse

Call = Any
"""Any kind of grpcio's calls."""

_EOF: Final = grpc.aio.EOF  # type: ignore[attr-defined]  # not in the stubs
_READY: Final = grpc.ChannelConnectivity.READY


class _Underlying:
    """One channel of grpcio."""

    def __init__(self, channel: grpc.aio.Channel, credentials: object) -> None:
        self.channel = channel
        self.credentials = credentials
        self.methods: dict[object, Callable[..., Call]] = {}
        self.calls: WeakSet[Call] = WeakSet()
        self.is_foreign = False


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
        self._make = make
        self._tls = tls
        self._identity = identity
        self._authorization = authorization
        self._fixed = () if client_id is None else (("client-id-bin", client_id.encode()),)
        self._proof = Proof(identity, address, self._ask)
        credentials = self._credentials()
        self._current = _Underlying(make(credentials), credentials)
        self._replaced: list[_Underlying] = []
        """The channels that were replaced, and only finish their calls."""
        self._is_closed = False
        self._describe = self._starter(
            "unary_unary",
            PROOF_PATH,
            request_serializer=DescribeClusterRequest.SerializeToString,
            response_deserializer=DescribeClusterResponse.FromString,
        )
        self.unary_stream = partial(self._streaming, "unary_stream")
        self.stream_stream = partial(self._streaming, "stream_stream")

    def unary_unary(self, path: str, **conversions: object) -> Callable[..., Any]:
        """Return a function that sends one request, and whose result is awaited."""
        start = self._starter("unary_unary", path, **conversions)

        async def later(request: object, timeout_s: float | None) -> object:
            try:
                async with asyncio.timeout(timeout_s) as limit:
                    await self._prepare(path)
            except TimeoutError:
                raise StatusError(Status.DEADLINE_EXCEEDED) from None
            if (deadline_s := limit.when()) is not None:
                timeout_s = max(0.001, deadline_s - asyncio.get_running_loop().time())
            return await start(request, timeout=timeout_s)

        def call(request: object, *, timeout: float | None = None) -> object:
            if self._is_prepared():
                return start(request, timeout=timeout)
            return later(request, timeout)

        return call

    async def close(self, _grace: None = None) -> None:
        """End all calls, and disconnect."""
        self._is_closed = True
        for each in (*self._replaced, self._current):
            await each.channel.close(None)

    def _streaming(self, kind: str, path: str, **conversions: object) -> Callable[..., Call]:
        start = self._starter(kind, path, **conversions)

        def call(*arguments: object, **options: object) -> Call:
            if self._is_prepared():
                return start(*arguments, **options)
            return _LaterStream(self._prepare(path), partial(start, *arguments, **options))

        return call

    def _starter(self, kind: str, path: str, **conversions: object) -> Callable[..., Call]:
        """Return a function that starts a call at once, on the channel that is current then."""
        key = kind, path, *conversions.values()

        def start(*arguments: object, **options: object) -> Call:
            if self._is_closed:
                raise _stopped()
            current = self._current
            if (method := current.methods.get(key)) is None:
                method = current.methods[key] = getattr(current.channel, kind)(path, **conversions)
            metadata: tuple[tuple[str, str | bytes], ...] = self._fixed + self._identity.headers
            if self._authorization is not None:
                metadata += (("authorization", self._authorization.header),)
            call = method(*arguments, metadata=metadata, **options)
            current.calls.add(call)
            return call

        return start

    def _is_prepared(self) -> bool:
        if self._is_closed or self._current.channel.get_state() is not _READY:
            self._proof.revoke()
        return self._proof.is_valid

    async def _prepare(self, path: str) -> None:
        if not self._identity.cluster_id:
            await self._replace_if_outdated()
        try:
            await self._proof.obtain(path)
        except NotSentError:
            self._current.is_foreign = True
            raise

    async def _ask(
        self, request: DescribeClusterRequest, timeout_s: float
    ) -> DescribeClusterResponse | None:
        await self._replace_if_outdated()
        try:
            return await self._describe(request, timeout=timeout_s)  # type: ignore[no-any-return]
        except grpc.aio.AioRpcError as error:
            is_local = error.code() is grpc.StatusCode.UNAVAILABLE and not error.trailing_metadata()
            if self._tls is None or not is_local:
                raise
            text = self._tls.explained(error.details() or "")
            raise StatusError(Status.UNAVAILABLE, text) from error

    def _credentials(self) -> grpc.ChannelCredentials | None:
        return None if self._tls is None else self._tls.current()

    async def _replace_if_outdated(self) -> None:
        credentials, old = self._credentials(), self._current
        if self._is_closed or not (old.is_foreign or old.credentials is not credentials):
            return
        self._current = _Underlying(self._make(credentials), credentials)
        self._replaced.append(old)
        for each in [each for each in self._replaced if all(one.done() for one in each.calls)]:
            self._replaced.remove(each)
            await each.channel.close(None)


class UnprovenChannel(GrpcioChannel):
    """A channel for a call that needs no proof of the cluster's id.

    Brokers that ignore the cluster's id do not have that call.
    """

    async def connect(self) -> None:
        """Wait until the channel is connected."""
        await self._current.channel.channel_ready()

    def _is_prepared(self) -> bool:
        return True


class _LaterStream:
    """A call with a stream of responses, which starts when its connection is prepared."""

    def __init__(self, preparing: Coroutine[Any, Any, None], start: Callable[[], Call]) -> None:
        self._start = start
        self._call: Call = None
        self._failure: BaseException | None = None
        self._preparing = may_go_unretrieved(asyncio.create_task(preparing))
        self._preparing.add_done_callback(self._prepared)
        self._is_decided = asyncio.Event()

    def _prepared(self, preparing: asyncio.Future[None]) -> None:
        self._failure = self._failure or (
            _stopped() if preparing.cancelled() else preparing.exception()
        )
        try:
            if self._failure is None:
                self._call = self._start()
        except call_errors() as error:
            self._failure = error
        finally:
            self._is_decided.set()

    async def is_connected(self) -> bool:
        """Wait until a request can leave the process, or the call has ended; return which."""
        await self._is_decided.wait()
        return self._failure is None

    async def _started(self) -> Call:
        await self._is_decided.wait()
        if self._failure is not None:
            raise self._failure
        return self._call

    async def write(self, request: object) -> None:
        await (self._call or await self._started()).write(request)

    async def done_writing(self) -> None:
        await (self._call or await self._started()).done_writing()

    async def read(self) -> object:
        return await (self._call or await self._started()).read()

    def cancel(self) -> None:
        if self._call is not None:
            self._call.cancel()
        else:
            self._failure = self._failure or _stopped()
            self._preparing.cancel()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> object:
        if (response := await (self._call or await self._started()).read()) is _EOF:
            raise StopAsyncIteration
        return response


def _stopped() -> StatusError:
    return StatusError(Status.CANCELLED, "the client was stopped")
