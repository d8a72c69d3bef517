"""``ottla.v1.Forwarding``, both ends: one stream from a broker to each leader that it appends to.

Each message carries all runs, or all results, that accumulated while the previous one was written.
A stream is opened for its first run, and closed when it has been idle for a while. When it breaks,
its runs fail with a transient error, and the next run opens another.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING, Final, TypeAlias
from uuid import UUID

import grpc

from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.forwarding.leader import RUN_COMMIT_TIMEOUT_MS, Leader, Run
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.config.addresses import Address
from ottla.grpc_common.errors import abort, to_message
from ottla.model.errors import (
    BrokerNotAvailableError,
    InvalidRequestError,
    OttlaError,
    Result,
    UnsupportedVersionError,
    error_for,
)
from ottla.model.ids import BrokerId, LeaderEpoch, Offset, TopicId, TopicPartition
from ottla.model.limits import MIB
from ottla.security.identity import check_broker
from ottla.v1 import forwarding_pb2 as pb
from ottla.v1 import forwarding_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.grpc_common.errors import Context

    Call = grpc.aio.StreamStreamCall[pb.ForwardRequest, pb.ForwardResponse]

MESSAGE_BYTES_MAX: Final = 2 * MIB
"""Batches in one message, unless its first run is larger."""

RUN_RESPONSE_TIMEOUT_MS: Final = RUN_COMMIT_TIMEOUT_MS + 2_000
"""A stream that has not responded to a run within this time is broken."""

STREAM_IDLE_MS: Final = 30_000
"""An unused stream is closed after this time, which is longer than any run waits."""

_Results: TypeAlias = Sequence[Result[PartitionAppended]]


class RemoteLeaders:
    """This broker's streams to other leaders. Used on one event loop."""

    def __init__(
        self,
        channels: BrokerChannels,
        address_of: Callable[[BrokerId], Address],
        *,
        broker_id: BrokerId,
    ) -> None:
        """``address_of`` raises :exc:`BrokerNotAvailableError` for an unknown broker."""
        self._channels = channels
        self._address_of = address_of
        self._broker_id = broker_id
        self._streams: dict[BrokerId, _Stream] = {}
        self._tasks: asyncio.TaskGroup | None = None

    async def run(self) -> None:
        """Keep streams open until cancelled; :meth:`at` works only meanwhile."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            try:
                await asyncio.Event().wait()
            finally:
                self._tasks = None

    def at(self, leader: BrokerId) -> Leader:
        """Return the stream to a broker, for one run."""
        stream = self._streams.get(leader)
        if stream is None or stream.failure is not None:
            stream = self._streams[leader] = _Stream(self._broker_id)
            if self._tasks is None:
                stream.end(BrokerNotAvailableError("this broker is starting or stopping"))
            else:
                self._tasks.create_task(self._keep(stream, leader))
        return stream

    async def _keep(self, stream: _Stream, leader: BrokerId) -> None:
        try:
            channel = await self._channels.current(self._address_of(leader))
            await stream.exchange(pb_grpc.ForwardingStub(channel).Forward(None))
        except OttlaError as error:
            stream.end(error)
        finally:
            stream.end(BrokerNotAvailableError(f"the stream to broker {leader} has ended"))


class _Stream:
    """The runs of one call; a :class:`~ottla.cluster.forwarding.leader.Leader`."""

    def __init__(self, broker_id: BrokerId) -> None:
        self._broker_id = broker_id
        self._numbers = count(1)
        self._unsent: dict[int, Run] = {}
        self._waiting: dict[int, asyncio.Future[Result[_Results]]] = {}
        self._wake = asyncio.Event()
        self._call: Call | None = None
        self.failure: OttlaError | None = None

    async def append(self, run: Run) -> _Results:
        results: Result[_Results] | None = self.failure
        if results is None:
            number, loop = next(self._numbers), asyncio.get_running_loop()
            self._unsent[number] = run
            responded = self._waiting[number] = loop.create_future()
            timer = loop.call_later(RUN_RESPONSE_TIMEOUT_MS / 1000, self._time_out)
            self._wake.set()
            try:
                results = await responded
            finally:
                timer.cancel()
                self._unsent.pop(number, None)
                del self._waiting[number]
        return [results] * len(run.batches) if isinstance(results, OttlaError) else results

    def end(self, error: OttlaError) -> None:
        """End the call, and fail its runs with the first reason."""
        if self.failure is None:
            self.failure = error.with_traceback(None)
            for responded in self._waiting.values():
                if not responded.done():
                    responded.set_result(error)
            self._wake.set()
        if self._call is not None:
            self._call.cancel()

    def _time_out(self) -> None:
        self.end(
            BrokerNotAvailableError(
                f"the leader did not respond within {RUN_RESPONSE_TIMEOUT_MS} ms"
            )
        )

    async def exchange(self, call: Call) -> None:
        """Write and read until the call ends or is idle."""
        self._call = call
        async with asyncio.TaskGroup() as tasks:
            reading = tasks.create_task(self._read(call))
            with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):  # reading says why
                await self._write(call)
                reading.cancel()

    async def _write(self, call: Call) -> None:
        while self.failure is None:
            if self._unsent:
                await call.write(self._next_request())
                continue
            self._wake.clear()
            try:
                async with asyncio.timeout(STREAM_IDLE_MS / 1000):
                    await self._wake.wait()
            except TimeoutError:
                self.end(BrokerNotAvailableError("the stream was closed because it was idle"))

    def _next_request(self) -> pb.ForwardRequest:
        request = pb.ForwardRequest(broker_id=self._broker_id)
        size_bytes = 0
        for number, run in list(self._unsent.items()):
            size_bytes += sum(map(len, run.batches))
            if request.runs and size_bytes > MESSAGE_BYTES_MAX:
                break
            del self._unsent[number]
            request.runs.add(
                number=number,
                topic=run.topic_partition.topic,
                partition=run.topic_partition.partition,
                topic_id=run.topic_id.bytes,
                leader_epoch=run.leader_epoch,
                batches=run.batches,
                in_wave=run.in_wave,
            )
        return request

    async def _read(self, call: Call) -> None:
        try:
            async for response in call:
                for run in response.runs:
                    responded = self._waiting.get(run.number)
                    if responded is not None and not responded.done():
                        responded.set_result(list(map(_result, run.results)))
        except grpc.aio.AioRpcError as error:
            self.end(_failure(error))
        finally:
            self.end(BrokerNotAvailableError("the leader ended the stream"))


def _failure(error: grpc.aio.AioRpcError) -> OttlaError:
    if error.code() is grpc.StatusCode.UNIMPLEMENTED:
        return UnsupportedVersionError(
            "the partition's leader runs a version before 0.3.0, which does not accept forwarded "
            "records; upgrade all brokers"
        )
    return BrokerNotAvailableError(f"{error.code().name}: {error.details()}")


def _result(result: pb.ForwardResponse.Result) -> Result[PartitionAppended]:
    if result.HasField("error"):
        return error_for(result.error.code, result.error.message)
    return PartitionAppended(
        Offset(result.base_offset),
        Offset(result.end_offset),
        result.log_append_time_ms,
        Offset(result.log_start_offset),
        result.is_repeat,
    )


class ForwardingServicer(pb_grpc.ForwardingServicer):
    """Serves other brokers. Each bounds the runs that it has in flight."""

    def __init__(self, leader: Leader) -> None:
        self._leader = leader
        self._calls: dict[_ServedCall, None] = {}
        self._is_closed = False

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_ForwardingServicer_to_server(self, server)

    def close(self) -> None:
        """End all calls, so that the server can stop at once."""
        self._is_closed = True
        for call in self._calls:
            call.end()

    async def Forward(  # type: ignore[override]  # it writes its responses
        self, request_iterator: AsyncIterator[pb.ForwardRequest], context: Context
    ) -> None:
        if self._is_closed:
            return
        call = _ServedCall(self._leader, context)
        self._calls[call] = None
        try:
            await call.serve(request_iterator)
        finally:
            del self._calls[call]
        if call.rejection is not None:
            await abort(context, call.rejection)


class _ServedCall:
    def __init__(self, leader: Leader, context: Context) -> None:
        self._leader = leader
        self._context = context
        self._response = pb.ForwardResponse()
        self._wake = asyncio.Event()
        self._running: dict[asyncio.Task[None], None] = {}
        self._has_ended = False
        self.rejection: OttlaError | None = None

    def end(self) -> None:
        self._has_ended = True
        self._wake.set()

    async def serve(self, requests: AsyncIterator[pb.ForwardRequest]) -> None:
        async with asyncio.TaskGroup() as tasks:
            reading = tasks.create_task(self._read(requests, tasks))
            while not self._has_ended:
                await self._wake.wait()
                self._wake.clear()
                response, self._response = self._response, pb.ForwardResponse()
                if response.runs:
                    await self._context.write(response)
            for task in (reading, *self._running):
                task.cancel()

    async def _read(
        self, requests: AsyncIterator[pb.ForwardRequest], tasks: asyncio.TaskGroup
    ) -> None:
        authentication = self._context.auth_context()
        try:
            async for request in requests:
                source = BrokerId(request.broker_id)
                check_broker(authentication, source)
                for each in request.runs:
                    task = tasks.create_task(self._append(each.number, _run(each, source)))
                    self._running[task] = None
                    task.add_done_callback(self._running.pop)
        except OttlaError as error:
            self.rejection = error
        finally:
            self.end()

    async def _append(self, number: int, run: Run) -> None:
        results = await self._leader.append(run)
        add = self._response.runs.add(number=number).results.add
        for result in results:
            if isinstance(result, OttlaError):
                add(error=to_message(result))
            else:
                add(
                    base_offset=result.base_offset,
                    end_offset=result.end_offset,
                    log_append_time_ms=result.log_append_time_ms,
                    log_start_offset=result.log_start_offset,
                    is_repeat=result.is_repeat,
                )
        self._wake.set()


def _run(run: pb.ForwardRequest.Run, source: BrokerId) -> Run:
    try:
        topic_id = TopicId(UUID(bytes=run.topic_id))
    except ValueError:
        raise InvalidRequestError("specify each topic by its 16-byte id") from None
    name = TopicPartition(run.topic, run.partition)
    return Run(
        name, topic_id, LeaderEpoch(run.leader_epoch), list(run.batches), run.in_wave, source
    )
