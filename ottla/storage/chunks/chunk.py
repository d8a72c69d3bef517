"""What is known of a chunk without reading it. Part of the stored format of backups."""

from typing import Annotated

from msgspec import Meta, Struct

_FileName = Annotated[str, Meta(pattern=r"^[0-9]+/[0-9]+\.(log|metadata)$")]


class StoredFile(Struct, frozen=True, kw_only=True):
    """A file below ``data/``. It never changes."""

    name: _FileName
    size_bytes: int
    crc32c: int


class Chunk(Struct, frozen=True, kw_only=True):
    """The batches in a range of offsets, except those without records."""

    file: StoredFile
    start_offset: int
    end_offset: int
    records: int
    """Including aborted records, but not transaction markers."""
    max_timestamp_ms: int
    has_transactions: bool
    first_commit_ms: int | None
    """The earliest time of its commit markers."""


class LastBatch(Struct, frozen=True):
    """Identifies a batch. If the cluster no longer has it, the logs may differ before it too."""

    last_offset: int
    leader_epoch: int
    crc32c: int
