"""Verifies many small batches with one checksum.

Every read verifies its batches, which takes a microsecond per batch in Python: far more than
reading a batch of one record. So a segment remembers *runs* of small batches that were sound when
it wrote or read them, each with a checksum over all its bytes. If that still matches, the batches
are as they were, including their offsets and epochs. Otherwise they are verified one by one.

A run is trusted only for the bytes that it matches, so an outdated run is harmless. Runs are not
stored: after a restart, the first read of a range finds them again.

Why there is no lock
--------------------
The event loop and the reading threads share each list of runs, and a note in *any* segment may
drop a run from it. So an index can be outdated as soon as it is computed. Each access therefore
uses a slice, even for one run: a slice is atomic, and is empty where an index would raise
``IndexError``. A race can lose a run, or leave one out of order or overlapping another. All of
these only cause batches to be verified one by one, whereas a lock would be taken by every append.
"""

from bisect import bisect_left
from collections import deque
from operator import attrgetter
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import SoundBatches, sound_prefix
from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import Buffer
from ottla.model.limits import KIB

RUN_BATCHES_MIN: Final = 16
"""Fewer batches are verified as quickly as their run is noted and found."""

RUN_BATCHES_MAX: Final = 200
"""A read that begins or ends inside a run verifies that part batch by batch."""

SMALL_BATCH_BYTES_MAX: Final = 2 * KIB
"""For larger batches, the cost per batch matters little beside the cost per byte."""

RUNS_MAX: Final = 40_000
"""Runs of all segments in the process: about 12 MB, for up to 8 million batches."""

_POSITION: Final = attrgetter("position")


class _Run(Struct, frozen=True, gc=False):
    position: int
    base_offset: int
    checksum: int
    batches: SoundBatches


_OWNERS: Final[deque[list[_Run]]] = deque()
"""For each run that was noted, the list that it went into; the oldest first."""


class VerifiedRuns:
    """The runs of one segment, by position."""

    __slots__ = ("_runs",)

    def __init__(self) -> None:
        self._runs: list[_Run] = []

    def note(self, content: Buffer, position: int, base_offset: int, batches: SoundBatches) -> None:
        """Remember that ``content`` consists of sound batches, if they are many and small."""
        count, runs = batches.count, self._runs
        if count < RUN_BATCHES_MIN or batches.size_bytes > count * SMALL_BATCH_BYTES_MAX:
            return
        index = self._index_from(position)
        for last in runs[index - 1 : index]:  # the preceding run, if there is one
            last_end = last.position + last.batches.size_bytes
            if last_end > position:
                return  # That run has some of these bytes already.
            follows = last_end == position and last.batches.next_offset == base_offset
            if follows and last.batches.count + count <= RUN_BATCHES_MAX:
                # A CRC can be continued, so the run grows without its bytes being read again.
                checksum, both = crc32c(content, last.checksum), last.batches.followed_by(batches)
                runs[index - 1 : index] = [_Run(last.position, last.base_offset, checksum, both)]
                return
        if any(each.position < position + batches.size_bytes for each in runs[index : index + 1]):
            return  # The following run has some of them.
        runs.insert(index, _Run(position, base_offset, crc32c(content), batches))
        _OWNERS.append(runs)
        if len(_OWNERS) > RUNS_MAX:
            # The segment that noted the oldest run loses its first one, which is usually the same.
            # Its list may be empty by now.
            del _OWNERS.popleft()[:1]

    def clear(self) -> None:
        """Forget all runs."""
        self._runs.clear()

    def sound_prefix(
        self, content: bytes, position: int, *, base_offset: int, end_offset: int, checks_max: int
    ) -> tuple[SoundBatches, bool]:
        """Return the sound batches that ``content``, read at ``position``, begins with.

        At most ``checks_max`` are verified one by one; the second value says if that many were.
        """
        view, sound = memoryview(content), SoundBatches(0, base_offset)
        index = self._index_from(position)
        ahead = deque(self._runs[index : self._index_from(position + len(content))])
        while checks_max and sound.size_bytes < len(content):
            start, offset = position + sound.size_bytes, sound.next_offset
            rest = view[sound.size_bytes :]
            # A run is tried once. If it does not match, its batches are verified below.
            if ahead and ahead[0].position <= start:
                if _matches(run := ahead.popleft(), rest, offset, end_offset):
                    sound = sound.followed_by(run.batches)
                continue
            batches_max = min(checks_max, RUN_BATCHES_MAX)
            found = sound_prefix(
                rest[: ahead[0].position - start] if ahead else rest,
                base_offset=offset,
                end_offset=end_offset,
                batches_max=batches_max,
            )
            if found.count:
                self.note(rest[: found.size_bytes], start, offset, found)
                sound, checks_max = sound.followed_by(found), checks_max - found.count
            # Neither the limit nor a run has stopped the check, so the next batch is incomplete,
            # damaged, or at ``end_offset``.
            if found.count < batches_max and not ahead:
                break
            if not found.count:
                ahead.clear()  # An outdated run may begin inside a batch.
        return sound, not checks_max

    def _index_from(self, position: int) -> int:
        try:
            return bisect_left(self._runs, position, key=_POSITION)
        except IndexError:  # Another thread has dropped runs.
            return 0


def _matches(run: _Run, content: memoryview, base_offset: int, end_offset: int) -> bool:
    return (
        run.base_offset == base_offset
        and run.batches.next_offset <= end_offset
        and run.batches.size_bytes <= len(content)
        and crc32c(content[: run.batches.size_bytes]) == run.checksum
    )
