"""Runs an ASGI application in a child process, so that its work never delays the event loop.

The broker keeps the connections, with their TLS and their limits. It sends each request with its
whole body as one line, and receives the response in parts. The process sends a part only when the
previous one was written, so a slow client holds one part in the broker and delays nobody else.

The process starts at the first request. It exits when it has been idle, or when the broker is gone.
"""

import asyncio
import os
import signal
import socket
import sys
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from typing import Final, NoReturn

import msgspec
from msgspec import Struct

from ottla.broker.http.port.asgi import Application, Message, Receive, Send
from ottla.common.runtime.child_process import ChildProcess
from ottla.model.limits import KIB, MIB

IDLE_S: Final = 600.0
"""The process is stopped after this long without a request, to release its memory."""

SILENCE_MAX_S: Final = 360.0
"""A process that sends no part for this long is killed. A download may take five minutes."""

PART_BYTES_MAX: Final = 64 * KIB

_LINE_BYTES_MAX: Final = 64 * MIB
_EXIT_WAIT_S: Final = 2


class ProcessUnavailableError(Exception):
    """The process could not be started, or ended before it began its response."""


class ApplicationFailedError(Exception):
    """The application raised an exception, or its process ended during a response."""


class _Request(Struct, tag=True):
    number: int
    scope: bytes
    """As MessagePack, which tells bytes from text."""
    body: bytes


class _Continue(Struct, tag=True):
    number: int


class _Cancel(Struct, tag=True):
    number: int


class _Part(Struct):
    number: int
    message: bytes = b""
    """An ASGI message as MessagePack; empty when the application has returned."""
    failure: str = ""


def _line(message: Struct) -> bytes:
    return msgspec.json.encode(message) + b"\n"


class ApplicationProcess:
    """The broker's side, which is an application itself. Raises the errors of this module."""

    def __init__(self, command: Sequence[str], setup: bytes, *, idle_s: float = IDLE_S) -> None:
        """``command`` calls :func:`serve`, which receives ``setup``."""
        self._command = command
        self._setup = setup
        self._idle_s = idle_s
        self._starting = asyncio.Lock()
        self._link: _Link | None = None

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        body = (await receive())["body"]
        async with self._starting:
            if self._link is None or self._link.is_closed:
                try:
                    child = await ChildProcess.start(self._command, line_bytes_max=_LINE_BYTES_MAX)
                except OSError as error:
                    raise ProcessUnavailableError(f"cannot start the process: {error}") from None
                child.send(msgspec.json.encode(self._setup) + b"\n")
                self._link = _Link(child, self._idle_s)
        await self._link.relay(scope, body, send)


class _Link:
    """One process, and the requests that it is serving."""

    def __init__(self, child: ChildProcess, idle_s: float) -> None:
        self.is_closed = False
        self._child = child
        self._numbers = count()
        self._parts: dict[int, asyncio.Queue[_Part | None]] = {}
        self._reading = asyncio.create_task(self._read(idle_s))

    async def relay(self, scope: Message, body: bytes, send: Send) -> None:
        number, has_begun = next(self._numbers), False
        self._parts[number] = asyncio.Queue()
        try:
            self._child.send(_line(_Request(number, msgspec.msgpack.encode(scope), body)))
            while (part := await self._next_part(number)) is not None and part.message:
                has_begun = True
                await send(msgspec.msgpack.decode(part.message))
                self._child.send(_line(_Continue(number)))
        finally:
            del self._parts[number]
            self._child.send(_line(_Cancel(number)))
        if part is None:
            kind = ApplicationFailedError if has_begun else ProcessUnavailableError
            raise kind(f"process {self._child.pid} exited or stopped responding")
        if part.failure:
            raise ApplicationFailedError(part.failure)

    async def _next_part(self, number: int) -> _Part | None:
        with suppress(TimeoutError):
            async with asyncio.timeout(SILENCE_MAX_S):
                return await self._parts[number].get()
        self._reading.cancel()
        return None

    async def _read(self, idle_s: float) -> None:
        try:
            while (line := await self._next_line(idle_s)).endswith(b"\n"):
                part = msgspec.json.decode(line, type=_Part)
                if part.number in self._parts:
                    self._parts[part.number].put_nowait(part)
        finally:
            self.is_closed = True
            for parts in self._parts.values():
                parts.put_nowait(None)
            await self._child.kill(wait_s=_EXIT_WAIT_S)

    async def _next_line(self, idle_s: float) -> bytes:
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(idle_s):
                    return await self._child.read_line()
            if not self._parts:
                return b""


async def serve(create: Callable[[bytes], Application]) -> NoReturn:
    """Be the process: create the application from the setup, and serve until the input ends."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the broker.
    reader, writer = await asyncio.open_unix_connection(
        sock=socket.socket(fileno=os.dup(sys.stdin.fileno())), limit=_LINE_BYTES_MAX
    )
    decoder = msgspec.json.Decoder(_Request | _Continue | _Cancel)
    responses: dict[int, _Response] = {}
    with suppress(ConnectionError, asyncio.IncompleteReadError):
        application = create(msgspec.json.decode(await reader.readuntil(), type=bytes))
        while True:
            match decoder.decode(await reader.readuntil()):
                case _Request(number) as request:
                    responses[number] = _Response(application, request, writer.write)
                case _Continue(number):
                    responses[number].written.release()
                case _Cancel(number) if number in responses:
                    responses.pop(number).task.cancel()
    os._exit(0)  # Nothing is left to finish, and the application's threads must not delay this.


class _Response:
    """One request in the process."""

    def __init__(
        self, application: Application, request: _Request, write: Callable[[bytes], None]
    ) -> None:
        self._number = request.number
        self._write = write
        self.written: Final = asyncio.Semaphore(0)
        self.task: Final = asyncio.create_task(self._run(application, request))

    async def _run(self, application: Application, request: _Request) -> None:
        received: asyncio.Queue[Message] = asyncio.Queue()
        received.put_nowait({"type": "http.request", "body": request.body, "more_body": False})
        failure = ""
        try:
            await application(msgspec.msgpack.decode(request.scope), received.get, self._send)
        except Exception:  # noqa: BLE001 -- the broker logs it
            failure = traceback.format_exc()
        self._write(_line(_Part(self._number, failure=failure)))

    async def _send(self, message: Message) -> None:
        body = memoryview(message.get("body", b""))
        while len(body) > PART_BYTES_MAX:
            await self._send_part({**message, "body": body[:PART_BYTES_MAX], "more_body": True})
            body = body[PART_BYTES_MAX:]
        await self._send_part({**message, "body": body})

    async def _send_part(self, message: Message) -> None:
        self._write(_line(_Part(self._number, msgspec.msgpack.encode(message))))
        await self.written.acquire()
