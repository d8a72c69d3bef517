"""The two ends of a ``Quorum.Link`` call as :class:`~ottla.cluster.quorum.raft.link.Frames`.

gRPC reports the end of a call in many ways, which are reduced to three here: the peer's end of
stream, an invalid frame, and a network failure.
"""

import asyncio
from typing import TYPE_CHECKING, Final, cast

import grpc
from google.protobuf.message import DecodeError

from ottla.cluster.quorum.raft.link import Frame, Frames
from ottla.cluster.quorum.raft.links import QuorumLinks
from ottla.cluster.rpc.channels import BrokerChannels, is_refused, unavailable, why_unconnected
from ottla.cluster.rpc.quorum_messages import frame_from_message, frame_to_message
from ottla.common.config.addresses import Address
from ottla.common.grpc.errors import abort
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.security.identity import check_broker
from ottla.model.errors import BrokerNotAvailableError, InvalidRequestError, OttlaError
from ottla.model.ids import BrokerId
from ottla.v1 import quorum_pb2, quorum_pb2_grpc

if TYPE_CHECKING:
    LinkContext = grpc.aio.ServicerContext[quorum_pb2.QuorumFrame, quorum_pb2.QuorumFrame]
    LinkCall = grpc.aio.StreamStreamCall[quorum_pb2.QuorumFrame, quorum_pb2.QuorumFrame]

CONNECTION_FAILED: Final = Event("quorum.connection_failed", Severity.WARNING)

LINK_METHOD: Final = "/ottla.v1.Quorum/Link"

_END_OF_STREAM: Final = grpc.aio.EOF  # type: ignore[attr-defined]  # not in the stubs


async def dial_quorum(channels: BrokerChannels, address: Address) -> Frames:
    """Call the quorum service at ``address``; reads and writes wait until that answers."""
    channel = await channels.current(address)
    if (reason := await why_unconnected(channel)) and not is_refused(reason):
        emit(CONNECTION_FAILED, about=address, address=address, reason=reason)
    stub = quorum_pb2_grpc.QuorumStub(channel)
    # The call waits until the channel connects, so a peer that starts is found at once.
    return _Dialled(stub.Link(request_iterator=None, wait_for_ready=True), address)


class _Dialled:
    """The calling end."""

    def __init__(self, call: LinkCall, address: Address) -> None:
        self._call = call
        self._address = address

    async def read(self) -> Frame | None:
        """See :class:`Frames`."""
        try:
            message = await self._call.read()
        except grpc.aio.AioRpcError as error:
            raise unavailable(self._address, error) from error
        if message is _END_OF_STREAM:
            return None
        return _decoded(cast("quorum_pb2.QuorumFrame | None", message))

    async def write(self, frame: Frame) -> None:
        """See :class:`Frames`."""
        try:
            await self._call.write(frame_to_message(frame))
        except grpc.aio.AioRpcError as error:
            raise unavailable(self._address, error) from error
        except asyncio.InvalidStateError:
            raise BrokerNotAvailableError(f"the call to {self._address} has ended") from None

    def close(self) -> None:
        """See :class:`Frames`."""
        self._call.cancel()


class Served:
    """The called end. The call ends when its servicer returns."""

    def __init__(self, context: LinkContext) -> None:
        """Read from and write to the call that ``context`` is of."""
        self._context = context

    async def read(self) -> Frame | None:
        """See :class:`Frames`."""
        try:
            message = await self._context.read()
        except DecodeError:
            message = None
        except grpc.aio.BaseError as error:
            raise BrokerNotAvailableError(f"the caller has disconnected: {error}") from error
        return None if message is _END_OF_STREAM else _decoded(message)

    async def write(self, frame: Frame) -> None:
        """See :class:`Frames`."""
        try:
            await self._context.write(frame_to_message(frame))
        except grpc.aio.BaseError as error:
            raise BrokerNotAvailableError(f"the caller has disconnected: {error}") from error

    def close(self) -> None:
        """See :class:`Frames`."""


def _decoded(message: quorum_pb2.QuorumFrame | None) -> Frame:
    if message is None:  # what gRPC makes of bytes that are no protobuf
        raise InvalidRequestError("a quorum frame is not a protobuf message")
    return frame_from_message(message)


class QuorumServicer(quorum_pb2_grpc.QuorumServicer):
    """Hands calls to the links; see ``proto/internal/ottla/v1/quorum.proto``."""

    def __init__(self, links: QuorumLinks) -> None:
        """Serve incoming calls of ``links``."""
        self._links = links

    async def Link(  # type: ignore[override]  # it writes its responses
        self, request_iterator: object, context: LinkContext
    ) -> None:
        """Carry one link until it ends."""
        del request_iterator

        def check_identity(claimed: BrokerId) -> None:
            check_broker(context.auth_context(), claimed)

        try:
            await self._links.accept(Served(context), check_identity)
        except OttlaError as error:
            await abort(context, error)
