"""Lists the keys of an index in the order of their digests, a few blocks at a time. No I/O.

That order is the same on every replica, and no write or compaction changes it. So a digest is a
position from which any leader can continue.
"""

from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from ottla.storage.keys.entries import DIGEST_BYTES, Entry
from ottla.storage.keys.runs import END, Block

FIRST_DIGEST: Final = bytes(DIGEST_BYTES)

STEP_ENTRIES: Final = 512
"""One step takes about this many entries from memory, and as many from the largest run."""


class Listed(Struct, frozen=True):
    """The last entry of each key in a range of digests."""

    entries: dict[bytes, Entry]
    """By digest, in order. Tombstones may be among them."""
    end: bytes | None
    """The digest at which the next range begins; ``None`` after the last."""


def last_entries(
    start: bytes, in_memory: Sequence[bytes], runs: Sequence[Sequence[Block]], *, end_offset: int
) -> tuple[dict[bytes, Entry], bytes | None]:
    """Merge what follows the entry ``start`` in memory and in each run, below ``end_offset``.

    Also return the first key of which a source may have further entries; the result ends before it.
    """
    ends = [blocks[-1].end for blocks in runs]
    end = min((*ends, *in_memory[STEP_ENTRIES - 1 :]), default=END)
    unfinished = None if end == END else end[:DIGEST_BYTES]
    entries: list[bytes] = []
    for source in (in_memory, *(block.entries() for blocks in runs for block in blocks)):
        entries += source[bisect_left(source, start) : bisect_left(source, unfinished or END)]
    position_end = (end_offset << 1).to_bytes(len(END) - DIGEST_BYTES)
    last = {e[:DIGEST_BYTES]: e for e in sorted(entries) if e[DIGEST_BYTES:] < position_end}
    return {key: Entry.unpack(entry) for key, entry in last.items()}, unfinished


def digest_after(digest: bytes) -> bytes | None:
    """Return the next possible digest, if there is one."""
    if digest == END[:DIGEST_BYTES]:
        return None
    return (int.from_bytes(digest) + 1).to_bytes(DIGEST_BYTES)
