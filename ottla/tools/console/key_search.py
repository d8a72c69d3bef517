"""Finds the records of a key in the topic's key index, instead of scanning its partitions.

The index has committed records only, and in a compacted topic only each key's last. It compares
bytes, whereas a scan also matches the decoded form of a key that has a schema.
"""

import asyncio
from collections.abc import Collection
from typing import Final, NamedTuple

from ottla.client import KeyRecord
from ottla.client.admin.key_sample import recent_record
from ottla.common.record.filters import key_spellings
from ottla.common.record.records import Record
from ottla.common.schemas.codec.framing import frame_of
from ottla.model.errors import OttlaError, PolicyViolationError
from ottla.model.ids import TopicPartition
from ottla.tools.console.browsing import Found, Row
from ottla.tools.console.page import Page, places_in

INDEX_TIMEOUT_S: Final = 4.0
"""Then the topic is scanned, which needs no index and waits for no transaction."""

_NEED_SCAN: Final = (
    "find",
    "header",
    "field",
    "from",
    "until",
    "after",
    "searched",
    "scan",
    "uncommitted",
)


class KeySearch(NamedTuple):
    """What the index has for a key."""

    found: Found
    has_history: bool
    other_key: bytes | None
    """If nothing was found, an example of the topic's keys."""


async def search_index(
    page: Page, partitions: Collection[TopicPartition], records_max: int
) -> KeySearch | None:
    """Return the newest records of the key; ``None`` if this search needs a scan."""
    if not page.asked_key() or any(map(page.asked, _NEED_SCAN)):
        return None
    try:
        async with asyncio.timeout(INDEX_TIMEOUT_S):
            return await _search(page, partitions, records_max)
    except OttlaError, TimeoutError:  # The scan reports any error that also affects it.
        return None


async def _search(
    page: Page, partitions: Collection[TopicPartition], records_max: int
) -> KeySearch | None:
    topic = page.path("topic")
    before = max(places_in(page.asked("at"), topic).values(), default=None)
    async with page.clients.keys(page.user, topic) as keys:
        spellings = key_spellings(page.asked_key())
        lists = [[record] if record else [] for record in await keys.get_many(spellings)]
        has_history = True
        try:
            lists = [
                await keys.history(key, before=before, newest_first=True, limit=records_max + 1)
                for key in spellings
            ]
        except PolicyViolationError:
            has_history = False
    if sum(map(bool, lists)) > 1:  # Text such as 0x41 is a key, and so are the bytes that it names.
        return None
    rows = [_row(record) for records in lists for record in records]
    example = None if rows else await recent_record(await page.admin(), topic)
    if example is not None and frame_of(example.key, example.headers, "key"):
        return None
    rows = [row for row in rows if row.topic_partition in partitions]
    older = {row.topic_partition: row.record.offset + 1 for row in rows[records_max:]}
    found = Found(rows[:records_max], older)
    return KeySearch(found, has_history, example.key if example else None)


def _row(each: KeyRecord) -> Row:
    record = Record(each.offset, each.timestamp_ms, each.key, each.value, each.headers)
    return Row(TopicPartition(each.topic, each.partition), record)
