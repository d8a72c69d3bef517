"""The manifest: everything that one backup consists of. ``docs/backup.md`` has the format.

A manifest is complete by itself. It may refer to chunks that earlier backups wrote, but not to
their manifests, so any backup can be pruned.

These classes are a stored format. Add only fields that have a default and that older versions may
ignore; anything else needs a new :data:`FORMAT_VERSION`, and the old one must stay readable.
"""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha256
from typing import Final
from uuid import UUID

import msgspec
from msgspec import Struct

from ottla.storage.chunks.chunk import Chunk, LastBatch, StoredFile

FORMAT_VERSION: Final = 1


class PartitionBackup(Struct, frozen=True, kw_only=True):
    """One partition. Its chunks cover its offsets without a hole."""

    start_offset: int
    end_offset: int
    chunks: tuple[Chunk, ...] = ()
    last_batch: LastBatch | None = None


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

    def topic(self, name: str) -> TopicBackup | None:
        """Return the topic of this name, if the backup has one."""
        return next((topic for topic in self.topics if topic.name == name), None)

    def files(self) -> Iterator[StoredFile]:
        """Yield every file that the backup needs."""
        yield self.metadata
        for topic in self.topics:
            yield from (chunk.file for chunk in topic.chunks())

    def contents(self) -> dict[StoredFile, str]:
        """Return what each file has, for messages."""
        return {self.metadata: "the cluster's metadata"} | {
            each.file: f"offsets {each.start_offset} to {each.end_offset - 1} of {topic.name}-{n}"
            for topic in self.topics
            for n, partition in enumerate(topic.partitions)
            for each in partition.chunks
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


def _checksum_line(body: bytes) -> bytes:
    return b"sha256=" + sha256(body).hexdigest().encode()
