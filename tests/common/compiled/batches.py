"""Seeded batches whose numbers are at the ends of their ranges, written by kafka-python."""

import warnings
from random import Random

from ottla.common.record.batch import HEADER, HEADER_BYTES, BatchHeader, RecordBatch
from tests.common.wire.mutations import mutated

with warnings.catch_warnings():  # See tests/common/record/conftest.py.
    warnings.simplefilter("ignore", DeprecationWarning)
    from kafka.record.util import encode_varint

INT32_MAX, INT64_MAX = 2**31 - 1, 2**63 - 1
_BOUNDARIES = [0, *(2**bits for bits in (6, 13, 20, 27, 31, 32, 34, 41, 48, 55, 62, 63))]
EDGES = sorted(
    {sign * each + step for each in _BOUNDARIES for sign in (1, -1) for step in (-1, 0, 1)}
)
_SIZES = (0, 1, 3, 4, 32, 33, 63, 64, 200)


def number(random: Random, low: int, high: int) -> int:
    """Return a number of this range, mostly one at which an encoding changes its length."""
    if random.random() < 0.2:
        return random.randint(low, high)
    return random.choice([low, high, *(each for each in EDGES if low <= each <= high)])


def content(random: Random) -> bytes | None:
    """Return a key or a value."""
    size = 8192 if random.random() < 0.01 else random.choice(_SIZES)
    return random.choice([None, random.randbytes(size), b'{"a": "%s"}' % (b"x" * size)])


def headers(random: Random) -> list[tuple[str, bytes | None]]:
    """Return the headers of a record."""
    names = ["", "id", "é€😀", "n" * 64]
    return [(random.choice(names), content(random)) for _ in range(random.choice([0, 0, 1, 3]))]


def valid_batch(random: Random) -> RecordBatch:
    """Return a batch whose offsets and timestamps just fit into 64 bits. It has no checksum."""
    offset_deltas = sorted({number(random, 0, INT32_MAX) for _ in range(random.randint(1, 5))})
    if random.random() < 0.5:
        offset_deltas = list(range(len(offset_deltas)))
    base_ms = number(random, -INT64_MAX - 1, INT64_MAX)
    deltas_ms = -INT64_MAX - 1 - min(base_ms, 0), INT64_MAX - max(base_ms, 0)
    records = b"".join(_record(random, number(random, *deltas_ms), it) for it in offset_deltas)
    base_offset = number(random, 0, INT64_MAX - offset_deltas[-1] - 1)
    return _batch(records, base_offset, offset_deltas[-1], base_ms, len(offset_deltas))


def damaged_batch(random: Random) -> RecordBatch:
    """Return a batch with damaged records, or with any numbers in its header."""
    batch = valid_batch(random)
    header, records = batch.header, bytes(batch.records)
    numbers = [header.base_offset, header.last_offset_delta, header.base_timestamp]
    numbers.append(header.record_count)
    match random.randrange(4):
        case 0:
            place = random.randrange(len(numbers))
            high = INT32_MAX if place % 2 else INT64_MAX
            numbers[place] = number(random, -high - 1, high)
        case 1:
            place = random.randrange(min(len(records), 16))
            wild = _varint(number(random, -INT64_MAX - 1, INT64_MAX))
            records = records[:place] + wild + records[place + 1 :]
        case _:
            records = mutated(records, random)
    return _batch(records, *numbers)


def _batch(records, base_offset, last_offset_delta, base_ms, count):
    length = HEADER_BYTES - 12 + len(records)
    checked = (0, last_offset_delta, base_ms, base_ms, -1, -1, -1, count)
    fields = (base_offset, length, 0, 2, 0, *checked)
    return RecordBatch.of(BatchHeader(*fields), memoryview(HEADER.pack(*fields) + records))


def _record(random, delta_ms, offset_delta):
    body = b"\0" + _varint(delta_ms) + _varint(offset_delta)
    body += _field(content(random)) + _field(content(random))
    pairs = headers(random)
    body += _varint(len(pairs))
    body += b"".join(_field(name.encode()) + _field(value) for name, value in pairs)
    return _varint(len(body)) + body


def _field(given):
    return _varint(-1) if given is None else _varint(len(given)) + given


def _varint(value):
    encoded = bytearray()
    encode_varint(value, encoded.append)
    return bytes(encoded)
