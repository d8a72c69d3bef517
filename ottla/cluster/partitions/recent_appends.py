"""What leaders have just appended, kept in memory until their followers were sent it.

Otherwise each follower's stream reads it back from the file, and checks it again. A follower that
is behind finds nothing here, and does read the file.

Nothing can be stale: an append is kept under the leadership that made it, and a leader never
truncates.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Final

from ottla.model.limits import FOLLOW_MESSAGE_BYTES_MAX, RECENT_APPENDS_BYTES_MAX
from ottla.record.batch import RecordBatch, restamped
from ottla.runtime.files import Buffer
from ottla.storage.segment.reader import LogRead

_ENTRY_BYTES: Final = 400
"""What keeping an append takes beside its batches."""


@dataclass(slots=True)
class _Append:
    records: bytes
    next_offset: int
    takers: int


class RecentAppends:
    """Of all partitions of a broker; the oldest make room. Used on the event loop."""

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
        """Keep ``batches`` as the log has them at ``offsets``, until taken ``takers`` times."""
        buffers: list[Buffer] = []
        next_offset = offsets.start
        for batch in batches:
            buffers += restamped(batch, base_offset=next_offset, leader_epoch=leader_epoch)
            next_offset += batch.header.last_offset_delta + 1
        if next_offset != offsets.stop:
            return  # The log has left out a batch that it had already.
        if sum(map(len, buffers)) > FOLLOW_MESSAGE_BYTES_MAX:
            return
        records = b"".join(buffers)  # a view would keep the whole request in memory
        self._kept[leadership, offsets.start] = _Append(records, next_offset, takers)
        self.size_bytes += len(records) + _ENTRY_BYTES
        while self.size_bytes > self._bytes_max:
            self._drop(next(iter(self._kept)))

    def take(self, leadership: Hashable, offset: int, *, max_bytes: int) -> LogRead | None:
        """Return the appends from ``offset`` on that fit; ``None``: none is kept that begins so."""
        found = self._kept.get((leadership, offset))
        if found is None:
            return None
        taken: list[bytes] = []
        next_offset = offset
        while found is not None and len(found.records) <= max_bytes:
            taken.append(found.records)
            max_bytes -= len(found.records)
            found.takers -= 1
            if not found.takers:
                self._drop((leadership, next_offset))
            next_offset = found.next_offset
            found = self._kept.get((leadership, next_offset))
        return LogRead(records=b"".join(taken), base_offset=offset, next_offset=next_offset)

    def _drop(self, key: tuple[Hashable, int]) -> None:
        self.size_bytes -= len(self._kept.pop(key).records) + _ENTRY_BYTES
