"""Reads the record at which a group resumes in each of some partitions."""

import asyncio
from collections.abc import Mapping
from contextlib import aclosing, suppress
from itertools import islice
from typing import Final, NamedTuple

from ottla.client.admin.letter_topic import read_records
from ottla.client.schemas.decoder import DecodedRecord
from ottla.common.record.records import Record
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.tools.console.page import Page

RECORDS_MAX: Final = 24
"""Each takes a fetch. Further rows only link to their records."""

TIMEOUT_S: Final = 2.0
_AT_ONCE: Final = 4


class NextRecord(NamedTuple):
    """A record, as a row shows it."""

    record: Record
    decoded: DecodedRecord


async def next_records(
    page: Page, offsets: Mapping[TopicPartition, int]
) -> dict[TopicPartition, NextRecord]:
    """Return the committed records at the first offsets, if the user can read them in time."""
    admin, found = await page.admin(), dict[TopicPartition, Record]()

    async def read(partition: TopicPartition) -> None:
        offset = offsets[partition]
        with suppress(OttlaError):
            async with aclosing(read_records(admin, partition, offset, offset + 1)) as records:
                async for record in records:
                    found[partition] = record

    with suppress(TimeoutError):
        async with asyncio.timeout(TIMEOUT_S):
            await for_each(list(islice(offsets, RECORDS_MAX)), read, at_once=_AT_ONCE)
    decoded = await (await page.decoding()).decode_list(list(found.values()))
    return {
        partition: NextRecord(record, its)
        for (partition, record), its in zip(found.items(), decoded, strict=True)
    }
