"""Decides when the reads for one response give way to other work, and in which class they go on."""

from collections.abc import Awaitable
from typing import Final

from msgspec import Struct

from ottla.cluster.replicas.reads.reading import Cursor
from ottla.common.runtime.scheduler import Work, give_way, turn
from ottla.model.limits import KIB

LIVE_LAG_MAX: Final = 1_000
"""A consumer that lags by more offsets in a partition reads old records, which is bulk work."""

STEP_BYTES: Final = 64 * KIB
"""A fetch looks at the time after it has read this much."""

READ_COST_BYTES: Final = 4 * KIB
"""What each read counts towards :data:`STEP_BYTES`, besides its records."""

LIVE_RESPONSE_BYTES_MAX: Final = 512 * KIB
"""The rest of a larger response is bulk work, also if the consumer's lag is not known yet."""


class Pace(Struct, gc=False):
    """One response, which begins in a live turn."""

    is_bulk: bool = False
    step_end_bytes: int = STEP_BYTES

    def before(self, cursor: Cursor, size_bytes: int) -> Awaitable[None] | None:
        """Return what to await before the next read for a response that has ``size_bytes``."""
        if not self.is_bulk and (
            cursor.end_offset - cursor.offset > LIVE_LAG_MAX or size_bytes > LIVE_RESPONSE_BYTES_MAX
        ):
            self.is_bulk = True
            return turn(Work.BULK)
        self.step_end_bytes -= READ_COST_BYTES
        if size_bytes < self.step_end_bytes:
            return None
        self.step_end_bytes = size_bytes + STEP_BYTES
        return give_way(Work.BULK if self.is_bulk else Work.READ)
