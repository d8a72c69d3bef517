"""Divides a consumer's free capacity among the leaders that it reads from.

A stream's *credit* is the number of further records that its broker may send. With fewer free
places than streams, the streams that were served longest ago get a head start, so that no leader is
starved and no record is locked needlessly. If they send nothing, every stream gets one credit,
because any leader may have the next record. If several then send one, the surplus is returned.
"""

from collections.abc import Sequence
from typing import Final

HEAD_START_MS: Final = 5
"""About one round trip to a busy broker."""


def divide(free: int, current: Sequence[int], *, has_waited: bool) -> list[int]:
    """Return each stream's credit.

    Args:
        free: how many more records the consumer wants.
        current: each stream's unused credit, starting with the stream served longest ago.
        has_waited: whether the head start is over.
    """
    if free <= 0 or not current:
        return [0] * len(current)
    each, rest = divmod(free, len(current))
    if each:
        return [each + (place < rest) for place in range(len(current))]
    return [int(has_waited or place < rest or credit > 0) for place, credit in enumerate(current)]


def is_close_enough(credit: int, wanted: int) -> bool:
    """Whether correcting a stream's credit is not worth a message of its own."""
    return abs(credit - wanted) <= wanted // 2
