"""The interface of a codec, its errors, and the limits of decoding.

A record is untrusted input: four bytes of Avro can claim a billion nulls, and two bytes of Protobuf
can stand for a message with a thousand fields. So a decoder pays for every value from a
:class:`Budget`, before it builds the value.
"""

import math
import reprlib
import struct
from collections.abc import Callable, Sequence
from typing import Any, Final, NoReturn, Protocol, Self

from ottla.common.schemas.model import SchemaType
from ottla.model.errors import RefusedError
from ottla.model.limits import KIB, MIB

type Write = Callable[[Any], bytes]
type Read = Callable[[bytes], Any]

DEPTH_MAX: Final = 100
"""Nested records, messages, arrays and maps. Protobuf's own parsers have the same limit."""

VALUE_BYTES: Final = 64
"""The approximate memory of one decoded value, without its text."""

SIZE_BASE_BYTES: Final = 256 * KIB
EXPANSION_MAX: Final = 2_048
"""Data may decode to the base plus this many times its size: 32 values per byte."""

SIZE_BYTES_MAX: Final = 256 * MIB
LARGE_EXPANSION_MAX: Final = 128
"""Beyond that size, data may decode to only two values per byte."""

_FLOAT: Final = struct.Struct("<f")
_SHORT: Final = reprlib.Repr()
_SHORT.maxlevel, _SHORT.maxstring, _SHORT.maxother = 1, 60, 80


class SchemaMismatchError(RefusedError, ValueError):
    """A value or its bytes do not match a schema. ``field`` is a path: ``items[2].price``."""

    def __init__(self, reason: str, field: str = "") -> None:
        super().__init__(reason)
        self.reason = reason
        self.field = field

    def inside(self, step: str | int) -> Self:
        """Prepend the name or the index under which the field was reached."""
        rest = self.field if not self.field or self.field[0] == "[" else f".{self.field}"
        self.field = f"[{step}]{rest}" if isinstance(step, int) else f"{step[:100]}{rest}"
        return self

    def __str__(self) -> str:
        return f"field {self.field}: {self.reason}" if self.field else self.reason


def path_to(parent: str, name: object) -> str:
    """Return the path of a field. All items of a list have the list's path."""
    return f"{parent}.{name!s:.100}" if parent else f"{name!s:.100}"


class DecodingLimitError(SchemaMismatchError):
    """Data would decode to too many values, or is nested too deeply."""


class VersionsNeededError(Exception):
    """A class differs from the writer's schema, so the subject's other versions must be given."""


class Codec(Protocol):
    """Converts between values and the body of a frame. It is immutable and thread-safe.

    Every method raises :exc:`SchemaMismatchError` for data or a value that does not match.
    """

    @property
    def type(self) -> SchemaType:
        """The format."""

    def decode(self, body: bytes) -> object:
        """Return dictionaries, lists and scalars, including bytes, datetimes and decimals."""

    def to_json(self, body: bytes, size_max_bytes: int | None = None) -> bytes:
        """Return one line of JSON. ``size_max_bytes`` lowers the :class:`Budget`."""

    def encode(self, value: object) -> bytes:
        """Return the body for a value like those of :meth:`decode`."""

    def from_json(self, text: bytes) -> bytes:
        """Return the body for JSON like that of :meth:`to_json`."""

    def writer(self, cls: Any, *, is_key: bool = False) -> Write:
        """Return the function that encodes the instances of a class, so that they arrive unchanged.

        Equal keys get equal bytes.
        """

    def tolerant_writer(self, cls: Any, *, is_key: bool = False) -> Write:
        """Like :meth:`writer`, but rounds to the declared precision, and sends NaN as null.

        It is slower. Without a class, the function takes JSON text.
        """

    def reader(self, kind: object, versions: Sequence[Codec] | None = ()) -> Read:
        """Return the function that decodes bodies as an application's type.

        ``versions`` are the subject's other schemas, newest first. With ``None``, this method or
        the function raises :exc:`VersionsNeededError` if they would make a difference.
        """


class Budget:
    """The memory, and so the time, that decoding one key or value may still take."""

    __slots__ = ("_left_bytes", "_size_bytes")

    def __init__(self, body: bytes, size_max_bytes: int | None = None) -> None:
        self._size_bytes = self._left_bytes = min(
            SIZE_BASE_BYTES + EXPANSION_MAX * len(body),
            size_max_bytes or max(SIZE_BYTES_MAX, LARGE_EXPANSION_MAX * len(body)),
        )
        self.spend(len(body))

    def spend(self, size_bytes: int) -> None:
        """Raise :exc:`DecodingLimitError` unless this much is left."""
        self._left_bytes -= size_bytes
        if self._left_bytes < 0:
            raise DecodingLimitError(
                f"the decoded data would exceed the limit of {self._size_bytes} bytes"
            )


def check_depth(depth: int) -> None:
    """Raise :exc:`DecodingLimitError` if ``depth`` is too large."""
    if depth > DEPTH_MAX:
        raise DecodingLimitError(f"the data is nested more than {DEPTH_MAX} levels deep")


def unexpected(expected: str, value: object) -> SchemaMismatchError:
    """Return the error for a value of the wrong type."""
    return SchemaMismatchError(f"expected {expected}, but got {shown(value)}")


def masked(secret: object) -> SchemaMismatchError:
    """Return the error for one of pydantic's secrets."""
    return SchemaMismatchError(
        f"{shown(secret)} would arrive as its mask; send get_secret_value(), or omit it"
    )


def failing(reason: str) -> Callable[[object], NoReturn]:
    """Return the conversion that rejects every value."""

    def fail(_: object) -> NoReturn:
        raise SchemaMismatchError(reason)

    return fail


def shown(value: object) -> str:
    """Return a value for an error message."""
    return "null" if value is None else _SHORT.repr(value)


def listed(names: Sequence[str], count_max: int = 20) -> str:
    """Return names for an error message."""
    return ", ".join(names[:count_max]) + (", ..." if len(names) > count_max else "")


def json_number(number: float, *, is_single: bool) -> float | str:
    """Return a float as JSON shows it: 0.1 and not 0.10000000149, and ``"NaN"`` as a string."""
    if not math.isfinite(number):
        return "NaN" if math.isnan(number) else "Infinity" if number > 0 else "-Infinity"
    if is_single:
        for digits in (6, 7, 8, 9):
            short = float(f"{number:.{digits}g}")
            if abs(short) < 2.0**128 - 2.0**103 and _FLOAT.pack(short) == _FLOAT.pack(number):
                return short
    return number
