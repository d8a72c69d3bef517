"""Frees the space of expired results, for which the topic's retention can be far too long.

Retention must cover the longest lifetime that was ever written, and any chord that is still open.
So workers read the log from its start, and delete it up to the first record that is needed.
"""

import math
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, partial
from typing import Final

from ottla.client.admin.pieces import PIECE_BYTES_MAX, read_pieces
from ottla.client.admin.topics import TopicAdmin
from ottla.client.result_records import (
    CURSOR_KEY_PREFIX,
    ENDS_KEY,
    cursor_in,
    cursor_key,
    expiry_ms_of,
)
from ottla.client.results import ResultStore
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.errors import ConflictError, UnknownTopicOrPartitionError
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB

GRACE_S: Final = 30
"""An expired result stays this long, for a caller that is still waiting for another one."""

PIECES_MAX: Final = 16
"""Fetches per sweep, so that other work of the caller gets its turn."""

_FIRST_PIECE_BYTES: Final = 16 * KIB
"""Most sweeps end at one of the first records."""


def sweep(
    store: ResultStore,
    is_needed: Callable[[bytes], bool] = lambda _: True,
    *,
    grace_s: float = GRACE_S,
) -> bool:
    """Delete the oldest records; return whether there may be more to delete now.

    ``is_needed`` decides on a key whose records have no lifetime.
    """
    log = TopicPartition(store.topic, 0)
    judge = _Judge(store, is_needed, grace_s)
    end_offset, has_more = 0, True
    try:
        for record in _oldest(store, log):
            if record is None or judge.keeps(record):
                has_more = False
                break
            end_offset = record.offset + 1
    except UnknownTopicOrPartitionError:
        return False
    if end_offset:
        store.administer(lambda admin: admin.delete_records({log: end_offset}))
    return has_more and end_offset > 0


def _oldest(store: ResultStore, log: TopicPartition) -> Iterator[Record | None]:
    """Yield the first records, and ``None`` at the end of the log."""

    async def read(offset: int, bytes_max: int, admin: TopicAdmin) -> tuple[list[Record], int]:
        piece = (await read_pieces(admin, {log: offset}, bytes_max=bytes_max))[log]
        if not piece.batches and piece.next_offset > offset:  # the log starts there
            offset = piece.next_offset
            piece = (await read_pieces(admin, {log: offset}, bytes_max=bytes_max))[log]
        batches = (batch for batch in piece.batches if not batch.header.is_control)
        records = (record for batch in batches for record in iterate_records(batch))
        return [each for each in records if each.offset >= offset], piece.next_offset

    offset, bytes_max = 0, _FIRST_PIECE_BYTES
    for _ in range(PIECES_MAX):
        records, offset = store.administer(partial(read, offset, bytes_max))
        if not records:
            yield None
        yield from records
        bytes_max = PIECE_BYTES_MAX


class _Judge:
    def __init__(
        self, store: ResultStore, is_needed: Callable[[bytes], bool], grace_s: float
    ) -> None:
        self._store = store
        self._is_needed = cache(is_needed)
        self._last = cache(lambda key: store.get_many([key]).get(key))
        self._last(ENDS_KEY)  # which also gives the store the brokers' time
        self._before_ms = store.now_ms() - grace_s * 1000

    def keeps(self, record: Record) -> bool:
        key = record.key or b""
        if record.timestamp_ms > self._before_ms:
            return True
        if record.value is None:
            return False
        if not math.isinf(expiry_ms := expiry_ms_of(record)):
            return expiry_ms > self._before_ms
        if key.startswith(ENDS_KEY):
            return record.offset >= cursor_in(self._last(cursor_key(key))).offset
        if key.startswith(CURSOR_KEY_PREFIX):
            return not self._move_cursor(key, record.offset)
        return self._is_needed(key)

    def _move_cursor(self, key: bytes, offset: int) -> bool:
        """A cursor is needed forever, so it is copied to the end of the log."""
        if (last := self._last(key)) is None or last.offset != offset:
            return True
        if cursor_in(last).attempts:
            return False
        with suppress(ConflictError):
            self._store.put(key, last.value, if_offset=offset)
        return True
