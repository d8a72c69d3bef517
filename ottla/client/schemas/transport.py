"""Sends JSON requests to a schema registry, with credentials, TLS, retries and a deadline.

Each request has its own connection. Schemas are cached, so requests are rare, and an object without
connections needs no closing and works with any event loop. Redirects are not followed, because they
would take the credentials to another host.

After a failure, the next attempt goes to the next URL. A ``DELETE`` that may have arrived is not
repeated: ``latest`` would then be another version.

URLs that a cluster has advertised must lead to that cluster (:mod:`ottla.model.cluster_identity`).
Each request names it.
"""

import asyncio
import os
import ssl
from collections.abc import Awaitable, Callable, Sequence
from http import HTTPStatus
from typing import Any, Final, NamedTuple

import h11
import msgspec

from ottla import __version__
from ottla.client.authorization import PasswordAuthorization, TokenAuthorization, authorization_of
from ottla.client.backoff import Backoff
from ottla.client.clock import loop_time_ms, monotonic_ms
from ottla.client.errors import WrongClusterError
from ottla.client.schemas.errors import (
    IncompatibleSchemaError,
    SchemaNotFoundError,
    SchemaRegistryAccessError,
    SchemaRegistryError,
    SchemaRegistryUnavailableError,
    UnknownRouteError,
)
from ottla.client.schemas.urls import Endpoint
from ottla.client.settings import ConnectionSettings
from ottla.client.tls_files import TlsFiles
from ottla.common.security.tls import client_context
from ottla.model.cluster_identity import CLUSTER_ID_HEADER, misdirection, reached_in
from ottla.model.errors import OttlaError
from ottla.model.limits import KIB, MIB

RESPONSE_BYTES_MAX: Final = 16 * MIB
"""Enough for the largest schema with every character escaped, or for 100,000 subjects."""

MESSAGE_CHARACTERS_MAX: Final = 10_000
"""Of a registry's error message, which may list many incompatible fields."""

CONNECT_TIMEOUT_S: Final = 3.0
"""A host that drops packets must leave time for the next URL."""

_CONTENT_TYPE: Final = "application/vnd.schemaregistry.v1+json"
_TRANSIENT: Final = frozenset({408, 429, 500, 502, 503, 504})
_UNKNOWN_ROUTE: Final = frozenset({404, 405, 501})
_NOT_FOUND_CODES: Final = range(40401, 40410)


class _NotSentError(SchemaRegistryUnavailableError):
    """No connection was established."""


class Location(NamedTuple):
    """The URLs of a registry, and the cluster that has advertised them, if one has."""

    endpoints: Sequence[Endpoint]
    cluster_id: str = ""


class Transport:
    """See above. ``locate`` is called again when all URLs have failed."""

    def __init__(
        self, locate: Callable[[], Awaitable[Location]], settings: ConnectionSettings
    ) -> None:
        self._locate = locate
        self._settings = settings
        self._endpoints: Sequence[Endpoint] = ()
        self._cluster_id = ""
        self._tls: TlsFiles[ssl.SSLContext] | None = None
        self._authorization = authorization_of(settings)
        self._renewal_ms = 0.0

    async def endpoints(self) -> Sequence[Endpoint]:
        """Return the URLs that have not failed, starting with the one in use."""
        if not self._endpoints:
            self._endpoints, self._cluster_id = await self._locate()
        return self._endpoints

    async def request(self, method: str, target: str, document: object = None) -> Any:  # noqa: ANN401
        """Return the JSON of a successful response; raises a :exc:`SchemaRegistryError`."""
        settings = self._settings
        body = b"" if document is None else msgspec.json.encode(document)
        backoff = Backoff(settings.retry_backoff_ms, settings.retry_backoff_max_ms)
        began_ms = loop_time_ms()
        is_located = False
        while True:
            is_located |= not self._endpoints
            endpoint, *others = await self.endpoints()
            timeout_ms = max(1, began_ms + settings.request_timeout_ms - loop_time_ms())
            if others and method == "GET":
                timeout_ms /= 2  # for another broker if this one hangs; a check may need it all
            try:
                return await self._attempt(endpoint, method, target, body, timeout_ms / 1000)
            except WrongClusterError:
                self._endpoints, delay_ms = others, 0.0
                if is_located and not others:  # otherwise the cluster may have been recreated
                    raise
            except SchemaRegistryUnavailableError as error:
                self._endpoints = others
                delay_ms = 0 if others else backoff.next_delay_ms()
                limit_ms = settings.request_timeout_ms
                if not isinstance(error, _NotSentError):
                    limit_ms = 0 if method == "DELETE" else limit_ms
                elif not others:
                    limit_ms = min(limit_ms, settings.connect_timeout_ms)
                if loop_time_ms() + 2 * delay_ms >= began_ms + limit_ms:
                    raise SchemaRegistryUnavailableError(
                        f"the schema registry at {endpoint} is unavailable: {error}",
                        error.error_code,
                    ) from None
            await asyncio.sleep(delay_ms / 1000)

    async def _attempt(
        self, endpoint: Endpoint, method: str, target: str, body: bytes, timeout_s: float
    ) -> object:
        headers = [
            ("Host", endpoint.authority),
            ("User-Agent", f"ottla-python/{__version__}"),
            ("Accept", f"{_CONTENT_TYPE}, application/json"),
            ("Connection", "close"),
        ]
        if self._cluster_id:
            headers.append((CLUSTER_ID_HEADER, self._cluster_id))
        if body:
            headers += [("Content-Type", _CONTENT_TYPE), ("Content-Length", str(len(body)))]
        if authorization := await self._credentials(endpoint):
            headers.append(("Authorization", authorization))
        request = h11.Request(method=method, target=endpoint.path + target, headers=headers)
        reader, writer = await self._connect(endpoint, min(timeout_s, CONNECT_TIMEOUT_S))
        try:
            async with asyncio.timeout(timeout_s):
                status, content = await _exchange(reader, writer, request, body)
        except (OSError, h11.RemoteProtocolError) as error:
            raise SchemaRegistryUnavailableError(self._explained(error)) from None
        finally:
            writer.transport.abort()
        if status == HTTPStatus.UNAUTHORIZED:
            self._renewal_ms = 0.0
        if status == HTTPStatus.MISDIRECTED_REQUEST and self._cluster_id:
            if not (reached := reached_in(content.decode(errors="replace"))):
                raise _NotSentError("a proxy has no route for it (HTTP status 421)")
            failure = misdirection(meant=self._cluster_id, reached=reached)
            raise WrongClusterError.at_advertised(endpoint, failure, reached)
        return _result(endpoint, status, content)

    def _explained(self, error: Exception) -> str:
        return self._tls.explained(_reason(error)) if self._tls else _reason(error)

    async def _connect(
        self, endpoint: Endpoint, timeout_s: float
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        tls = await asyncio.to_thread(self._tls_context) if endpoint.uses_tls else None
        try:
            async with asyncio.timeout(timeout_s):
                return await asyncio.open_connection(endpoint.host, endpoint.port, ssl=tls)
        except ssl.SSLCertVerificationError as error:
            raise SchemaRegistryError(
                f"the certificate of the schema registry at {endpoint} is not trusted "
                f"({error.verify_message}); check the host name, and specify the CA that signed it"
            ) from None
        except OSError as error:
            raise _NotSentError(self._explained(error)) from None

    def _tls_context(self) -> ssl.SSLContext:
        self._tls = self._tls or TlsFiles(self._settings, client_context)
        return self._tls.current()

    async def _credentials(self, endpoint: Endpoint) -> str | None:
        if endpoint.credentials is not None:
            return PasswordAuthorization(*endpoint.credentials).header
        authorization = self._authorization
        if isinstance(authorization, TokenAuthorization) and monotonic_ms() >= self._renewal_ms:
            # The application's function may raise anything, with a secret in its message.
            (renewed,) = await asyncio.gather(authorization.renew(), return_exceptions=True)
            if isinstance(renewed, OttlaError):
                raise renewed
            if isinstance(renewed, BaseException):
                raise SchemaRegistryAccessError(
                    f"the token provider failed with {type(renewed).__name__}"
                ) from renewed
            self._renewal_ms = monotonic_ms() + 1000 * renewed
        return None if authorization is None else authorization.header.strip()


async def _exchange(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, request: h11.Request, body: bytes
) -> tuple[int, bytes]:
    connection = h11.Connection(h11.CLIENT)
    events = (request, h11.Data(data=body), h11.EndOfMessage())
    writer.write(b"".join(connection.send(event) or b"" for event in events))
    status, content = 0, bytearray()
    while not isinstance(event := connection.next_event(), h11.EndOfMessage):
        if isinstance(event, h11.Response):
            status = event.status_code
        elif isinstance(event, h11.Data):
            content += event.data
            if len(content) > RESPONSE_BYTES_MAX:
                raise SchemaRegistryError(
                    f"the schema registry's response exceeds {RESPONSE_BYTES_MAX} bytes"
                )
        elif not isinstance(event, h11.InformationalResponse):
            connection.receive_data(await reader.read(64 * KIB))
    return status, bytes(content)


def _reason(error: Exception) -> str:
    if isinstance(error, TimeoutError):
        return "it did not respond in time"
    if isinstance(error, ssl.SSLError):
        return f"TLS failed ({error.reason}); check that the port uses TLS, and the certificates"
    if isinstance(error, OSError) and error.errno:
        return os.strerror(error.errno) if error.errno > 0 else str(error.strerror)
    return "it closed the connection without a valid response; check the port, and http or https"


def _result(endpoint: Endpoint, status: int, content: bytes) -> object:
    is_success = HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES
    try:
        document = msgspec.json.decode(content or b"null")
    except ValueError, RecursionError:
        document, is_success = None, False
    if is_success:
        return document
    match document:
        case {"error_code": int(code), "message": str(message)}:
            message = "".join(
                each if each.isprintable() else " " for each in message[:MESSAGE_CHARACTERS_MAX]
            )
        case _:
            code, message = 0, f"HTTP status {status}"
    if status in _TRANSIENT:
        raise SchemaRegistryUnavailableError(message, code)
    if status in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN}:
        raise SchemaRegistryAccessError(
            f"the schema registry at {endpoint} denied access: {message}", code or status
        )
    if code in _NOT_FOUND_CODES:
        raise SchemaNotFoundError(message, code)
    if code and status == HTTPStatus.CONFLICT:
        raise IncompatibleSchemaError(message, code)
    if code and status not in _UNKNOWN_ROUTE:
        raise SchemaRegistryError(message, code)
    raise (UnknownRouteError if status in _UNKNOWN_ROUTE else SchemaRegistryError)(
        f"{endpoint} did not respond like a schema registry ({message}); check the URL", code
    )
