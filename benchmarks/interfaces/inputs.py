"""The records of a run: events in JSON, with keys, headers and mixed sizes.

A load reports a :class:`Tally` of what it has written or read, and two tallies are equal if they
have the same records in any order.
"""

import random
import string
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple, Self
from zlib import crc32

import msgspec

RECORDS: Final = 20_000
"""Loads that need more take the same ones again."""
PARTITIONS: Final = 12

_TEXT_MAX: Final = 8_000
_HEADERS: Final = ("source", "trace-id", "tenant")
_COUNTRIES: Final = ("BR", "DE", "FR", "IN", "JP", "NG", "US")

Headers = Sequence[tuple[str, bytes]]


@dataclass(frozen=True)
class Event:
    """The value of a record."""

    id: int
    country: str
    amount: int
    text: str


class Record(NamedTuple):
    """A record as Python's clients take it."""

    key: bytes
    value: bytes
    headers: Headers


class _Line(msgspec.Struct):
    """A record as the HTTP API takes it."""

    key: str
    value: msgspec.Raw
    headers: list[dict[str, str]]


class Tally(NamedTuple):
    """A number of records, and the sum of their checksums."""

    records: int = 0
    checksum: int = 0

    @classmethod
    def of(cls, records: Iterable[tuple[bytes, bytes, Headers]]) -> Self:
        """Count records."""
        checksums = [checksum(*each) for each in records]
        return cls(len(checksums), sum(checksums) % 2**32)

    @classmethod
    def reported(cls, figures: Mapping[str, float]) -> Self:
        """Return the tally in the figures of a load."""
        return cls(int(figures["records"]), int(figures["checksum"]) % 2**32)

    def plus(self, other: Tally) -> Tally:
        """Return the tally of both."""
        return Tally(self.records + other.records, (self.checksum + other.checksum) % 2**32)


def checksum(key: bytes, value: bytes, headers: Headers) -> int:
    """Return the CRC of all parts of a record, as ``applications/inputs.go`` computes it."""
    return crc32(b"".join([key, value, *(name.encode() + content for name, content in headers)]))


def draw(file: Path, seed: int) -> None:
    """Write the records of a run. Half of the values have under 130 bytes, and a few over 2 kB."""
    chance = random.Random(seed)
    letters = "".join(chance.choices(string.ascii_lowercase + " " * 5, k=10 * _TEXT_MAX))

    def record(number: int) -> Record:
        size = min(int(chance.lognormvariate(4.3, 1.2)), _TEXT_MAX)
        start = chance.randrange(len(letters) - size)
        text = letters[start : start + size]
        event = Event(number, chance.choice(_COUNTRIES), chance.randrange(10_000), text)
        names = chance.sample(_HEADERS, chance.randrange(len(_HEADERS)))
        return Record(
            key=b"user-%x" % chance.getrandbits(chance.choice((12, 32, 128))),
            value=msgspec.json.encode(event),
            headers=[(name, b"%x" % chance.getrandbits(48)) for name in names],
        )

    save(file, map(record, range(RECORDS)))


def save(file: Path, records: Iterable[Record]) -> None:
    """Write records as lines of JSON."""
    lines = (
        _Line(
            key.decode(),
            msgspec.Raw(value),
            [{"name": name, "value": content.decode()} for name, content in headers],
        )
        for key, value, headers in records
    )
    file.write_bytes(msgspec.json.Encoder().encode_lines(lines))


def load(file: Path) -> list[Record]:
    """Return the records of a file of :func:`save`."""
    return [
        Record(
            line.key.encode(),
            bytes(line.value),
            [(header["name"], header["value"].encode()) for header in line.headers],
        )
        for line in msgspec.json.Decoder(_Line).decode_lines(file.read_bytes())
    ]
