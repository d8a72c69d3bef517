"""Merges changes into the sorted ranges of a partition's stored state.

Adjacent finished ranges merge, whether their records were acknowledged or archived. So the number
of ranges depends only on the number of unfinished records, even if one of those is very old.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from ottla.model.ids import Offset
from ottla.model.share_delivery import is_error
from ottla.model.share_state import RecordState, StoredRange

FINISHED: Final = RecordState.ACKNOWLEDGED
"""The stored state of all finished records."""

_first_offset: Final = attrgetter("first_offset")
_end_offset: Final = attrgetter("end_offset")


def merged(
    stored: Sequence[StoredRange], changes: Sequence[StoredRange], start_offset: Offset
) -> list[StoredRange]:
    """Return ``stored`` with ``changes`` applied in order, and nothing below ``start_offset``."""
    ranges = list(stored)
    for change in changes:
        if change.end_offset <= start_offset:
            continue
        if change.state in {RecordState.ACKNOWLEDGED, RecordState.ARCHIVED}:
            _put(ranges, StoredRange(change.first_offset, change.end_offset, FINISHED))
        else:
            _put(ranges, change)
    del ranges[: bisect_right(ranges, start_offset, key=_end_offset)]
    if ranges and ranges[0].first_offset < start_offset:
        ranges[0] = replace(ranges[0], first_offset=start_offset)
    return ranges


def below(stored: Sequence[StoredRange], end_offset: Offset) -> list[StoredRange]:
    """Return ``stored`` with nothing from ``end_offset`` on."""
    return [
        replace(each, end_offset=min(each.end_offset, end_offset))
        for each in stored
        if each.first_offset < end_offset
    ]


def without_errors(stored: Sequence[StoredRange], end_offset: int) -> list[StoredRange]:
    """Return ``stored`` without the errors of the ranges that begin before ``end_offset``."""
    return [
        replace(each, cause="") if each.first_offset < end_offset and is_error(each.cause) else each
        for each in stored
    ]


def has_errors(stored: Sequence[StoredRange]) -> bool:
    """Return whether any range has an error."""
    return any(is_error(each.cause) for each in stored)


def _put(ranges: list[StoredRange], new: StoredRange) -> None:
    # The ranges that overlap or touch the new one.
    low = bisect_left(ranges, new.first_offset, key=_end_offset)
    high = bisect_right(ranges, new.end_offset, key=_first_offset)
    before, after = [], []
    if low < high:
        left, right = ranges[low], ranges[high - 1]
        if left.first_offset < new.first_offset:
            if _is_alike(left, new):
                new = replace(new, first_offset=left.first_offset)
            else:
                before.append(replace(left, end_offset=new.first_offset))
        if right.end_offset > new.end_offset:
            if _is_alike(right, new):
                new = replace(new, end_offset=right.end_offset)
            else:
                after.append(replace(right, first_offset=new.end_offset))
    ranges[low:high] = [*before, new, *after]


def _is_alike(one: StoredRange, other: StoredRange) -> bool:
    return (
        one.state == other.state
        and one.delivery_count == other.delivery_count
        and one.not_before_ms == other.not_before_ms
        and one.cause == other.cause
    )
