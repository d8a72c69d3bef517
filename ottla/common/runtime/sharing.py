"""Lets the readers of the same records share what the first of them computes."""

import asyncio
from collections.abc import Callable, Hashable, Iterator
from typing import Any, Final

from ottla.common.runtime.scheduler import give_way

RECENT_KEPT_S: Final = 1.0
"""Readers that follow a log come within milliseconds of each other."""

_ENTRY_BYTES: Final = 1_000
"""What an entry takes besides its records."""

_PIECES_PER_STEP: Final = 8
"""Pieces between two looks at the time."""

type Encodings = dict[Hashable, Any]
"""The encoded forms of a shared value, by format. A changed copy must not keep them."""


class Recent[K: Hashable, V]:
    """Values of the last moment. All are dropped together, when they are too large or too old."""

    def __init__(self, bytes_max: int) -> None:
        self._values: dict[K, V] = {}
        self.get: Final[Callable[[K], V | None]] = self._values.get
        self._bytes_max = self._room_bytes = bytes_max
        self._expiry: asyncio.TimerHandle | None = None

    def put(self, key: K, value: V, size_bytes: int) -> None:
        """Keep a value, unless it alone exceeds the limit."""
        size_bytes += _ENTRY_BYTES
        if size_bytes > self._bytes_max:
            return
        if size_bytes > self._room_bytes:
            self._clear()
        if self._expiry is None:
            self._expiry = asyncio.get_running_loop().call_later(RECENT_KEPT_S, self._clear)
        self._values[key] = value
        self._room_bytes -= size_bytes

    def _clear(self) -> None:
        assert self._expiry is not None
        self._expiry.cancel()
        self._values.clear()
        self._room_bytes, self._expiry = self._bytes_max, None


def encoded_once[V, T](
    encodings: Encodings | None, form: Hashable, encode: Callable[[V], T], value: V
) -> T:
    """Return ``encode(value)``; for a shared value, the result of the first call."""
    if encodings is None:
        return encode(value)
    if form not in encodings:
        encodings[form] = encode(value)
    encoded: T = encodings[form]
    return encoded


async def joined_once(
    encodings: Encodings | None, form: Hashable, pieces: Iterator[bytes]
) -> bytes:
    """Join pieces that take long to compute, in slices of the scheduler.

    All readers of a shared value advance the iterator of the first, so none waits for another.
    """
    whole: list[bytes] = []
    steps = _joining(pieces, whole)
    if encodings is not None:
        whole, steps = encodings.setdefault(form, (whole, steps))
    for _ in steps:
        await give_way()
    assert whole, "computing the pieces failed for another reader"
    return whole[0]


def _joining(pieces: Iterator[bytes], whole: list[bytes]) -> Iterator[None]:
    """Yield between steps; add the result to ``whole`` only if no piece has failed."""
    done: list[bytes] = []
    for piece in pieces:
        done.append(piece)
        if len(done) % _PIECES_PER_STEP == 0:
            yield
    whole.append(b"".join(done))
