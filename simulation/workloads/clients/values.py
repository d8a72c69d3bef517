"""The records that simulated producers write. Each has a unique value, which identifies it.

A tombstone has no value, so it carries its identity in a header.
"""

from typing import Final, NamedTuple

from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.ids import Offset
from simulation.machines.process import Process

KEYS: Final = 40
"""Of a compacted partition. Some are rewritten at once, others not for many seconds."""


class Updates(NamedTuple):
    """What is written to a compacted topic: new values and deletions of random keys."""

    tombstones: float
    """The share of deletions."""
    producers_expire: bool
    """Whether the topic forgets a silent producer within seconds."""

    def append(self, builder: BatchBuilder, value: bytes, producer: Process) -> None:
        """Append the record that ``value`` identifies."""
        world = producer.world
        key = b"key%d" % min(world.between(1, KEYS), world.between(1, KEYS))
        now_ms = producer.clock.wall_ms()
        if world.chance(self.tombstones):
            builder.append(key=key, value=None, headers=(("id", value),), timestamp_ms=now_ms)
        else:
            builder.append(key=key, value=value, timestamp_ms=now_ms)


def values_of(batch: RecordBatch) -> list[tuple[Offset, bytes]]:
    """Return the offsets and identities of the records of a batch."""
    return [
        (Offset(record.offset), record.value or _first_header(record))
        for record in iterate_records(batch)
    ]


def _first_header(record: Record) -> bytes:
    """The tombstone that an erasure leaves has no headers."""
    return (record.headers[0][1] if record.headers else None) or b""
