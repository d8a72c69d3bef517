"""Finds the batches of aborted transactions, whose records compaction removes."""

from bisect import bisect_right
from collections.abc import Iterable
from operator import attrgetter
from typing import Final

from ottla.common.record.batch import BatchHeader
from ottla.storage.compaction.rules import Aborted

_FIRST_OFFSET: Final = attrgetter("first_offset")


class AbortedTransactions:
    """Recognises the batches of aborted transactions."""

    def __init__(self, aborted: Iterable[Aborted]) -> None:
        self._by_producer: dict[int, list[Aborted]] = {}
        """In order; the transactions of one producer do not overlap."""
        for each in sorted(aborted, key=_FIRST_OFFSET):
            self._by_producer.setdefault(each.producer_id, []).append(each)

    def has(self, header: BatchHeader) -> bool:
        """Whether the batch belongs to one of them."""
        if not header.is_transactional:
            return False
        aborted = self._by_producer.get(header.producer_id, ())
        begun = bisect_right(aborted, header.base_offset, key=_FIRST_OFFSET)
        return begun > 0 and header.base_offset < aborted[begun - 1].last_offset
