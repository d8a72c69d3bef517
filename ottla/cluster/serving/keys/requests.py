"""Checks requests by key against their limits, finds their partitions, and builds their batches."""

from collections.abc import Collection, Iterable
from typing import Final

from ottla.cluster.api.keys import HistoryRange, KeyAppend
from ottla.cluster.api.publish import PUBLISH_HEADERS_MAX
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.serving.publish.plan import fill
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.key_hash import partition_for_key
from ottla.common.record.validation import check_batch_size
from ottla.common.runtime.scheduler import give_way
from ottla.model.errors import (
    InvalidRecordError,
    InvalidRequestError,
    MessageTooLargeError,
    PolicyViolationError,
)
from ottla.model.image import TopicImage
from ottla.model.keys import (
    ABSENT,
    HISTORY_RECORDS_MAX,
    KEY_BYTES_MAX,
    KEYS_PER_REQUEST_MAX,
    OFFSET_MAX,
    REQUEST_KEY_BYTES_MAX,
    UNPACED_ITEMS,
    shown_key,
)
from ottla.model.limits import BATCH_BYTES_MAX

APPEND_BYTES_MAX: Final = BATCH_BYTES_MAX - 2 * REQUEST_KEY_BYTES_MAX
"""A batch that still fits a message between brokers, together with its conditions."""


def check_range(name: str, value: int, least: int, most: int) -> None:
    """Raise :exc:`InvalidRequestError` if a number is out of range."""
    if not least <= value <= most:
        raise InvalidRequestError(f"{name} is {value}; use {least} to {most}")


def check_offsets(offsets: Iterable[int | None]) -> None:
    """Raise :exc:`InvalidRequestError` unless each is an offset, ``ABSENT`` or ``None``."""
    for offset in offsets:
        if offset is not None and offset != ABSENT:
            check_range("an offset", offset, 0, OFFSET_MAX)


def check_history(wanted: HistoryRange) -> None:
    """Raise :exc:`InvalidRequestError` if a field is out of range."""
    check_range("limit", wanted.limit, 1, HISTORY_RECORDS_MAX)
    check_offsets((wanted.after, wanted.before))


def no_history(topic: str) -> PolicyViolationError:
    """Return the error for the history of a key in a compacted topic."""
    return PolicyViolationError(
        f"topic {topic!r} is compacted, so its keys have no history; get the last record, or use "
        "a topic with cleanup.policy=delete"
    )


def checked_key_bytes(keys: Collection[bytes]) -> int:
    """Return the size of a request's keys; raise :exc:`InvalidRequestError` beyond a limit."""
    check_range("the number of keys", len(keys), 1, KEYS_PER_REQUEST_MAX)
    size_bytes = sum(map(len, keys))
    if size_bytes > KEY_BYTES_MAX:
        check_range("the size of a key in bytes", max(map(len, keys)), 0, KEY_BYTES_MAX)
        check_range("the size of all keys in bytes", size_bytes, 0, REQUEST_KEY_BYTES_MAX)
    return size_bytes


def keys_of(append: KeyAppend) -> Collection[bytes]:
    """Return the distinct keys of the records and the conditions, after checking both."""
    check_range("the number of records", len(append.records), 1, KEYS_PER_REQUEST_MAX)
    check_offsets(append.conditions.values())
    keys = dict.fromkeys(append.conditions)
    for index, record in enumerate(append.records):
        if record.key is None:
            raise InvalidRecordError(f"record {index} has no key; specify one")
        if len(record.headers) > PUBLISH_HEADERS_MAX:
            raise InvalidRecordError(
                f"record {index} has more than {PUBLISH_HEADERS_MAX} headers; send fewer"
            )
        keys[record.key] = None
    return keys


async def by_partition(topic: TopicImage, keys: Iterable[bytes]) -> dict[int, list[bytes]]:
    """Return the keys of each partition that has some."""
    found: dict[int, list[bytes]] = {}
    for index, key in enumerate(keys):
        if index >= UNPACED_ITEMS:
            await give_way()
        found.setdefault(partition_for_key(key, len(topic.partitions)), []).append(key)
    return found


async def only_partition(topic: TopicImage, keys: Iterable[bytes]) -> int:
    """Return the partition of all keys; raise :exc:`InvalidRequestError` if they have several."""
    found = await by_partition(topic, keys)
    first, *others = found
    if others:
        raise InvalidRequestError(
            f"key {shown_key(found[first][0])} is in partition {first} of topic {topic.name!r}, "
            f"but key {shown_key(found[others[0]][0])} is in partition {others[0]}; one append "
            "covers one partition, so append them separately, or use a topic with one partition"
        )
    return first


async def build_batch(
    builder: BatchBuilder, append: KeyAppend, settings: PartitionSettings, wall_ms: int
) -> bytes:
    """Return the batch, unless it is too large. The leader makes all other checks."""
    for index, record in enumerate(append.records):
        if index >= UNPACED_ITEMS:
            await give_way()
        fill(builder, (record,), wall_ms)
    if settings.codec is None:
        check_batch_size(builder.size_bytes, settings.rules)
    if builder.size_bytes > APPEND_BYTES_MAX:
        raise MessageTooLargeError(
            f"the append has {builder.size_bytes} bytes; send at most {APPEND_BYTES_MAX}"
        )
    return builder.build()
