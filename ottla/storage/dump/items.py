"""The entries and findings that :mod:`ottla.storage.dump.contents` yields."""

from pathlib import Path

from msgspec import Struct

from ottla.common.record.batch import BatchHeader
from ottla.common.record.records import Record
from ottla.storage.log.earlier_batches import EarlierBatch
from ottla.storage.log.producer_state import ProducerEntry
from ottla.storage.segment.offset_index import OffsetPosition
from ottla.storage.segment.time_index import TimestampOffset
from ottla.storage.segment.transaction_index import AbortedTransaction


class FileItem(Struct, frozen=True):
    """A file begins."""

    path: Path
    size_bytes: int


class BatchItem(Struct, frozen=True):
    """A batch of a log."""

    position: int
    header: BatchHeader
    records: tuple[Record, ...] | None
    """``None`` if they were not asked for, or cannot be read."""


class TextLine(Struct, frozen=True):
    """A line of a file of text."""

    number: int
    text: str


class Finding(Struct, frozen=True):
    """Something that is wrong."""

    path: Path
    position: int | None
    """Where in the file; ``None`` if it concerns the file as a whole."""
    message: str

    def __str__(self) -> str:
        where = "" if self.position is None else f" at position {self.position}"
        return f"{self.path}{where}: {self.message}"


Entry = OffsetPosition | TimestampOffset | AbortedTransaction | ProducerEntry | EarlierBatch
Item = FileItem | BatchItem | Entry | TextLine | Finding
