"""The leader's end of ``Follow`` on the gRPC port, which grpcio serves.

Followers come here if the leader has no replication port, if a firewall blocks it, or if they are
older than 0.7.0. Messages pass as bytes, so the generated stubs are not used.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import grpc

from ottla.cluster.replicas.replication.follow_call import Handle, leave_to_task
from ottla.cluster.replicas.replication.follower_streams import FollowerStreams
from ottla.common.grpc.errors import abort
from ottla.common.grpc.streams import WRITE_ENDS_MS
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.security.identity import check_broker
from ottla.model.errors import OttlaError
from ottla.v1.replication_pb2 import DESCRIPTOR

if TYPE_CHECKING:
    FollowContext = grpc.aio.ServicerContext[bytes, bytes]

_SERVICE: Final = DESCRIPTOR.services_by_name["Replication"].full_name


class ReplicationServicer:
    """Hands calls to the streams; see ``proto/internal/ottla/v1/replication.proto``."""

    def __init__(self, streams: FollowerStreams) -> None:
        """Serve followers by ``streams``."""
        self._streams = streams

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        handlers = {
            "Follow": grpc.stream_stream_rpc_method_handler(
                self._follow, request_deserializer=bytes, response_serializer=bytes
            )
        }
        server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(_SERVICE, handlers),))
        server.add_registered_method_handlers(_SERVICE, handlers)  # type: ignore[attr-defined]

    async def _follow(self, request_iterator: AsyncIterator[bytes], context: FollowContext) -> None:
        """Serve one follower until it ends the call."""
        call = _GrpcioCall(request_iterator, context)
        try:
            try:
                check_caller = partial(check_broker, context.auth_context())
                await self._streams.serve(call, check_caller=check_caller)
                await call.finish()
            except OttlaError as error:
                await call.finish()
                await abort(context, error)
        finally:
            call.cancel()


class _GrpcioCall:
    """A :class:`FollowCall`, whose own task writes."""

    def __init__(self, requests: AsyncIterator[bytes], context: FollowContext) -> None:
        self._requests = requests
        self._context = context
        self._unsent: deque[bytes] = deque()
        self._has_unsent = asyncio.Event()
        self._is_idle = asyncio.Event()
        self._is_idle.set()
        # A write fails only if the call has ended, which its reader sees too.
        self._writer = may_go_unretrieved(asyncio.create_task(self._write()))

    def send(self, message: bytes) -> None:
        self._unsent.append(message)
        self._is_idle.clear()
        self._has_unsent.set()

    async def writable(self) -> None:
        await self._is_idle.wait()

    async def receive(self, handle: Handle = leave_to_task) -> memoryview | None:
        while (request := await anext(self._requests, None)) is not None:
            if not handle(message := memoryview(request)):
                return message
        return None

    async def finish(self) -> None:
        """Wait for a write that has begun; see :mod:`ottla.common.grpc.streams`."""
        self._unsent.clear()
        with suppress(TimeoutError):
            async with asyncio.timeout(WRITE_ENDS_MS / 1000):
                await self.writable()

    def cancel(self) -> None:
        self._writer.cancel()

    async def _write(self) -> None:
        while True:
            await self._has_unsent.wait()
            while self._unsent:
                await self._context.write(self._unsent.popleft())
            self._has_unsent.clear()
            self._is_idle.set()
