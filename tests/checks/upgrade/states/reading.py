"""Reads whole topics into values that JSON can hold; imported by the programs beside this."""

import asyncio
from collections.abc import Sequence
from typing import Any

from ottla.client import Consumer, TopicDescription, TopicPartition


async def read_records(
    servers: str, topics: Sequence[TopicDescription], **options: Any
) -> dict[str, list[Any]]:
    """Return every record by ``topic-partition``; large values by their size and their ends."""
    options.setdefault("isolation_level", "read_uncommitted")
    places = [TopicPartition(t.name, part.partition) for t in topics for part in t.partitions]
    found: dict[TopicPartition, list[Any]] = {place: [] for place in places}
    async with (
        Consumer(bootstrap_servers=servers, auto_offset_reset="earliest", **options) as consumer,
        asyncio.timeout(120),
    ):
        consumer.assign(places)
        ends = await consumer.end_offsets(places)
        while places := [p for p in places if await consumer.position(p) < ends[p]]:
            for place, batch in (await consumer.getmany(timeout_ms=100)).items():
                found[place] += [
                    [r.offset, r.timestamp_ms, text(r.key), text(r.value), headers(r.headers)]
                    for r in batch
                ]
    return {f"{place.topic}-{place.partition}": records for place, records in found.items()}


def headers(pairs: Any) -> list[list[str | None]]:
    return [[key, text(value)] for key, value in pairs]


def text(value: Any) -> str | None:
    if value is None:
        return None
    shown = bytes(value).hex()
    return shown if len(shown) < 200 else f"{len(shown)} {shown[:50]}...{shown[-50:]}"
