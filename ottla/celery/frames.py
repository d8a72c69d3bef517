"""The messages between a Celery worker and its relay: MessagePack, each preceded by its length."""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import Any, Final, Literal

from msgspec import Struct, msgpack

READ_BYTES: Final = 256 * 1024
_LENGTH: Final = struct.Struct(">I")


class _Frame(Struct, frozen=True, tag=True, array_like=True):
    pass


class Consume(_Frame, frozen=True):
    """Start to consume a queue, or resume it."""

    queue: str
    options: dict[str, Any]
    creates_queue: bool


class Cancel(_Frame, frozen=True):
    """Take no more tasks of a queue. Those that were delivered can still be settled."""

    queue: str


class Prefetch(_Frame, frozen=True):
    """Hold at most this many unsettled tasks of each queue."""

    count: int


class Settle(_Frame, frozen=True):
    """Acknowledge one task."""

    tag: int
    outcome: Literal["accept", "release", "reject", "return"]
    reason: str = ""


class Close(_Frame, frozen=True):
    """Return all unsettled tasks, and exit."""


class Task(_Frame, frozen=True):
    """A delivered record."""

    tag: int
    queue: str
    value: bytes
    attempt: int


class Log(_Frame, frozen=True):
    """A line for the Celery worker's log."""

    level: int
    text: str


class Failed(_Frame, frozen=True):
    """A queue cannot be consumed."""

    text: str
    is_transient: bool


Frame = Consume | Cancel | Prefetch | Settle | Close | Task | Log | Failed

_ENCODER: Final = msgpack.Encoder()
_DECODER: Final[msgpack.Decoder[Frame]] = msgpack.Decoder(Frame)


def encode(frame: Frame) -> bytes:
    """Return the bytes to send."""
    content = _ENCODER.encode(frame)
    return _LENGTH.pack(len(content)) + content


class FrameReader:
    """Assembles frames from the pieces in which they arrive."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, piece: bytes) -> None:
        """Add received bytes."""
        self._buffer += piece

    def frames(self) -> Iterator[Frame]:
        """Remove and yield the complete frames."""
        while len(self._buffer) >= _LENGTH.size:
            end = _LENGTH.size + _LENGTH.unpack_from(self._buffer)[0]
            if len(self._buffer) < end:
                return
            frame = _DECODER.decode(self._buffer[_LENGTH.size : end])
            del self._buffer[:end]
            yield frame
