"""Remembers when the records of a log have arrived, so that retention counts from then.

A batch does not have that time, and a file's modification time does not survive compaction, an
erasure or a copy to another replica. So a log has *marks*: each says that all records before an
offset had arrived by a time. An append only notes its time in the segment, and each check of
retention turns those times into marks.

    offsets   0 ............ 400 ...... 520 .. 560
    marks                    Monday     Friday  today     a record has the time of the next mark

A mark is never too early, so any may be dropped or lost. Old ones are thinned out, except at the
ends of segments. Records after the last mark have the time of their segment's last write.

Only committed records get marks. So a leader's marks hold for every replica, and a follower that
copies old records adopts them, instead of keeping those records for another retention time.
"""

from array import array
from bisect import bisect_left
from collections.abc import Callable, Container, Iterable, Sequence
from itertools import pairwise
from typing import Final

from ottla.model.ids import LeaderEpoch, Offset
from ottla.storage.segment.segment import Segment

_AGE_PER_GAP: Final = 4
"""Thinning makes a record appear younger by at most this part of its age. That leaves a few dozen
marks for a week, and matters only where retention deletes a part of a segment."""

type Mark = tuple[int, int]
"""An exclusive end offset, and the wall time by which the records before it had arrived."""


class Arrivals:
    """The marks of one log. The thread on which logs are cut changes them, and any may read."""

    __slots__ = ("_marks", "_offered")

    def __init__(self) -> None:
        self._marks = array("q"), array("q")
        """The offsets and the times; replaced as a whole."""
        self._offered: tuple[Sequence[Mark], int] | None = None

    @property
    def marks(self) -> list[Mark]:
        """All marks, in the order of their offsets."""
        return list(zip(*self._marks, strict=True))

    @property
    def end_offset(self) -> int:
        """The offset of the last mark, or 0."""
        offsets, _ = self._marks
        return offsets[-1] if offsets else 0

    def replace(self, marks: Iterable[Mark]) -> None:
        """Have these marks instead."""
        marks = list(marks)
        self._marks = array("q", (at for at, _ in marks)), array("q", (ms for _, ms in marks))

    def of_segment(self, segment: Segment) -> int:
        """Return the time by which all its records had arrived. May wait for the disk."""
        offsets, times_ms = self._marks
        index = bisect_left(offsets, segment.extent.next_offset)
        return times_ms[index] if index < len(offsets) else segment.written_ms()

    def end_before(self, time_ms: int, *, start_offset: int) -> int:
        """Return the end of the records from ``start_offset`` on that arrived before that time."""
        end_offset = start_offset
        for offset, arrived_ms in self.marks:
            if offset > start_offset:
                if arrived_ms >= time_ms:
                    break
                end_offset = offset
        return end_offset

    def truncate_to(self, end_offset: int) -> None:
        """Forget the offsets from ``end_offset`` on, which other records will get."""
        marks = self.marks
        count = bisect_left(marks, (end_offset,))
        if count < len(marks):
            self.replace([*marks[:count], (end_offset, marks[count][1])])

    def offer(self, marks: Sequence[Mark], leader_epoch: int) -> None:
        """Take the marks of the leader of that epoch, once the log has reached them. Any thread."""
        self._offered = marks, leader_epoch

    def update(
        self,
        segments: Sequence[Segment],
        committed: range,
        epoch_at: Callable[[Offset], LeaderEpoch | None],
        *,
        wall_ms: int,
    ) -> bool:
        """Mark the ``committed`` offsets; return whether that was news. May wait for the disk."""
        marks, offered = self.marks, self._take_offered(committed, epoch_at)
        if offered:
            marks = [*offered, *(each for each in marks if each[0] > offered[-1][0])]
        is_changed = bool(offered) or max(self._marks[1], default=wall_ms) > wall_ms
        marked_end = max(committed.start, marks[-1][0] if marks else 0)
        for segment in segments:
            if (end_offset := min(segment.extent.next_offset, committed.stop)) > marked_end:
                marks.append((end_offset, segment.written_ms()))
                marked_end, is_changed = end_offset, True
        if is_changed:
            ends = {segment.base_offset for segment in segments}
            # A clock may have been ahead before the other brokers corrected it.
            live = [(at, min(time_ms, wall_ms)) for at, time_ms in marks if at > committed.start]
            self.replace(_thinned(live, ends, wall_ms))
        return is_changed

    def _take_offered(
        self, committed: range, epoch_at: Callable[[Offset], LeaderEpoch | None]
    ) -> list[Mark]:
        if (offered := self._offered) is None:
            return []
        marks, leader_epoch = offered
        if not marks or marks[-1][0] <= committed.stop:
            self._offered = None
        # After an unclean election, a later leader's records may have these offsets.
        return [
            (offset, arrived_ms)
            for offset, arrived_ms in marks
            if committed.start < offset <= committed.stop
            and (epoch_at(Offset(offset - 1)) or 0) <= leader_epoch
        ]


def _thinned(marks: Sequence[Mark], segment_ends: Container[int], wall_ms: int) -> list[Mark]:
    kept = list(marks[:1])
    for mark, (_, next_ms) in pairwise(marks[1:]):
        is_gap_wide = (next_ms - kept[-1][1]) * _AGE_PER_GAP > wall_ms - next_ms
        if is_gap_wide or mark[0] in segment_ends or next_ms < mark[1]:
            kept.append(mark)
    return [*kept, *marks[1:][-1:]]
