"""The messages between a process and its relay: MessagePack, each preceded by its length.

A field ``options`` has the result of ``Publisher.relay_options``, encoded if it is bytes.
"""

import struct
from collections.abc import Iterator
from typing import Any, Final, Literal

from msgspec import Struct, msgpack

from ottla.celery._internal.names import Stream
from ottla.celery._internal.requests import Request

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
    """Hold at most this many unsettled tasks."""

    count: int


class Settle(_Frame, frozen=True):
    """Acknowledge one task."""

    tag: int
    outcome: Literal["accept", "release", "reject", "return"]
    reason: str = ""
    traceback: str = ""


class RunStarted(_Frame, frozen=True):
    """A task without ``acks_late`` has started. Its :class:`Settle` only frees its place."""

    tag: int
    run_id: int


class RunEnded(_Frame, frozen=True):
    """Such a task has a result, or needs none."""

    run_id: int
    is_lost: bool
    """Whether it has failed because its process died."""


class Close(_Frame, frozen=True):
    """Return all unsettled tasks, and close the socket."""


class Task(_Frame, frozen=True):
    """A delivered record."""

    tag: int
    queue: str
    value: bytes
    attempt: int
    origin: bytes = b""


class Log(_Frame, frozen=True):
    """A line for the Celery worker's log."""

    level: int
    text: str


class Failed(_Frame, frozen=True):
    """A queue cannot be consumed."""

    text: str
    is_transient: bool


class Lost(_Frame, frozen=True):
    """A task has lost its lock, so another worker may get it. It must still be settled."""

    tag: int


class Get(_Frame, frozen=True):
    """Ask for one task of a queue. The response is a :class:`Got`."""

    options: bytes
    queue: str


class Got(_Frame, frozen=True):
    """The task, or ``None`` if the queue is empty."""

    task: Task | None


class Subscribe(_Frame, frozen=True):
    """Until a :class:`Cancel`, pass on a stream's messages whose keys match an expression."""

    options: bytes
    queue: str
    stream: Stream
    offset: int
    pattern: str


class Broadcast(_Frame, frozen=True):
    """A message for a subscription. It is not acknowledged."""

    queue: str
    value: bytes


class Listen(_Frame, frozen=True):
    """Ask for one :class:`Notice` when a reply queue has a message."""

    options: bytes
    queue: str
    stream: Stream
    key: str


class Notice(_Frame, frozen=True):
    """A reply queue has a message, unless another channel takes it first."""

    queue: str


class Wake(_Frame, frozen=True):
    """The relay sends it back, which wakes an event loop that watches the socket."""


class Call(_Frame, frozen=True):
    """Perform a request. The response is a :class:`Result`, except for a ``Post``."""

    options: bytes
    request: Request


class Result(_Frame, frozen=True):
    """A request's result, or the class name and the text of its error."""

    value: Any = None
    error: tuple[str, str] | None = None


Frame = (Consume | Cancel | Prefetch | Settle | Close | Get | Subscribe | Listen | Wake | Call) | (
    RunStarted | RunEnded | Task | Log | Failed | Lost | Got | Broadcast | Notice | Result
)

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
