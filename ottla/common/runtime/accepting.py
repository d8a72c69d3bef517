"""Accepts connections as plain sockets, for ports that decide themselves how to speak to each."""

import asyncio
import contextlib
import socket
from collections.abc import Awaitable, Callable
from typing import Final

from ottla.common.runtime.listening import bind, places_of
from ottla.common.runtime.logging import Event, Severity, emit

NOT_ACCEPTED: Final = Event("network.connection_not_accepted", Severity.WARNING)

BACKLOG: Final = 1_024
ACCEPT_PAUSE_S: Final = 0.1
"""After a lack of descriptors or memory; the kernel keeps new connections meanwhile."""


class Acceptor:
    """Runs a task for each connection of one port."""

    def __init__(
        self, serve: Callable[[socket.socket], Awaitable[None]], *, connections_max: int
    ) -> None:
        """``serve`` may raise :exc:`OSError`; its socket is closed when it ends.

        Before that, it must end a transport that it has made of the socket.
        """
        self._serve = serve
        self._connections_max = connections_max
        self._listening: list[socket.socket] = []
        self._connections: dict[asyncio.Task[None], socket.socket] = {}

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port: a free one for 0. Raises :exc:`OSError`."""
        assert not self._listening, "started twice"
        self._listening = bind(await asyncio.to_thread(places_of, host), port)
        try:
            for listening in self._listening:
                listening.listen(BACKLOG)
                self._accept_from(listening)
        except OSError:
            self.close()
            raise
        return int(self._listening[0].getsockname()[1])

    def close(self) -> None:
        """Accept no more connections. Harmless if it was not started."""
        while self._listening:
            listening = self._listening.pop()
            asyncio.get_running_loop().remove_reader(listening)
            listening.close()

    async def stop(self, *, grace_s: float = 0) -> None:
        """Accept no more connections, and cancel those that do not end within ``grace_s``."""
        self.close()
        if self._connections and grace_s:
            await asyncio.wait(self._connections, timeout=grace_s)
        for task in self._connections:
            task.cancel()
        if self._connections:
            await asyncio.wait(self._connections)

    def _accept_from(self, listening: socket.socket) -> None:
        if listening in self._listening:
            asyncio.get_running_loop().add_reader(listening, self._accept, listening)

    def _accept(self, listening: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        try:
            accepted, _ = listening.accept()
        except BlockingIOError, InterruptedError, ConnectionAbortedError:
            return
        except OSError as error:
            _report(listening, str(error.strerror))
            loop.remove_reader(listening)
            loop.call_later(ACCEPT_PAUSE_S, self._accept_from, listening)
            return
        if len(self._connections) >= self._connections_max:
            _report(listening, f"the limit of {self._connections_max} open connections is reached")
            accepted.close()
            return
        task = loop.create_task(self._run(accepted))
        self._connections[task] = accepted
        task.add_done_callback(self._forget)

    async def _run(self, accepted: socket.socket) -> None:
        with contextlib.suppress(OSError):  # a peer that vanishes or is slow harms only itself
            accepted.settimeout(0)
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await self._serve(accepted)

    def _forget(self, task: asyncio.Task[None]) -> None:
        self._connections.pop(task).close()


def _report(listening: socket.socket, reason: str) -> None:
    port = listening.getsockname()[1]
    emit(NOT_ACCEPTED, about=(port, reason), port=port, reason=reason)


async def first_byte(connection: socket.socket, *, timeout_s: float) -> bytes:
    """Return the first byte that the peer sends, and leave it unread; empty if the peer hangs up.

    Raises :exc:`TimeoutError`.
    """
    loop, is_readable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(connection, is_readable.set)
    try:
        async with asyncio.timeout(timeout_s):
            await is_readable.wait()
        return connection.recv(1, socket.MSG_PEEK)
    except ConnectionError:
        return b""
    finally:
        loop.remove_reader(connection)
