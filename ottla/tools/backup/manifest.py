"""The manifest: everything that one backup consists of. ``docs/backup.md`` has the format.

A manifest is complete by itself. It may refer to chunks that earlier backups wrote, but not to
their manifests, so any backup can be pruned.

An *incomplete* backup has gaps: offsets that the cluster could not serve. Each gap is also listed
as a chunk whose file does not exist. So versions that know no gaps report these offsets as missing,
restore the rest only on request, and do not prune the backups before it.

These classes are a stored format. Add only fields that have a default and that older versions may
ignore; anything else needs a new :data:`FORMAT_VERSION`, and the old one must stay readable.
"""

from collections.abc import Iterator
from hashlib import sha256
from typing import Final
from uuid import UUID

import msgspec
from msgspec import Struct

from ottla.common.record.checksum import crc32c
from ottla.model.ids import NO_TIMESTAMP_MS, TopicPartition
from ottla.model.topic_names import TRANSACTION_STATE
from ottla.storage.chunks.chunk import Chunk, LastBatch, StoredFile

FORMAT_VERSION: Final = 1


class Gap(Struct, frozen=True, kw_only=True):
    """Offsets that could not be read from the cluster."""

    file: StoredFile
    """Of the chunk that stands for them."""
    start_offset: int
    end_offset: int | None
    """``None`` if the partition was unavailable; the chunk then has one offset."""
    reason: str

    def chunk(self) -> Chunk:
        """Return the chunk that stands for the gap, which may have had transaction markers."""
        return Chunk(
            file=self.file,
            start_offset=self.start_offset,
            end_offset=self.end_offset or self.start_offset + 1,
            records=0,
            max_timestamp_ms=NO_TIMESTAMP_MS,
            has_transactions=True,
            first_commit_ms=None,
        )

    def described(self, partition: TopicPartition) -> str:
        """Return what is missing and why, for messages."""
        if partition.topic == TRANSACTION_STATE:
            return f"the proof that its transactions are whole ({self.reason})"
        if self.end_offset is None:
            return f"any records of {partition} from offset {self.start_offset} on ({self.reason})"
        return (
            f"offsets {self.start_offset} to {self.end_offset - 1} of {partition} ({self.reason})"
        )


class PartitionBackup(Struct, frozen=True, kw_only=True):
    """One partition. Its chunks cover its offsets without a hole."""

    start_offset: int
    end_offset: int
    chunks: tuple[Chunk, ...] = ()
    last_batch: LastBatch | None = None
    gaps: tuple[Gap, ...] = ()
    leader_epoch: int = -1
    """At the cut; -1 before 0.5.0."""
    erasures_applied: int = 0
    """Its chunks have no record of the first so many of the cluster's erasures."""

    @property
    def has_records(self) -> bool:
        """Whether any chunk has a record."""
        return any(each.records for each in self.chunks)

    @property
    def known_end_offset(self) -> int:
        """An offset that the log had reached."""
        return self.end_offset - any(gap.end_offset is None for gap in self.gaps)


class TopicBackup(Struct, frozen=True, kw_only=True):
    """One topic. Its settings are in the metadata."""

    name: str
    topic_id: UUID
    is_compacted: bool
    partitions: tuple[PartitionBackup, ...]

    def chunks(self) -> Iterator[Chunk]:
        """Yield the chunks of all partitions."""
        for partition in self.partitions:
            yield from partition.chunks


class Manifest(Struct, frozen=True, kw_only=True):
    """One backup."""

    number: int
    cluster_id: str
    time_ms: int
    """When its cut was taken, by the brokers' clocks."""
    ottla_version: str
    metadata: StoredFile
    topics: tuple[TopicBackup, ...]
    has_whole_commits: bool = False
    """Whether a transaction has a commit marker in all its partitions or in none. In backups of
    0.3.0, that holds only for commits up to ``time_ms``, and a restore aborts later ones."""
    has_spare: bool = False
    """Whether a spare copy was to be written; not before 0.5.0."""

    def gaps(self) -> list[tuple[TopicPartition, Gap]]:
        """Return what the backup lacks; nothing if it is complete."""
        return [
            (TopicPartition(topic.name, number), gap)
            for topic in self.topics
            for number, partition in enumerate(topic.partitions)
            for gap in partition.gaps
        ]

    def topic(self, name: str) -> TopicBackup | None:
        """Return the topic of this name, if the backup has one."""
        return next((topic for topic in self.topics if topic.name == name), None)

    def files(self) -> Iterator[StoredFile]:
        """Yield every file that the backup needs."""
        yield self.metadata
        absent = {gap.file for _, gap in self.gaps()}
        for topic in self.topics:
            yield from (chunk.file for chunk in topic.chunks() if chunk.file not in absent)

    def contents(self) -> dict[StoredFile, str]:
        """Return what each file has, for messages."""
        absent = {gap.file for _, gap in self.gaps()}
        return {self.metadata: "the cluster's metadata"} | {
            each.file: f"offsets {each.start_offset} to {each.end_offset - 1} of {topic.name}-{n}"
            for topic in self.topics
            for n, partition in enumerate(topic.partitions)
            for each in partition.chunks
            if each.file not in absent
        }


def encode_manifest(manifest: Manifest) -> bytes:
    """Return the file: a line with the SHA-256 of the rest, then one line of JSON."""
    body = msgspec.json.encode(manifest) + b"\n"
    return _checksum_line(body) + b"\n" + body


def decode_manifest(content: bytes) -> Manifest:
    """Read the file; :exc:`ValueError` with the reason if it is damaged."""
    first_line, _, body = content.partition(b"\n")
    if first_line != _checksum_line(body):
        raise ValueError("it does not match its checksum")
    try:
        return msgspec.json.decode(body, type=Manifest)
    except msgspec.DecodeError as error:
        raise ValueError(str(error)) from error


def decode_spare(content: bytes) -> tuple[Manifest, bytes]:
    """Read a manifest that is followed by its metadata; :exc:`ValueError` if one is damaged."""
    metadata = content.split(b"\n", 2)[-1]
    manifest = decode_manifest(content[: len(content) - len(metadata)])
    if crc32c(metadata) != manifest.metadata.crc32c:
        raise ValueError("it does not match its checksum")
    return manifest, metadata


def _checksum_line(body: bytes) -> bytes:
    return b"sha256=" + sha256(body).hexdigest().encode()
