"""Chooses the partitioner of ``ottla produce`` from the keys that the topic already has.

Java clients hash keys with murmur2 and librdkafka with CRC-32. With the wrong hash, a new value or
tombstone lands in another partition than the key's earlier records, and compaction never replaces
them. So the command samples the last records of some partitions and uses the hash that explains
where they are. Without a sample, for example without the right to read, it uses murmur2.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.client.consumer.consumer import Consumer
from ottla.client.partitioners import partitioner_of
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition

PARTITIONS_SAMPLED_MAX: Final = 8
OFFSETS_SAMPLED: Final = 20
"""At the end of each partition."""

SAMPLE_TIMEOUT_S: Final = 3.0
"""An offline partition delays the command by at most this long."""

_POLL_MS: Final = 50


async def uses_crc32(connection: Connection, topic: str, partitions: int) -> bool:
    """Return whether the topic's keys were placed by CRC-32; raise if no hash explains them."""
    sample: dict[bytes, int] = {}
    with suppress(OttlaError, TimeoutError):
        async with asyncio.timeout(SAMPLE_TIMEOUT_S):
            await _sample(connection, topic, partitions, sample)
    found = partitioner_of(sample, partitions)
    if found == "crc32":
        say(f"Topic {topic} has its keys where librdkafka puts them; using --partitioner crc32.")
    elif found is None:
        raise CommandError(
            f"the keys in topic {topic} follow neither murmur2 nor crc32, so a key may go to "
            "another partition than its earlier records; specify --partition or --partitioner "
            "(nothing was sent)"
        )
    return found == "crc32"


async def _sample(
    connection: Connection, topic: str, partitions: int, sample: dict[bytes, int]
) -> None:
    """Add keys and their partitions to ``sample``, which keeps them if time runs out."""
    async with Consumer(
        bootstrap_servers=connection.servers,
        auto_offset_reset="earliest",
        **connection.options(),
    ) as consumer:
        every = [TopicPartition(topic, number) for number in range(partitions)]
        starts, ends = await consumer.beginning_offsets(every), await consumer.end_offsets(every)
        left = [each for each in every if starts[each] < ends[each]][:PARTITIONS_SAMPLED_MAX]
        consumer.assign(left)
        for each in left:
            consumer.seek(each, max(starts[each], ends[each] - OFFSETS_SAMPLED))
        while left:
            for each, records in (await consumer.getmany(timeout_ms=_POLL_MS)).items():
                sample.update((record.key, each.partition) for record in records if record.key)
            positions = consumer.positions()
            left = [each for each in left if positions.get(each, -1) < ends[each]]
