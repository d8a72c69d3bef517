"""Chooses the partition for a record with a key: the one in which that key already is.

Java's clients and librdkafka hash keys differently, and adding partitions moves keys. A record in
another partition would lose its order, and a tombstone there would delete nothing.
"""

from __future__ import annotations

import time
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import Logs
from ottla.client.partitioners import crc32_partitioner, partitioner_of
from ottla.console.browsing import LOOK_S, PARTITIONS_READ_MAX, Question, Row, read_backwards
from ottla.model.errors import TopicAuthorizationError
from ottla.record.filters import RecordFilter

SAMPLE_RECORDS: Final = 50


async def partition_of(admin: Admin, topic: str, key: bytes | None) -> int | None:
    """Return the partition of the key's newest record, as far as a short search finds one.

    Otherwise use librdkafka's hash if the newest records follow it. ``None`` leaves the choice to
    the producer.
    """
    if key is None:
        return None
    logs = await Logs.of(admin, [topic])
    partitions = logs.partitions(topic)
    if not 1 < len(partitions) <= PARTITIONS_READ_MAX:
        return None
    bounds = await logs.bounds(partitions)

    async def newest(wanted: RecordFilter, count: int) -> list[Row]:
        question = Question(wanted, records_max=count)
        deadline_s = time.monotonic() + LOOK_S
        found = await read_backwards(admin, logs, bounds, question, deadline_s=deadline_s)
        return list(found.rows)

    try:
        if found := await newest(RecordFilter(key=f"0x{key.hex()}"), 1):
            return found[0].partition
        sample = await newest(RecordFilter(), SAMPLE_RECORDS)
    except TopicAuthorizationError:  # the user may write, but not read
        return None
    placed = {row.record.key: row.partition for row in sample if row.record.key}
    if key and partitioner_of(placed, len(partitions)) == "crc32":
        return crc32_partitioner(key, range(len(partitions)), ())
    return None
