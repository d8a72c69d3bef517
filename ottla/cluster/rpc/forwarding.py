"""``ottla.v1.Forwarding``, both ends: one stream from a broker to each leader that it appends to.

A stream is opened for its first run, and closed when it has been idle for a while. When it breaks,
its runs fail with a transient error, and the next run opens another.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from typing import TYPE_CHECKING, Final
from uuid import UUID

import grpc

from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.multiplexing import CallingEnd, ServedStreams, ServingEnd
from ottla.cluster.serving.forwarding.leader import (
    RUN_COMMIT_TIMEOUT_MS,
    Leader,
    LocalLeader,
    Run,
    RunResults,
)
from ottla.common.config.addresses import Address
from ottla.common.grpc.errors import to_message
from ottla.model.errors import (
    BrokerNotAvailableError,
    InvalidRequestError,
    OttlaError,
    Result,
    error_for,
)
from ottla.model.ids import BrokerId, LeaderEpoch, Offset, TopicId, TopicPartition
from ottla.model.limits import MIB
from ottla.v1 import forwarding_pb2 as pb
from ottla.v1 import forwarding_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

MESSAGE_BYTES_MAX: Final = 2 * MIB
"""Batches in one message, unless its first run is larger."""

RUN_RESPONSE_TIMEOUT_MS: Final = RUN_COMMIT_TIMEOUT_MS + 2_000
"""A stream that has not responded to a run within this time is broken."""

STREAM_IDLE_MS: Final = 30_000
"""An unused stream is closed after this time, which is longer than any run waits."""

type _Results = Sequence[Result[PartitionAppended]]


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
            await stream.exchange(pb_grpc.ForwardingStub(channel).Forward(None), STREAM_IDLE_MS)
        except OttlaError as error:
            stream.end(error)
        finally:
            stream.end(BrokerNotAvailableError(f"the stream to broker {leader} has ended"))


class _Stream(CallingEnd[Run, _Results, pb.ForwardResponse]):
    """The runs of one call; a :class:`~ottla.cluster.serving.forwarding.leader.Leader`."""

    def __init__(self, broker_id: BrokerId) -> None:
        super().__init__(MESSAGE_BYTES_MAX)
        self._broker_id = broker_id

    def append(self, run: Run) -> asyncio.Future[RunResults]:
        timer = asyncio.get_running_loop().call_later(
            RUN_RESPONSE_TIMEOUT_MS / 1000, self._time_out
        )
        replied = self._call(run, sum(map(len, run.batches)))
        replied.add_done_callback(lambda _: timer.cancel())
        return replied

    def _time_out(self) -> None:
        reason = f"the leader did not respond within {RUN_RESPONSE_TIMEOUT_MS} ms"
        self.end(BrokerNotAvailableError(reason))

    def _message(self, calls: dict[int, Run]) -> pb.ForwardRequest:
        request = pb.ForwardRequest(broker_id=self._broker_id)
        for number, run in calls.items():
            request.runs.add(
                number=number,
                topic=run.topic_partition.topic,
                partition=run.topic_partition.partition,
                topic_id=run.topic_id.bytes,
                leader_epoch=run.leader_epoch,
                batches=run.batches,
                uses_reserve=run.uses_reserve,
                erasure_count=run.erasure_count,
                is_probe=run.is_probe,
            )
        return request

    def _replies(self, message: pb.ForwardResponse) -> list[tuple[int, _Results]]:
        return [(run.number, list(map(_result, run.results))) for run in message.runs]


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

    def __init__(self, leader: LocalLeader) -> None:
        self._leader = leader
        self._streams = ServedStreams()

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_ForwardingServicer_to_server(self, server)

    def close(self) -> None:
        """End all calls, so that the server can stop at once."""
        self._streams.close()

    async def Forward(  # type: ignore[override]  # it writes its responses
        self, request_iterator: AsyncIterator[pb.ForwardRequest], context: Context
    ) -> None:
        await self._streams.serve(_ServedCall(self._leader), request_iterator, context)


class _ServedCall(ServingEnd[pb.ForwardRequest, _Results]):
    def __init__(self, leader: LocalLeader) -> None:
        super().__init__(MESSAGE_BYTES_MAX)
        self._leader = leader
        self._tasks = asyncio.TaskGroup()

    async def serve(self, messages: AsyncIterator[pb.ForwardRequest], context: Context) -> None:
        async with self._tasks:
            await super().serve(messages, context)

    def _receive(self, message: pb.ForwardRequest, _origin: BrokerId) -> None:
        for each in message.runs:
            appending = self._append(each.number, _run(each))
            self._running[each.number] = self._tasks.create_task(appending)

    async def _append(self, number: int, run: Run) -> None:
        self._reply(number, await self._leader.append(run))

    def _message(self, replies: dict[int, _Results]) -> pb.ForwardResponse:
        response = pb.ForwardResponse()
        for number, results in replies.items():
            add = response.runs.add(number=number).results.add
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
        return response


def _run(run: pb.ForwardRequest.Run) -> Run:
    try:
        topic_id = TopicId(UUID(bytes=run.topic_id))
    except ValueError:
        raise InvalidRequestError("specify each topic by its 16-byte id") from None
    name = TopicPartition(run.topic, run.partition)
    epoch = LeaderEpoch(run.leader_epoch)
    return Run(
        name, topic_id, epoch, list(run.batches), run.uses_reserve, run.erasure_count, run.is_probe
    )
