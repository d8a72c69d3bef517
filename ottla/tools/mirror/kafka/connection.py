"""Connections to a cluster's brokers. Each carries one request at a time.

Concurrent requests open more connections, so that a waiting fetch delays nothing else. A connection
that fails, or whose request is cancelled, is closed.
"""

import asyncio
import base64
import hashlib
import hmac
import math
import re
import secrets
import ssl
from collections import defaultdict
from collections.abc import Awaitable, Callable
from typing import Final

from ottla.common.config.addresses import Address
from ottla.common.runtime.memory import unfilled
from ottla.common.wire.codec import read_response
from ottla.common.wire.frames import read_response_header, write_request_frame
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from ottla.common.wire.messages.catalogue import APIS
from ottla.common.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from ottla.common.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from ottla.common.wire.schema import GeneratedMessage
from ottla.model.errors import AuthenticationError, OttlaError
from ottla.model.limits import BATCH_BYTES_MAX, MIB
from ottla.model.users import ScramMechanism
from ottla.tools.mirror.errors import MirrorError, SourceUnavailableError
from ottla.tools.mirror.kafka.properties import PLAIN, Access, Login

CLIENT_ID: Final = "ottla-mirror"

CONNECT_TIMEOUT_S: Final = 10.0
"""The time allowed for connecting, including TLS and the login."""

SILENCE_MAX_S: Final = 30.0
"""A response may take any time on a slow link, as long as its bytes keep arriving."""

RESPONSE_BYTES_MAX: Final = 2 * BATCH_BYTES_MAX

IDLE_MAX_S: Final = 120.0
"""An older idle connection is not reused: firewalls drop them silently."""

SCRAM_ITERATIONS: Final = range(4_096, 1_000_000)

_SESSION_SHARE: Final = 0.8
"""The share of a login's lifetime after which the connection is replaced."""

_SIZE_BYTES: Final = 4
_SERVER_FIRST: Final = re.compile(r"r=([^,]+),s=([A-Za-z0-9+/]+=*),i=(\d{1,9})(,.*)?")
_CHECK_PROTOCOL: Final = "check the address, and security.protocol in the file of --source-config"


class Connections:
    """A pool of connections to a cluster's brokers, each of which carries one request at a time."""

    def __init__(self, access: Access) -> None:
        self._access = access
        self._idle: dict[Address, list[_Connection]] = defaultdict(list)

    async def call[R](
        self, address: Address, request: GeneratedMessage, kind: type[R], versions: range
    ) -> R:
        """Send a request in the highest of ``versions`` that the broker has."""
        connection = None
        try:
            connection = self._reused(address)
            if connection is None:
                tls = self._access.tls
                # Java rejects a handshake that names a host with a dot at its end.
                name = None if tls is None else address.host.removesuffix(".")
                async with asyncio.timeout(CONNECT_TIMEOUT_S):
                    streams = await asyncio.open_connection(
                        address.host, address.port, ssl=tls, server_hostname=name, limit=MIB
                    )
                    connection = _Connection(address, *streams)
                    await connection.begin(self._access.login)
            response = await connection.call(request, kind, versions)
        except BaseException as error:
            if connection is not None:
                connection.close()
            if isinstance(error, OSError | EOFError | MalformedError):
                raise SourceUnavailableError(_explained(address, error)) from error
            raise
        self._idle[address].append(connection)
        return response

    def _reused(self, address: Address) -> _Connection | None:
        for its in self._idle.values():
            for stale in [each for each in its if not each.is_usable]:
                stale.close()
                its.remove(stale)
        return self._idle[address].pop() if self._idle[address] else None

    def close(self) -> None:
        """Close the idle connections."""
        while self._idle:
            for connection in self._idle.popitem()[1]:
                connection.close()


def _explained(address: Address, error: Exception) -> str:
    broker = f"the source's broker {address}"
    if isinstance(error, ssl.SSLCertVerificationError):
        return (
            f"the certificate of {broker} is not accepted ({error.verify_message}); check "
            "ssl.truststore.location or ssl.ca.location"
        )
    if isinstance(error, TimeoutError):
        return f"{broker} does not respond; check that it runs and can be reached"
    if isinstance(error, ssl.SSLError | EOFError | MalformedError | ConnectionResetError):
        reason = getattr(error, "reason", "") or "closed, or not Kafka's protocol"
        return f"the connection to {broker} failed ({reason}); if that lasts, {_CHECK_PROTOCOL}"
    return f"cannot connect to {broker} ({error}); check that it runs and can be reached"


class _Connection:
    def __init__(
        self, address: Address, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._address = address
        self._reader = reader
        self._writer = writer
        self._now_s = asyncio.get_running_loop().time
        self._versions = {ApiVersionsRequest.API_KEY: range(1)}
        self._correlation_id = 0
        self._used_s = self._now_s()
        self._expires_s = math.inf

    @property
    def is_usable(self) -> bool:
        is_closed = self._reader.at_eof() or self._writer.is_closing()
        return not is_closed and self._now_s() < min(self._expires_s, self._used_s + IDLE_MAX_S)

    def close(self) -> None:
        self._writer.transport.abort()

    async def begin(self, login: Login | None) -> None:
        listed = await self.call(ApiVersionsRequest(), ApiVersionsResponse, range(1))
        self._versions = {
            each.api_key: range(each.min_version, each.max_version + 1) for each in listed.api_keys
        }
        if login is None:
            return
        request = SaslHandshakeRequest(mechanism=login.mechanism)
        if (offered := await self.call(request, SaslHandshakeResponse, range(1, 2))).error_code:
            raise AuthenticationError(
                f"the source's broker {self._address} does not offer {login.mechanism}, but "
                f"{', '.join(offered.mechanisms) or 'no SASL'}; change sasl.mechanism or "
                "security.protocol"
            )
        if login.mechanism == PLAIN:
            await self._authenticate(f"\0{login.user}\0{login.password}")
        else:
            await log_in_with_scram(login, self._authenticate)

    async def _authenticate(self, message: str) -> str:
        request = SaslAuthenticateRequest(auth_bytes=message.encode())
        response = await self.call(request, SaslAuthenticateResponse, range(1, 3))
        if response.error_code:
            raise AuthenticationError(
                f"the source rejected the login ({response.error_message}); check the user and the "
                "password in the file of --source-config"
            )
        if response.session_lifetime_ms:
            self._expires_s = self._now_s() + _SESSION_SHARE * response.session_lifetime_ms / 1000
        return response.auth_bytes.decode(errors="replace")

    async def call[R](self, request: GeneratedMessage, kind: type[R], versions: range) -> R:
        key = request.API_KEY
        version = max(set(versions) & set(self._versions.get(key, ())), default=None)
        if version is None:
            raise MirrorError(
                f"the source's broker {self._address} lacks version {versions.start} of the "
                f"request {APIS[key].name}; upgrade it to Kafka 3.0, or copy with MirrorMaker "
                "(docs/migration.md)"
            )
        self._correlation_id = (self._correlation_id + 1) % 2**31
        parts = write_request_frame(key, version, self._correlation_id, CLIENT_ID, request)
        self._writer.write(b"".join(parts))
        size_bytes = int.from_bytes(await self._read(_SIZE_BYTES))
        if size_bytes > RESPONSE_BYTES_MAX:  # such as the first bytes of TLS or HTTP
            raise MalformedError(f"a response has {size_bytes} bytes")
        frame = await self._read(size_bytes)
        correlation_id, position = read_response_header(key, version, frame)
        if correlation_id != self._correlation_id:
            raise MalformedError("a response belongs to another request")
        response = read_response(key, version, frame, position)
        assert isinstance(response, kind), response
        self._used_s = self._now_s()
        return response

    async def _read(self, size_bytes: int) -> memoryview:
        view, position = memoryview(unfilled(size_bytes)), 0
        while position < size_bytes:
            async with asyncio.timeout(SILENCE_MAX_S):
                part = await self._reader.read(size_bytes - position)
            if not part:
                raise EOFError
            view[position : position + len(part)] = part
            position += len(part)
        return view


async def log_in_with_scram(login: Login, exchange: Callable[[str], Awaitable[str]]) -> None:
    """The client's side of :mod:`ottla.common.security.scram`. The broker must prove itself too."""
    digest = next(each.digest for each in ScramMechanism if each.title == login.mechanism)
    nonce, user = secrets.token_hex(), login.user.replace("=", "=3D").replace(",", "=2C")
    first = f"n={user},r={nonce}"
    challenge = _SERVER_FIRST.fullmatch(await exchange(f"n,,{first}"))
    if not (challenge and challenge[1].startswith(nonce) and int(challenge[3]) in SCRAM_ITERATIONS):
        raise _impostor()
    salt = base64.b64decode(challenge[2] + "==")
    salted = hashlib.pbkdf2_hmac(digest, login.password.encode(), salt, int(challenge[3]))
    final = f"c=biws,r={challenge[1]}"
    signed = f"{first},{challenge[0]},{final}".encode()
    client_key = hmac.digest(salted, b"Client Key", digest)
    signature = hmac.digest(hashlib.new(digest, client_key).digest(), signed, digest)
    proof = base64.b64encode(bytes(a ^ b for a, b in zip(client_key, signature, strict=True)))
    expected = hmac.digest(hmac.digest(salted, b"Server Key", digest), signed, digest)
    verifier = (await exchange(f"{final},p={proof.decode()}")).partition(",")[0]
    if not hmac.compare_digest(verifier.encode(), b"v=" + base64.b64encode(expected)):
        raise _impostor()


def _impostor() -> OttlaError:
    return AuthenticationError(
        "the source did not prove that it knows the user's password; check its address"
    )
