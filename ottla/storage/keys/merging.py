"""Merges runs, so that a lookup reads few of them, and drops the entries that it no longer needs.

A run is merged with all newer ones when they have as many entries as it has. So the number of runs,
and of times that an entry is rewritten, grows with the logarithm of the index's size.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from msgspec import Struct, field

from ottla.storage.keys.entries import DIGEST_BYTES, ENTRY_BYTES, pack
from ottla.storage.keys.runs import END, FIRST, Block, Run

_EVEN: Final = bytes(range(0, 256, 2))
"""The last bytes of entries that are not tombstones."""


def due_merge(
    runs: Sequence[Run], *, log_start_offset: int, fits: Callable[[Sequence[Run]], bool] = bool
) -> Sequence[Run]:
    """Return the consecutive runs to rewrite as one; the oldest alone, if half of it expired.

    Unless a merge ``fits`` on the disk, it gives way to one of newer runs.
    """
    if (
        runs
        and 2 * log_start_offset >= runs[0].start_offset + runs[0].end_offset
        and fits(runs[:1])
    ):
        return runs[:1]
    newer_count = sum(run.entry_count for run in runs)
    for number, run in enumerate(runs[:-1]):
        newer_count -= run.entry_count
        if run.entry_count <= newer_count and fits(runs[number:]):
            return runs[number:]
    return ()


def entries_to_merge(runs: Sequence[Run], log_start_offset: int) -> int:
    """Return how many entries a merge of these runs writes at most."""
    return sum(min(run.entry_count, max(0, run.end_offset - log_start_offset)) for run in runs)


class Cursor(Struct):
    """A merge's position in one run."""

    run: Run
    entries: list[bytes] = field(default_factory=list)
    """The unmerged entries before ``end``."""
    end: bytes = FIRST
    blocks: deque[Block] = field(default_factory=deque)
    """The blocks from ``end`` on that have been read."""


class Merge:
    """One merge, without I/O: give blocks to the :meth:`starved` cursors before each step."""

    def __init__(
        self, runs: Sequence[Run], *, start_offset: int, keeps_history: bool, is_oldest: bool
    ) -> None:
        """Drop the entries below ``start_offset``; without history, also the superseded ones.

        A tombstone hides the entries of older runs, so it is dropped only if there are none.
        """
        self._cursors = [Cursor(run) for run in runs if run.end_offset > start_offset]
        self._merged_to = FIRST
        self._position_min = pack(b"", start_offset << 1)
        self._has_expired = runs[0].start_offset < start_offset
        self._keeps_history = keeps_history
        self._is_oldest = is_oldest
        self._undecided: list[bytes] = []
        """The last entry so far, which the next step may supersede."""

    @property
    def is_done(self) -> bool:
        """Whether all entries have been returned."""
        return self._merged_to == END or not self._cursors

    def starved(self) -> list[Cursor]:
        """Return the cursors that need more blocks."""
        return [each for each in self._cursors if each.end == self._merged_to and not each.blocks]

    def step(self) -> list[bytes]:
        """Return the next entries, about a block of them."""
        for cursor in self._cursors:
            if cursor.end == self._merged_to:
                block = cursor.blocks.popleft()
                cursor.entries, cursor.end = block.entries(), block.end
        # Up to the earliest end of a block, no run can have an entry that is still unread.
        self._merged_to = min(cursor.end for cursor in self._cursors)
        entries: list[bytes] = []
        for cursor in self._cursors:
            count = bisect_left(cursor.entries, self._merged_to)
            entries += cursor.entries[:count]
            del cursor.entries[:count]
        entries.sort()
        # Positions are big-endian, so they compare as bytes as they do as numbers.
        if self._has_expired:
            entries = [each for each in entries if each[DIGEST_BYTES:] >= self._position_min]
        return entries if self._keeps_history else self._latest(entries)

    def _latest(self, entries: list[bytes]) -> list[bytes]:
        """Keep each key's last entry, unless it is a tombstone that hides nothing."""
        latest = self._undecided + entries
        # Most steps drop nothing. The joined bytes show that without a loop in Python.
        packed = b"".join(latest)
        if _may_repeat_a_key(packed):
            # A key's entries are sorted by offset, so its last one replaces the others.
            latest = list({each[:DIGEST_BYTES]: each for each in latest}.values())
        if not self.is_done:
            latest, self._undecided = latest[:-1], latest[-1:]
        if self._is_oldest and _has_tombstone(packed):
            return [each for each in latest if not each[-1] & 1]
        return latest


def _may_repeat_a_key(packed: bytes) -> bool:
    """Whether two of these entries begin with the same eight bytes, as those of one key do.

    An entry is three 64-bit words, so every third word is the first half of a digest::

        | digest, first half | digest, second half | position | digest, first half | ...
    """
    first_halves = memoryview(packed).cast("Q")[:: ENTRY_BYTES // 8]
    return len(set(first_halves)) < len(first_halves)


def _has_tombstone(packed: bytes) -> bool:
    """Whether one of these entries has an odd position, which is big-endian and comes last."""
    last_bytes = packed[ENTRY_BYTES - 1 :: ENTRY_BYTES]
    return bool(last_bytes.translate(None, delete=_EVEN))
