"""The controllers of other brokers, over gRPC; see ``proto/internal/ottla/v1/controller.proto``.

gRPC reports ``UNAVAILABLE`` both for a call that was never sent and for one whose response was
lost. Non-idempotent requests depend on that difference, so the caller connects first and sends on
an established connection; any later failure may have taken effect.
"""

import asyncio
from typing import Final

import grpc

from ottla.cluster.quorum.controller.broker_sessions import Heartbeat, SessionAnswer
from ottla.cluster.rpc.channels import BrokerChannels, unavailable, why_unconnected
from ottla.common.config.addresses import Address
from ottla.common.grpc.mapping import message_of, value_of
from ottla.model.errors import (
    BrokerNotAvailableError,
    NotControllerError,
    RequestTimedOutError,
    RetriableError,
    error_for,
)
from ottla.v1 import controller_pb2, controller_pb2_grpc

_NEVER_SERVED: Final = frozenset({grpc.StatusCode.UNIMPLEMENTED, grpc.StatusCode.PERMISSION_DENIED})
"""Statuses with which a server ends a call without having looked at it."""


class GrpcRemoteControllers:
    """Reaches the controllers of other brokers on this broker's channels."""

    def __init__(self, channels: BrokerChannels) -> None:
        """Use these channels; their owner closes them."""
        self._channels = channels

    async def connect(self, address: Address) -> None:
        """See :class:`~ottla.cluster.quorum.controller.client.RemoteControllers`."""
        channel = await self._channels.current(address)
        while True:
            state = channel.get_state(try_to_connect=True)
            if state is grpc.ChannelConnectivity.READY:
                return
            if state in {
                grpc.ChannelConnectivity.TRANSIENT_FAILURE,
                grpc.ChannelConnectivity.SHUTDOWN,
            }:
                reason = await why_unconnected(channel)
                raise BrokerNotAvailableError(reason or "the connection was lost")
            await channel.wait_for_state_change(state)

    async def submit(
        self, address: Address, message: controller_pb2.ControllerRequest, *, timeout_ms: int
    ) -> controller_pb2.ControllerResponse:
        """See :class:`~ottla.cluster.quorum.controller.client.RemoteControllers`."""
        try:
            return await self._stub(address).Submit(message, timeout=timeout_ms / 1000)
        except grpc.aio.AioRpcError as error:
            failure = unavailable(address, error)
            if error.code() in _NEVER_SERVED:
                raise failure from error
            raise RequestTimedOutError(f"{failure}; the change may still take effect") from error

    async def open_session(self, address: Address) -> GrpcSession:
        """Open a session with the controller at ``address``; nothing is sent yet.

        Raises :exc:`BrokerNotAvailableError`.
        """
        await self.connect(address)
        return GrpcSession(address, self._stub(address).Session(None))

    def _stub(self, address: Address) -> controller_pb2_grpc.ControllerAsyncStub:
        return controller_pb2_grpc.ControllerStub(self._channels.to(address))


class GrpcSession:
    """One session with the controller of another broker."""

    def __init__(
        self,
        address: Address,
        call: grpc.aio.StreamStreamCall[
            controller_pb2.SessionHeartbeat, controller_pb2.SessionAnswer
        ],
    ) -> None:
        self._address = address
        self._call = call

    async def beat(self, heartbeat: Heartbeat) -> SessionAnswer:
        """See :class:`~ottla.cluster.quorum.controller.heartbeats.Session`."""
        if self._call.done():
            raise await self._why_ended()
        try:
            await self._call.write(message_of(controller_pb2.SessionHeartbeat, heartbeat))
            answer = await self._call.read()
        except grpc.aio.AioRpcError as error:
            raise unavailable(self._address, error) from error
        except asyncio.InvalidStateError:  # it has ended since the check above
            raise await self._why_ended() from None
        if not isinstance(answer, controller_pb2.SessionAnswer):
            raise await self._why_ended()
        if answer.HasField("error"):
            raise error_for(answer.error.code, answer.error.message)
        return value_of(SessionAnswer, answer)

    async def _why_ended(self) -> RetriableError:
        code = await self._call.code()
        if code is grpc.StatusCode.OK:
            return NotControllerError(
                f"{self._address} closed the session: it is not the controller"
            )
        return BrokerNotAvailableError(
            f"{self._address}: {code.name}: {await self._call.details()}"
        )

    async def wait_ended(self) -> None:
        """Wait until it has ended; the next heartbeat raises the reason."""
        await self._call.code()

    def close(self) -> None:
        """End it, if it has not ended."""
        self._call.cancel()
