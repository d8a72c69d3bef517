"""``SaslHandshake`` and ``SaslAuthenticate``: authentication and re-authentication.

The state of a connection is in its :class:`~ottla.common.security.session.SaslSession`. Before the
client is known nothing else is served but ``ApiVersions``: see :func:`check_session`.

After version 0 of the handshake, both sides send the mechanism's messages as *bare tokens*: a size
and the bytes. Each is handled as a ``SaslAuthenticate`` of the version :data:`BARE_TOKEN_VERSION`.
A bare token has no error code, so a failure closes the connection.

A login that cannot be checked now closes the connection in all versions: clients retry after that,
whereas many give up after an error code.
"""

import time
from typing import Final

from ottla.broker.kafka.handling import BARE_TOKEN_VERSION, Api, DisconnectError, RequestContext
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.security.passwords import logged_reason
from ottla.common.security.session import SaslSession, session_end_s
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from ottla.common.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from ottla.model.errors import (
    AuthenticationError,
    AuthenticationUnavailableError,
    IllegalSaslStateError,
    OttlaError,
    UnsupportedMechanismError,
)

LOGGED_IN: Final = Event("access.logged_in", Severity.INFO)
"""A client has proved who it is."""

AUTHENTICATION_FAILED: Final = Event("kafka.authentication_failed", Severity.WARNING)
"""A client did not prove who it is; ``reason`` says what was wrong."""

_BEFORE: Final = frozenset({ApiKey.API_VERSIONS, ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE})


def check_session(session: SaslSession, api_key: int) -> None:
    """Raise :exc:`DisconnectError` for a request that the client may not send yet."""
    if session.has_failed:
        raise DisconnectError("the client sent another request after its authentication failed")
    if session.principal is None and api_key not in _BEFORE:
        raise DisconnectError(
            "the client has not authenticated; this listener needs SASL "
            "(security.protocol=SASL_PLAINTEXT or SASL_SSL)"
        )
    if session.deadline_s is not None and api_key not in _BEFORE and _left_s(session) < 0:
        raise DisconnectError(
            "the client's session has expired (connections.max.reauth.ms, or the expiry of its "
            "token), and it has not re-authenticated"
        )


def _left_s(session: SaslSession) -> float:
    assert session.deadline_s is not None
    left_s = session.deadline_s - time.monotonic()
    return left_s if session.ends_s is None else min(left_s, session.ends_s - time.time())


class SaslHandshakeHandler:
    api = Api(ApiKey.SASL_HANDSHAKE, 0, 1)

    async def __call__(
        self, context: RequestContext, request: SaslHandshakeRequest
    ) -> SaslHandshakeResponse:
        """Begin a proof by the mechanism that the client has chosen."""
        session = context.connection.sasl
        if session is None:
            _failed(
                context,
                "the client requested SASL, but this listener does not use it; connect to a SASL "
                "listener, or set security.protocol=PLAINTEXT or SSL",
            )
            return SaslHandshakeResponse(error_code=IllegalSaslStateError.code)
        if context.api_version == 0 and session.principal is not None:
            _failed(context, "re-authentication needs SaslHandshake version 1")
            return SaslHandshakeResponse(error_code=IllegalSaslStateError.code)
        begin = session.mechanisms.get(request.mechanism)
        if begin is None:
            _failed(context, f"SASL mechanism {request.mechanism[:50]!r} is not enabled")
            session.has_failed = True
            return SaslHandshakeResponse(
                error_code=UnsupportedMechanismError.code, mechanisms=list(session.mechanisms)
            )
        session.exchange = begin()
        session.expects_bare_token = context.api_version == 0
        return SaslHandshakeResponse(mechanisms=list(session.mechanisms))


class SaslAuthenticateHandler:
    api = Api(ApiKey.SASL_AUTHENTICATE, 0, 2)

    async def __call__(
        self, context: RequestContext, request: SaslAuthenticateRequest
    ) -> SaslAuthenticateResponse:
        """Take the next message of the proof."""
        session = context.connection.sasl
        if session is None or session.exchange is None:
            error = IllegalSaslStateError(
                "SaslAuthenticate needs a preceding SaslHandshake, on a SASL listener"
            )
            return _refused(context, error)
        try:
            answer = await session.exchange.step(bytes(request.auth_bytes))
            if session.exchange.failure is not None:
                # The client may close the connection as soon as it has read that.
                _failed(context, str(session.exchange.failure))
            if session.exchange.user is not None:
                self._proved(session, f"User:{session.exchange.user}")
                emit(
                    LOGGED_IN,
                    principal=session.principal or "",
                    listener=context.connection.listener,
                    client=context.connection.client,
                )
        except AuthenticationUnavailableError as error:
            raise DisconnectError(str(error)) from None
        except AuthenticationError as error:
            session.has_failed = True
            _failed(context, logged_reason(error))
            return _refused(context, error)
        return SaslAuthenticateResponse(
            auth_bytes=answer,
            session_lifetime_ms=(
                0 if session.deadline_s is None else max(1, round(_left_s(session) * 1000))
            ),
        )

    def _proved(self, session: SaslSession, principal: str) -> None:
        if session.principal not in (None, principal):
            raise AuthenticationError("a connection cannot re-authenticate as a different user")
        session.principal = principal
        session.logged_in()
        assert session.exchange is not None
        session.ends_s, session.proof = session.exchange.ends_s, session.exchange.proof
        left_s = session_end_s(
            0,
            proof_ends_s=None if session.ends_s is None else session.ends_s - time.time(),
            session_max_ms=session.session_max_ms,
        )
        session.deadline_s = None if left_s is None else time.monotonic() + left_s
        session.exchange = None
        session.expects_bare_token = False


def _failed(context: RequestContext, reason: str) -> None:
    connection = context.connection
    emit(
        AUTHENTICATION_FAILED,
        about=(connection.listener, connection.client.host, reason),
        listener=connection.listener,
        client=connection.client,
        reason=reason,
    )


def _refused(context: RequestContext, error: OttlaError) -> SaslAuthenticateResponse:
    if context.api_version == BARE_TOKEN_VERSION:
        raise DisconnectError(str(error))
    return SaslAuthenticateResponse(error_code=error.code, error_message=str(error))
