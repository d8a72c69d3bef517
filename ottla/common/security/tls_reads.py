"""Decrypts into one buffer per thread, for protocols that take what they receive as ``bytes``.

For such a protocol, the event loop's TLS layer allocates 256 KiB per read, and shrinks that to the
bytes that arrived. glibc then hands the small piece to the next allocation, which may live for
days, and splits the next free 256 KiB. So the heap would grow for as long as a broker runs.
"""

import asyncio
import threading
from typing import Final

from ottla.model.limits import KIB

_READ_BYTES: Final = 256 * KIB
"""The most that an event loop receives at a time."""


class _Shared(threading.local):
    def __init__(self) -> None:
        self.buffer = memoryview(bytearray(_READ_BYTES))


_SHARED: Final = _Shared()


class ExactReads(asyncio.BufferedProtocol):
    """Stands in for ``protocol``, and gives it copies of exactly the size that was received."""

    def __init__(self, protocol: asyncio.Protocol) -> None:
        self._protocol = protocol
        self._buffer = _SHARED.buffer

    def get_buffer(self, sizehint: int) -> memoryview:
        del sizehint
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._protocol.data_received(self._buffer[:nbytes].tobytes())

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._protocol.connection_made(transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self._protocol.connection_lost(exc)

    def eof_received(self) -> bool | None:
        return self._protocol.eof_received()

    def pause_writing(self) -> None:
        self._protocol.pause_writing()

    def resume_writing(self) -> None:
        self._protocol.resume_writing()
