"""Caches appends that bypassed a log's tail, until they have been sent to the followers.

These are large batches, and all batches of a topic with write caching. Without the cache, each
follower's stream would reread them from the file and verify them again. A lagging follower does
read the file.

The cache cannot be stale: an append is kept under the leadership that made it, a leader never
truncates, and only appends in the active segment, which is not compacted, are used.
"""

from collections import OrderedDict
from collections.abc import Hashable, Sequence
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import RecordBatch, restamped
from ottla.common.runtime.files import Buffer
from ottla.model.limits import FOLLOW_MESSAGE_BYTES_MAX, MIB

RECENT_APPENDS_BYTES_MAX: Final = 32 * MIB
"""Recently appended bytes of all partitions that are kept in memory for followers: as much as one
producer may have in flight.
"""

_ENTRY_BYTES: Final = 400
"""The memory that a kept append takes besides its batches."""

_UNCOPIED_BYTES_MIN: Final = 64 << 10
"""Smaller appends are copied, which costs little and frees their requests."""


class ScatteredBytes(Struct):
    """Bytes in several buffers, which are copied only once: into a message."""

    buffers: list[Buffer]
    size_bytes: int

    def __len__(self) -> int:
        return self.size_bytes


class RecentRead(Struct, frozen=True, gc=False):
    """Whole batches, as a read of the log would give them."""

    records: ScatteredBytes
    next_offset: int

    @property
    def size_bytes(self) -> int:
        """The size of the batches."""
        return self.records.size_bytes


class _Append(Struct):
    records: ScatteredBytes
    held_bytes: int
    next_offset: int
    takers: int


class RecentAppends:
    """The latest appends of all partitions; the oldest are evicted. Used on the event loop."""

    def __init__(self, *, bytes_max: int = RECENT_APPENDS_BYTES_MAX) -> None:
        self._bytes_max = bytes_max
        self._kept: OrderedDict[tuple[Hashable, int], _Append] = OrderedDict()
        self.size_bytes = 0

    def add(
        self,
        leadership: Hashable,
        batches: Sequence[RecordBatch],
        *,
        offsets: range,
        leader_epoch: int,
        takers: int,
    ) -> None:
        """Keep ``batches`` as the log has them at ``offsets``, until taken ``takers`` times.

        Their bytes must not change any more.
        """
        buffers: list[Buffer] = []
        next_offset = offsets.start
        for batch in batches:
            buffers += restamped(batch, base_offset=next_offset, leader_epoch=leader_epoch)
            next_offset += batch.header.last_offset_delta + 1
        if next_offset != offsets.stop:
            return  # The log has left out a batch that it had already.
        size_bytes = sum(map(len, buffers))
        if size_bytes > FOLLOW_MESSAGE_BYTES_MAX:
            return
        # A view keeps the whole request in memory.
        held_bytes = sum([memoryview(batch.view.obj).nbytes for batch in batches])
        if size_bytes < _UNCOPIED_BYTES_MIN or held_bytes > 2 * size_bytes:
            buffers, held_bytes = [b"".join(buffers)], size_bytes
        self._kept[leadership, offsets.start] = _Append(
            ScatteredBytes(buffers, size_bytes), held_bytes, next_offset, takers
        )
        self.size_bytes += held_bytes + _ENTRY_BYTES
        while self.size_bytes > self._bytes_max:
            self._drop(next(iter(self._kept)))

    def take(self, leadership: Hashable, offset: int, *, max_bytes: int) -> RecentRead | None:
        """Return the appends from ``offset`` on that fit; ``None`` if none starts there."""
        found = self._kept.get((leadership, offset))
        if found is None:
            return None
        taken = ScatteredBytes([], 0)
        next_offset = offset
        while found is not None and taken.size_bytes + found.records.size_bytes <= max_bytes:
            taken.buffers += found.records.buffers
            taken.size_bytes += found.records.size_bytes
            found.takers -= 1
            if not found.takers:
                self._drop((leadership, next_offset))
            next_offset = found.next_offset
            found = self._kept.get((leadership, next_offset))
        return RecentRead(taken, next_offset)

    def _drop(self, key: tuple[Hashable, int]) -> None:
        self.size_bytes -= self._kept.pop(key).held_bytes + _ENTRY_BYTES
