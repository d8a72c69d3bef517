"""The names and formats of a partition's files.

A partition is a directory, such as ``orders-0``. Its log is split into *segments*. Each is named
after the offset of its first record, in twenty digits, and has up to seven files:

==============  =================================================================================
``.log``        consecutive record batches, in wire format
``.index``      an entry every few kilobytes of log: (offset - base, position), two int32
``.timeindex``  likewise: (largest timestamp so far, offset of its batch - base), int64 and int32
``.txnindex``   one entry for each aborted transaction that ends in the segment; usually absent
``.txncrc``     the CRC-32C of each of these entries, a uint32
``.snapshot``   the producer state at this offset: the start of a segment, or the end of the log
                when it was closed
``.producers``  what Kafka's snapshot leaves out; see :mod:`ottla.storage.log.earlier_batches`
==============  =================================================================================

All integers are big-endian. All formats except ``.txncrc`` and ``.producers`` are Kafka's, so that
its tools can read our files. There are two differences, both invisible to a reader. Kafka
preallocates the indexes of the active segment and truncates them when it is closed, while ours hold
only the entries written. And our active segment's indexes may lag behind its log, because recovery
rebuilds them.
"""

import re
from pathlib import Path
from struct import Struct
from typing import Final

LOG_SUFFIX: Final = ".log"
OFFSET_INDEX_SUFFIX: Final = ".index"
TIME_INDEX_SUFFIX: Final = ".timeindex"
TRANSACTION_INDEX_SUFFIX: Final = ".txnindex"
TRANSACTION_CHECKSUMS_SUFFIX: Final = ".txncrc"
TRANSACTION_SUFFIXES: Final = (TRANSACTION_INDEX_SUFFIX, TRANSACTION_CHECKSUMS_SUFFIX)
SNAPSHOT_SUFFIX: Final = ".snapshot"
PRODUCERS_SUFFIX: Final = ".producers"
SEGMENT_SUFFIXES: Final = (
    LOG_SUFFIX,
    OFFSET_INDEX_SUFFIX,
    TIME_INDEX_SUFFIX,
    *TRANSACTION_SUFFIXES,
    SNAPSHOT_SUFFIX,
    PRODUCERS_SUFFIX,
)
"""The log first: the log of a segment is removed first, so that what a crash leaves behind is an
index without a log, which is rubbish, and never a log without an index."""

DELETED_SUFFIX: Final = ".deleted"
"""Added to the name of a file that is no longer part of the log and waits for its removal."""
CLEANED_SUFFIX: Final = ".cleaned"
"""Added to the name of a file that compaction is writing."""
SWAP_SUFFIX: Final = ".swap"
"""Added to the name of a compacted file that is about to take the place of others."""
REPLACED_SUFFIX: Final = SWAP_SUFFIX + CLEANED_SUFFIX
"""Added to the name of a file that compaction has replaced, until its readers are done. Earlier
releases also remove such a file when they open the log."""

OFFSET_ENTRY: Final = Struct(">ii")
TIME_ENTRY: Final = Struct(">qi")
TRANSACTION_ENTRY: Final = Struct(">hqqqq")
"""Version, producer id, first offset, offset of the abort marker, last stable offset."""
TRANSACTION_CHECKSUM: Final = Struct(">I")
TRANSACTION_ENTRY_VERSION: Final = 0

RELATIVE_OFFSET_MAX: Final = 2**31 - 1
"""What an index entry can hold; a segment ends before its offsets go further."""
POSITION_MAX: Final = 2**31 - 1
"""Likewise for the position, and so the largest size of a segment."""

_NAME: Final = re.compile(r"([0-9]{20})(\.[a-z]+)\Z")


def segment_file(directory: Path, base_offset: int, suffix: str) -> Path:
    """Return the path of one file of the segment that begins at ``base_offset``."""
    return directory / f"{base_offset:020d}{suffix}"


def parse_name(name: str) -> tuple[int, str] | None:
    """Return (base offset, suffix) if ``name`` is that of a file of a segment, else ``None``."""
    match = _NAME.match(name)
    if match is None or match[2] not in SEGMENT_SUFFIXES:
        return None
    return int(match[1]), match[2]
