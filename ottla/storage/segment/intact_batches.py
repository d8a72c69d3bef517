"""Finds intact batches after damaged bytes.

A batch's length field leads to the next batch, unless that field is itself damaged. Then the next
batch must be searched for. Every batch begins with an eight-byte base offset, whose first four
bytes stay the same for gigabytes of log, and its 17th byte is the magic number. That pattern is
rare enough that every match can be fully validated, including its checksum.
"""

import re
from typing import Final

from ottla.common.record.batch import HEADER_BYTES
from ottla.common.runtime.files import File
from ottla.model.limits import MIB
from ottla.storage.segment.batch_scan import BatchScan, read_bytes

DAMAGE_SEARCH_BYTES_MAX: Final = 64 * MIB
"""Bytes searched for intact batches after damage: more than is ever written between two syncs, and
read within a second.
"""

_WINDOW_BYTES: Final = 1024 * 1024


def sound_end_beyond(file: File, position: int, *, offset_min: int) -> int | None:
    """Return the end offset of the last sound batch found behind ``position``; ``None``: none.

    Counts batches from ``offset_min`` on only, and looks at ``DAMAGE_SEARCH_BYTES_MAX`` bytes that
    belong to none at most. Waits for the disk.
    """
    end_offset: int | None = None
    searched = 0
    while searched < DAMAGE_SEARCH_BYTES_MAX:
        found = next_sound_batch(file, position, offset_min=offset_min)
        if found is None:
            break
        searched += found - position
        scan = BatchScan(file, next_offset=None, position=found)
        for _, batch in scan:
            end_offset = offset_min = batch.header.next_offset
        position = scan.position + 1
    return end_offset


def next_sound_batch(
    file: File, position: int, *, offset_min: int, bytes_max: int = DAMAGE_SEARCH_BYTES_MAX
) -> int | None:
    """Return where the next sound batch begins, from ``position`` on; ``None`` if none is found.

    Its base offset is not below ``offset_min``. Waits for the disk.
    """
    pattern = re.compile(
        b"(?=" + re.escape(offset_min.to_bytes(8, "big")[:4]) + b".{12}\x02)", re.DOTALL
    )
    limit = min(file.size, position + bytes_max)
    while position + HEADER_BYTES <= limit:
        window = read_bytes(file, position, min(_WINDOW_BYTES, file.size - position))
        for match in pattern.finditer(window):
            at = position + match.start()
            batch = next(iter(BatchScan(file, next_offset=None, position=at)), None)
            if batch is not None and batch[1].header.base_offset >= offset_min:
                return at
        # What begins in the last bytes of the window is seen by the next one.
        position += max(1, len(window) - HEADER_BYTES)
    return None
