"""A decoded record, and the bytes that it is read from. ``reader.py`` does the reading."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from ottla.common.record.batch import RecordBatch
from ottla.common.record.compression import decompress
from ottla.model.errors import CorruptMessageError, InvalidRecordError, UnsupportedCompressionError
from ottla.model.limits import DECOMPRESSED_BYTES_MAX

HEADERS_PER_RECORD_MAX: Final = 10_000
"""Headers per record. The count is a varint and could claim any number."""


class Record(NamedTuple):
    """One record, as a consumer gets it."""

    offset: int
    timestamp_ms: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]


def record_bytes(
    batch: RecordBatch, *, decompressed_bytes_max: int = DECOMPRESSED_BYTES_MAX
) -> bytes:
    """Return the records of ``batch`` in one piece, decompressed.

    Raises:
        CorruptMessageError: they do not decompress to ``decompressed_bytes_max`` or less.
        InvalidRecordError: the codec does not exist.
    """
    try:
        codec = batch.header.codec
    except UnsupportedCompressionError as error:
        raise InvalidRecordError(str(error)) from error
    content = batch.records
    if not content:
        # Compaction leaves empty batches behind, and an empty string is no codec's output.
        return b""
    return decompress(codec, content, size_bytes_max=decompressed_bytes_max)


@contextmanager
def rejecting_undecodable() -> Iterator[None]:
    """Decode a client's batch whose checksum matches. If that fails, so would every retry."""
    try:
        yield
    except CorruptMessageError as error:
        raise InvalidRecordError(f"{error}; send smaller batches, or check the codec") from None
