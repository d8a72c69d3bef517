"""Variable-length integers, as records and Protocol Buffers use them.

An unsigned number is cut into groups of seven bits, the lowest first; the top bit of a byte says
that another follows. A signed one is folded before that, so that small magnitudes stay small: 0,
-1, 1 and -2 become 0, 1, 2 and 3. Lengths and offset deltas have 32 bits (*varint*), and timestamp
deltas 64 (*varlong*).

The sign is kept apart from the magnitude, so that no step overflows the 64 bits of compiled code.
A byte to append is declared as ``int``, because mypyc makes a slow call for an ``i64``.
"""

from typing import Final

from librt.strings import BytesWriter
from mypy_extensions import i64

from ottla.model.errors import InvalidRecordError

VARINT_BITS: Final = 32
VARLONG_BITS: Final = 64
VARINT_BYTES_MAX: Final = 5
VARLONG_BYTES_MAX: Final = 10

_SEVEN_BITS: Final = 0x7F
_SIX_BITS: Final = 0x3F
_MORE: Final = 0x80
_SHIFTED: Final = 0x01FF_FFFF_FFFF_FFFF
"""The 57 bits that remain of 64 after a shift by seven."""


def read_signed(buffer: bytes, position: i64, bits: i64) -> tuple[i64, i64]:
    """Read a number of so many bits at ``position``; return it with the position after it.

    Raises:
        InvalidRecordError: it does not end in time, or needs more bits.
        IndexError: the buffer ends first.
    """
    byte: i64 = buffer[position]
    if byte <= _SEVEN_BITS:
        return (byte >> 1) ^ -(byte & 1), position + 1
    sign, magnitude = -(byte & 1), (byte & _SEVEN_BITS) >> 1
    end = position + 1
    shift: i64 = 6
    while byte > _SEVEN_BITS:
        byte = buffer[end]
        end += 1
        if shift + 7 >= bits and byte >> (bits - 1 - shift):
            raise _too_long(position, end - position, bits, has_end=byte <= _SEVEN_BITS)
        magnitude |= (byte & _SEVEN_BITS) << shift
        shift += 7
    return magnitude ^ sign, end


def _too_long(position: i64, size_bytes: i64, bits: i64, *, has_end: bool) -> InvalidRecordError:
    problem = (
        f"needs more than {bits} bits" if has_end else f"does not end within {size_bytes} bytes"
    )
    return InvalidRecordError(f"the variable-length number at byte {position} {problem}")


def write_signed(output: BytesWriter, number: i64) -> None:
    """Write a number in as few bytes as possible."""
    sign = number >> 63
    magnitude = number ^ sign
    first: int = (magnitude & _SIX_BITS) << 1 | (sign & 1)
    if magnitude <= _SIX_BITS:
        output.append(first)
    else:
        output.append(first | _MORE)
        write_unsigned(output, magnitude >> 6)


def signed_bytes(number: i64) -> i64:
    """Return how many bytes :func:`write_signed` writes."""
    magnitude = number ^ (number >> 63)
    return 1 if magnitude <= _SIX_BITS else 1 + unsigned_bytes(magnitude >> 6)


def write_unsigned(output: BytesWriter, number: i64) -> None:
    """Write a number without folding it; a negative one as its 64 bits."""
    byte: int = number & _SEVEN_BITS
    while number := (number >> 7) & _SHIFTED:
        output.append(byte | _MORE)
        byte = number & _SEVEN_BITS
    output.append(byte)


def unsigned_bytes(number: i64) -> i64:
    """Return how many bytes :func:`write_unsigned` writes."""
    size_bytes: i64 = 1
    while number := (number >> 7) & _SHIFTED:
        size_bytes += 1
    return size_bytes


def encode(number: i64) -> bytes:
    """Return what :func:`write_signed` writes."""
    output = BytesWriter()
    write_signed(output, number)
    return output.getvalue()
