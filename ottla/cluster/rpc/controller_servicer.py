"""``ottla.v1.Controller``: serves other brokers' requests to this broker's controller.

It is served before the gate opens, because a broker needs it to join the cluster. A rejection is
part of the response, not a status, so any other end of a call means that the outcome is unknown.

Only brokers may call it (:mod:`ottla.cluster.rpc.guard`). With mutual TLS, a broker can act only
for itself: its requests and its session must come with its own certificate.
"""

import asyncio
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Final

import grpc

from ottla.cluster.quorum.controller.broker_sessions import (
    BrokerSessionsShell,
    ControllerSession,
    Heartbeat,
)
from ottla.cluster.quorum.controller.controller_messages import (
    decode_request,
    encode_answer,
    encode_refusal,
)
from ottla.cluster.quorum.controller.driver import ControllerDriver, Served
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.mapping import message_of, value_of
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.security.identity import check_broker
from ottla.controller.requests import (
    AllocateProducerIds,
    AlterPartitions,
    BeginShutdown,
    FenceBroker,
    RegisterBroker,
    ReportLogs,
    Request,
    UnfenceBroker,
)
from ottla.model.errors import ClusterAuthorizationError, InvalidRequestError, OttlaError
from ottla.model.ids import BrokerId
from ottla.model.limits import ADMIN_TIMEOUT_MAX_MS
from ottla.v1 import controller_pb2, controller_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

_OF_THE_SENDER: Final = (
    RegisterBroker
    | FenceBroker
    | UnfenceBroker
    | BeginShutdown
    | AllocateProducerIds
    | AlterPartitions
    | ReportLogs
)
"""A broker asks for these in its own name alone."""


class ControllerServicer(controller_pb2_grpc.ControllerServicer):
    """Translates; see ``proto/internal/ottla/v1/controller.proto`` for what each method means."""

    def __init__(
        self, controller: ControllerDriver, sessions: BrokerSessionsShell, *, broker_id: BrokerId
    ) -> None:
        self._controller = controller
        self._sessions = sessions
        self._broker_id = broker_id

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        controller_pb2_grpc.add_ControllerServicer_to_server(self, server)

    # --- Submit ---

    async def Submit(
        self, message: controller_pb2.ControllerRequest, context: Context
    ) -> controller_pb2.ControllerResponse:
        try:
            return await self._submit(message, context)
        except OttlaError as error:
            return encode_refusal(error, controller=self._redirection())

    async def _submit(
        self, message: controller_pb2.ControllerRequest, context: Context
    ) -> controller_pb2.ControllerResponse:
        sender = BrokerId(message.sender_id)
        check_broker(context.auth_context(), sender)
        if not 0 < message.timeout_ms <= ADMIN_TIMEOUT_MAX_MS:
            raise InvalidRequestError(
                f"a timeout of {message.timeout_ms} ms is out of range; use 1 to "
                f"{ADMIN_TIMEOUT_MAX_MS}"
            )
        request = decode_request(message)
        _check_speaks_for_itself(sender, request)
        served: Served[object] = await self._controller.serve(
            request, timeout_ms=message.timeout_ms
        )
        return encode_answer(request, served.answer, metadata_offset=served.metadata_offset)

    def _redirection(self) -> BrokerId | None:
        leader = self._controller.leader
        return None if leader == self._broker_id else leader

    # --- Session ---

    async def Session(
        self, _: object, context: Context
    ) -> AsyncIterator[controller_pb2.SessionAnswer]:
        session: ControllerSession | None = None
        try:
            while (message := await _next(context, session)) is not None:
                heartbeat = value_of(Heartbeat, message)
                if session is None:
                    check_broker(context.auth_context(), heartbeat.broker_id)
                    session = self._sessions.open(heartbeat)
                answer = await session.beat(heartbeat)
                yield message_of(controller_pb2.SessionAnswer, answer)
        except OttlaError as error:
            yield controller_pb2.SessionAnswer(
                error=to_message(error), controller_id=self._redirection()
            )
        finally:
            if session is not None:
                session.close()


async def _next(
    context: Context, session: ControllerSession | None
) -> controller_pb2.SessionHeartbeat | None:
    """Wait for a heartbeat; ``None`` if there comes no other, from there or for us."""
    if session is None:
        return _as_heartbeat(await context.read())
    reading = may_go_unretrieved(asyncio.ensure_future(context.read()))
    ended = asyncio.ensure_future(session.wait_ended())
    try:
        await asyncio.wait({reading, ended}, return_when=asyncio.FIRST_COMPLETED)
        return _as_heartbeat(reading.result()) if reading.done() else None
    finally:
        reading.cancel()
        ended.cancel()


def _as_heartbeat(message: object) -> controller_pb2.SessionHeartbeat | None:
    return message if isinstance(message, controller_pb2.SessionHeartbeat) else None


def _check_speaks_for_itself(sender: BrokerId, request: Request) -> None:
    if isinstance(request, _OF_THE_SENDER) and request.broker_id != sender:
        raise ClusterAuthorizationError(
            f"broker {sender} sent {type(request).__name__} on behalf of broker "
            f"{request.broker_id}; a broker may send it only for itself"
        )
