"""The small files of a data directory that concern all of its partitions.

====================================  =========================================================
``recovery-point-offset-checkpoint``  the durable end of each log, where recovery starts
``log-start-offset-checkpoint``       the start of each log, if earlier records were deleted
``replication-offset-checkpoint``     the high watermarks, as lower bounds after a restart
``.kafka_cleanshutdown``              exists only after a clean shutdown: no recovery is needed
``meta.properties``                   the cluster and broker that own the directory
====================================  =========================================================

All use Kafka's formats, and all are replaced atomically. ``meta.properties`` has a few extra lines.
Because one wrong digit could delete records, each offset checkpoint has an extra entry with the
CRC-32C of the others, encoded in an invalid topic name. That entry's offset is 0, so earlier
versions and Kafka ignore it. 0.2.0 wrote the checksum as an offset, which 0.1.0 mistook for a lost
partition.

``.kafka_cleanshutdown`` also has the checksums of the checkpoints, and the leader epoch of each
log's last record.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import Final, NamedTuple
from uuid import UUID

from msgspec import Struct

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import UnreadableFileError, read_whole_file
from ottla.model.errors import StorageError
from ottla.model.ids import (
    NO_BROKER_EPOCH,
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    Offset,
    TopicPartition,
)
from ottla.storage.text_checkpoint import decode_lines, encode_lines
from ottla.storage.uuid_text import uuid_from_text, uuid_to_text

RECOVERY_POINT_FILE: Final = "recovery-point-offset-checkpoint"
LOG_START_OFFSET_FILE: Final = "log-start-offset-checkpoint"
HIGH_WATERMARK_FILE: Final = "replication-offset-checkpoint"
CLEAN_SHUTDOWN_FILE: Final = ".kafka_cleanshutdown"
META_PROPERTIES_FILE: Final = "meta.properties"

_CHECKSUM_PREFIX: Final = ":crc32c-"
_CHECKSUM_AS_OFFSET: Final = TopicPartition(":crc32c", 0)
_CLEAN_SHUTDOWN_VERSION: Final = 0
_META_PROPERTIES_VERSION: Final = "1"

_ZERO = Offset(0)

_WRITTEN_BEFORE_REMOVALS: Final = TopicPartition(":written-before-removals", 0)
"""An entry of ``log-start-offset-checkpoint``: its offsets were recorded before any segments were
removed, so a lost first segment can be detected."""


class DamagedCheckpointError(StorageError):
    """A checkpoint file has a wrong format; the message names file and line."""

    def __init__(self, path: Path, reason: str, remedy: str) -> None:
        super().__init__(f"{path} is damaged: {reason}; {remedy}")
        self.path = path


# --- Offsets of all partitions -------------------------------------------------------------


class OffsetCheckpoint:
    """One of the three files that give each partition an offset."""

    def __init__(self, file_system: FileSystem, path: Path) -> None:
        self._file_system = file_system
        self._path = path
        self._written: bytes | None = None
        self._offsets: dict[TopicPartition, Offset] = {}
        """The contents of the file, as last read or written here."""

    @property
    def path(self) -> Path:
        """Where the file is."""
        return self._path

    def exists(self) -> bool:
        """Whether there is such a file."""
        return self._file_system.exists(self._path)

    @property
    def checksum(self) -> int | None:
        """CRC-32C of the file as it was last written here; ``None`` if it was not."""
        return None if self._written is None else crc32c(self._written)

    def read(self, checksum: int | None = None) -> dict[TopicPartition, Offset]:
        """Read all offsets; none if there is no such file.

        Raises:
            DamagedCheckpointError: it is not such a file, is cut short, or does not have the
                ``checksum``, if that is known.
        """
        if not self._file_system.exists(self._path):
            return {}
        remedy = "you can remove it; the broker then reads the logs instead"
        try:
            content = read_whole_file(self._file_system, self._path)
        except UnreadableFileError as error:
            raise DamagedCheckpointError(self._path, str(error), remedy) from None
        if checksum is not None and crc32c(content) != checksum:
            reason = "it differs from what the last clean shutdown wrote"
            raise DamagedCheckpointError(self._path, reason, remedy)
        try:
            self._offsets = decode_offsets(content)
        except ValueError as error:
            raise DamagedCheckpointError(self._path, str(error), remedy) from None
        return dict(self._offsets)

    def write(self, offsets: Mapping[TopicPartition, Offset]) -> None:
        """Replace the file, durably; does nothing if it was last written with the same offsets.

        Waits for the disk. Raises :exc:`OSError`; the old file is there then.
        """
        content = _encode_offsets({**offsets, **_checksum_entry(offsets)})
        if content != self._written:
            self._file_system.replace(self._path, content)
            self._written = content
            self._offsets = dict(offsets)

    def has(self, topic_partition: TopicPartition) -> bool:
        """Whether the file names a partition."""
        return topic_partition in self._offsets

    def forget(self, *partitions: TopicPartition) -> None:
        """Take partitions out of the file, durably, if they are in it.

        Waits for the disk then. Raises :exc:`OSError`; the old file is there then.
        """
        if gone := set(filter(self.has, partitions)):
            self.write({each: at for each, at in self._offsets.items() if each not in gone})

    def lower(self, topic_partition: TopicPartition, offset: Offset) -> None:
        """Reduce a partition's offset, durably, if it is higher; raises as :meth:`write`."""
        if self._offsets.get(topic_partition, 0) > offset:
            self.write({**self._offsets, topic_partition: offset})


def decode_offsets(content: bytes) -> dict[TopicPartition, Offset]:
    """Read a file of offsets; :exc:`ValueError` with the reason, if it is damaged."""
    if not content:
        raise ValueError("it is empty")
    entries = dict(decode_lines(content, _as_offset))
    older = entries.pop(_CHECKSUM_AS_OFFSET, None)
    named = {key: at for key, at in entries.items() if key.topic.startswith(_CHECKSUM_PREFIX)}
    offsets = {key: at for key, at in entries.items() if key not in named}
    if older is None:
        is_sound = not named or named == _checksum_entry(offsets)
    else:  # written by 0.2.0, which may have carried along an entry that is outdated by now
        is_sound = older == crc32c(_encode_offsets(entries))
    if not is_sound:
        raise ValueError("its entries do not match its checksum")
    return offsets


def _checksum_entry(offsets: Mapping[TopicPartition, Offset]) -> dict[TopicPartition, Offset]:
    name = f"{_CHECKSUM_PREFIX}{crc32c(_encode_offsets(offsets)):08x}"
    return {TopicPartition(name, 0): Offset(0)}


def _encode_offsets(offsets: Mapping[TopicPartition, Offset]) -> bytes:
    return encode_lines(
        f"{topic} {partition} {offset}" for (topic, partition), offset in sorted(offsets.items())
    )


def _as_offset(words: Sequence[str]) -> tuple[TopicPartition, Offset]:
    topic, partition, offset = words
    if int(partition) < 0 or int(offset) < 0:
        raise ValueError("partitions and offsets must not be negative")
    return TopicPartition(topic, int(partition)), Offset(int(offset))


# --- The clean stop ----------------------------------------------------------------------


def decode_clean_shutdown(content: bytes) -> BrokerEpoch:
    """Read the marker's content; :exc:`ValueError` with the reason, if it is damaged."""
    document = json.loads(content)
    if not isinstance(document, dict) or document.get("version") != _CLEAN_SHUTDOWN_VERSION:
        raise ValueError(f"its version is not {_CLEAN_SHUTDOWN_VERSION}, the only supported one")
    epoch = document.get("brokerEpoch")
    if not isinstance(epoch, int):
        raise ValueError("it has no brokerEpoch")  # noqa: TRY004 -- what a file says
    return BrokerEpoch(epoch)


class CleanShutdownMarker:
    """The file that is there from the end of a clean stop to the next start."""

    def __init__(self, file_system: FileSystem, directory: Path) -> None:
        self._file_system = file_system
        self._path = directory / CLEAN_SHUTDOWN_FILE

    def read(self) -> BrokerEpoch | None:
        """Return the epoch of the broker that stopped cleanly; ``None`` if none did.

        A marker that cannot be read counts as none: to recover without need costs time only.
        """
        if not self._file_system.exists(self._path):
            return None
        try:
            return decode_clean_shutdown(read_whole_file(self._file_system, self._path))
        except ValueError:
            return None

    def read_checksums(self) -> Mapping[str, int]:
        """Return the checkpoints' checksums at the stop, by name; earlier versions write none."""
        if self.read() is None:
            return {}
        checksums = json.loads(read_whole_file(self._file_system, self._path)).get("checksums")
        return checksums if isinstance(checksums, dict) else {}

    def read_last_epochs(self) -> dict[TopicPartition, LeaderEpoch]:
        """Return each log's last leader epoch at the stop; none if they are missing or damaged."""
        if self.read() is None:
            return {}
        text = json.loads(read_whole_file(self._file_system, self._path)).get("lastEpochs")
        try:
            entries = decode_offsets(text.encode()) if isinstance(text, str) else {}
        except ValueError:
            return {}
        return {partition: LeaderEpoch(epoch) for partition, epoch in entries.items()}

    def write(
        self,
        broker_epoch: BrokerEpoch,
        *,
        checksums: Mapping[str, int] | None = None,
        last_epochs: Mapping[TopicPartition, LeaderEpoch] | None = None,
    ) -> None:
        """Say, durably, that everything is on disk and closed. Raises :exc:`OSError`.

        ``checksums`` are of the checkpoints. They show that a sound one is of this stop, and not
        an older one. ``last_epochs`` are the leader epochs of the logs' last records. They are
        kept here, in the format of a checkpoint, because damage may reach a whole log directory.
        """
        document: dict[str, object] = {
            "version": _CLEAN_SHUTDOWN_VERSION,
            "brokerEpoch": broker_epoch,
        }
        if checksums:
            document["checksums"] = dict(checksums)
        if last_epochs:
            entries = {partition: Offset(epoch) for partition, epoch in last_epochs.items()}
            document["lastEpochs"] = _encode_offsets(entries | _checksum_entry(entries)).decode()
        content = json.dumps(document, separators=(",", ":")).encode()
        self._file_system.replace(self._path, content)

    def remove(self) -> None:
        """Take it back, durably, before anything is written. Raises :exc:`OSError`."""
        if self._file_system.exists(self._path):
            self._file_system.remove(self._path)
            self._file_system.sync_directory(self._path.parent)


# --- Whose directory it is ------------------------------------------------------------------


class MetaProperties(Struct, frozen=True, kw_only=True):
    """Who writes to a data directory."""

    cluster_id: str
    """The cluster's id; empty in a new directory, until its broker knows which cluster it belongs
    to.
    """
    node_id: BrokerId
    directory_id: UUID
    """Distinguishes this directory from others of the same node (KIP-858)."""
    original_file: str = ""
    """The identity of a file by which a copy of the directory is recognised; see
    :mod:`ottla.storage.directory.copy_detection`.
    """
    copied_from: UUID | None = None
    """The directory that it is a copy of, until the cluster knows this one."""
    broker_epoch: BrokerEpoch = NO_BROKER_EPOCH
    """The last broker epoch that used it."""
    requires_authentication: bool = False
    """Whether it has the line without which 0.7.0 may waive authentication between brokers.

    Every new directory gets it, so that a downgrade cannot open the cluster.
    """

    @property
    def copied_from_bytes(self) -> bytes:
        """The id in ``copied_from`` as brokers report it; empty if the directory is not a copy."""
        return b"" if self.copied_from is None else self.copied_from.bytes

    def encode(self) -> bytes:
        """Write the content of ``meta.properties``, a Java properties file."""
        known_incarnation = self.broker_epoch != NO_BROKER_EPOCH
        fields = {
            "broker.authentication": "required" if self.requires_authentication else None,
            "broker.epoch": str(self.broker_epoch) if known_incarnation else None,
            "cluster.id": self.cluster_id,
            "copied.from": self.copied_from and uuid_to_text(self.copied_from),
            "directory.id": uuid_to_text(self.directory_id),
            "node.id": str(self.node_id),
            "original.file": self.original_file,
            "version": _META_PROPERTIES_VERSION,
        }
        lines = [f"{name}={_escaped(value)}" for name, value in fields.items() if value]
        return "\n".join(["#", *lines, ""]).encode()

    @classmethod
    def decode(cls, content: bytes) -> MetaProperties:
        """Read the file's content; :exc:`ValueError` with the reason, if it is damaged."""
        fields = dict(_properties(content.decode("utf-8", "replace")))
        if fields.get("version") != _META_PROPERTIES_VERSION:
            raise ValueError(
                f"version {fields.get('version')} is not supported, only {_META_PROPERTIES_VERSION}"
            )
        missing = {"node.id", "directory.id"} - fields.keys()
        if missing:
            raise ValueError(f"it lacks {', '.join(sorted(missing))}")
        if not fields["node.id"].isdecimal():
            raise ValueError(f"node.id {fields['node.id'][:20]!r} is not a number")
        broker_epoch = fields.get("broker.epoch", "")
        copied_from = fields.get("copied.from")
        return cls(
            cluster_id=fields.get("cluster.id", ""),
            node_id=BrokerId(int(fields["node.id"])),
            directory_id=uuid_from_text(fields["directory.id"]),
            original_file=fields.get("original.file", ""),
            broker_epoch=BrokerEpoch(
                int(broker_epoch) if broker_epoch.isdecimal() else NO_BROKER_EPOCH
            ),
            copied_from=uuid_from_text(copied_from) if copied_from else None,
            requires_authentication="broker.authentication" in fields,
        )


def read_meta_properties(file_system: FileSystem, directory: Path) -> MetaProperties | None:
    """Read whose directory this is; ``None`` if no broker has written to it yet.

    Raises:
        DamagedCheckpointError: the file lacks it.
    """
    path = directory / META_PROPERTIES_FILE
    if not file_system.exists(path):
        return None
    try:
        return MetaProperties.decode(read_whole_file(file_system, path))
    except ValueError as error:
        remedy = "restore the original cluster.id, node.id and directory.id in it"
        raise DamagedCheckpointError(path, str(error), remedy) from None


def _properties(text: str) -> Iterator[tuple[str, str]]:
    for line in text.splitlines():
        if line.strip() and line.lstrip()[0] not in "#!":
            name, _, value = line.partition("=")
            yield name.strip(), re.sub(r"\\(.)", r"\1", value.strip())


def _escaped(value: str) -> str:
    return re.sub(r"([\\:=#!])", r"\\\1", value)


class PartitionOffsets(NamedTuple):
    """The offsets of one partition in the three files; 0 where one is missing."""

    recovery_point: Offset = _ZERO
    log_start_offset: Offset = _ZERO
    high_watermark: Offset = _ZERO


class DirectoryCheckpoints:
    """The three files of offsets of one directory.

    They are read once, at the start, and written periodically and at the stop. Their first values
    are kept for partitions that could not be opened or whose high watermark is not known yet.

    Segments are removed only when they are below the log start in the file. Earlier versions wrote
    that file only periodically, so this version marks it with an entry for a topic that cannot
    exist. Earlier versions and Kafka ignore that entry, and drop it when they write the file.
    """

    def __init__(self, directory: Path, *, file_system: FileSystem) -> None:
        names = (RECOVERY_POINT_FILE, LOG_START_OFFSET_FILE, HIGH_WATERMARK_FILE)
        self._files = [OffsetCheckpoint(file_system, directory / name) for name in names]
        self._directory = directory
        self._file_system = file_system
        self._found: dict[TopicPartition, PartitionOffsets] = {}
        self._durable: frozenset[TopicPartition] = frozenset()
        self._is_blank = False
        self.whole = True
        """Whether all three files were there when they were read, and sound."""
        self.lost = False
        """Whether it is no longer known up to where the logs were durable."""
        self.starts_are_durable = False
        """Whether no segment was removed before the log start was written down."""

    def checksums(self) -> dict[str, int]:
        """Return the checksums of the files that were written here, by name."""
        return {file.path.name: file.checksum for file in self._files if file.checksum is not None}

    def read(
        self, checksums: Mapping[str, int] = MappingProxyType({})
    ) -> list[DamagedCheckpointError]:
        """Read the files; return what is wrong with those that had to be done without.

        The ``checksums`` are those of the last clean stop, as far as they are known.

        Raises :exc:`OSError`.
        """
        damaged: list[DamagedCheckpointError] = []
        self._found.clear()
        self.starts_are_durable = False
        present = [file.exists() for file in self._files]
        self._is_blank = not any(present) or self._is_half_created()
        for file, field in zip(self._files, PartitionOffsets._fields, strict=True):
            if not self._is_blank and not file.exists():
                damaged.append(DamagedCheckpointError(file.path, "it is missing", "restore it"))
                continue
            try:
                offsets = file.read(checksums.get(file.path.name))
            except DamagedCheckpointError as error:
                damaged.append(error)
                continue
            if offsets.pop(_WRITTEN_BEFORE_REMOVALS, None) is not None:
                self.starts_are_durable = True
            for partition, offset in offsets.items():
                self._found[partition] = self.found(partition)._replace(**{field: offset})
            if file is self._files[0]:
                self._durable = frozenset(offsets)
        self.whole = all(present) and not damaged
        self.lost = any(error.path == self._files[0].path for error in damaged)
        return damaged

    def _is_half_created(self) -> bool:
        """Whether a crash interrupted :meth:`_create`."""
        recovery_points, log_starts, high_watermarks = self._files
        if high_watermarks.exists() or not recovery_points.exists():
            return False
        try:
            return not (recovery_points.read() or log_starts.read())
        except DamagedCheckpointError:
            return False

    def _create(self) -> None:
        """Write all files empty before any gets an entry, or the others could look lost."""
        if self._is_blank:
            for file in self._files:
                file.write({})
            self._is_blank = False

    def has_recovery_point(self, topic_partition: TopicPartition) -> bool:
        """Whether it was written down up to where this log was durable."""
        return topic_partition in self._durable

    def found(self, topic_partition: TopicPartition) -> PartitionOffsets:
        """Return the offsets in the files when they were read."""
        return self._found.get(topic_partition, PartitionOffsets())

    @property
    def with_records(self) -> list[TopicPartition]:
        """The partitions that had durable or committed records when the files were written."""
        return [
            partition
            for partition, found in self._found.items()
            if found.recovery_point > 0 or found.high_watermark > 0
        ]

    def forget(self, topic_partition: TopicPartition) -> None:
        """Let nothing of this partition live on in one that comes to have its name."""
        self._found.pop(topic_partition, None)

    def erase(self, *partitions: TopicPartition) -> None:
        """Forget partitions whose directories are renamed, and take them out of the files, durably.

        This comes before a renamed directory is removed, or the partition would look lost; and
        before a new log gets the name, which would look damaged, or deleted up to the old offsets.
        Waits for the disk if there is something to erase; raises :exc:`OSError`.
        """
        for each in partitions:
            self.forget(each)
        if any(file.has(each) for file in self._files for each in partitions):
            # Otherwise a crash could bring a log back without its offsets.
            self._file_system.sync_directory(self._directory)
        for file in self._files:
            file.forget(*partitions)

    def erase_end(self, topic_partition: TopicPartition) -> None:
        """Stop expecting records of a log, durably, but keep its start; raises :exc:`OSError`."""
        recovery_points, _, high_watermarks = self._files
        recovery_points.forget(topic_partition)
        high_watermarks.forget(topic_partition)

    def lower_high_watermark(self, topic_partition: TopicPartition, offset: Offset) -> None:
        """Reduce a high watermark, durably, if it is higher; raises :exc:`OSError`."""
        self._files[-1].lower(topic_partition, offset)
        if (found := self.found(topic_partition)).high_watermark > offset:
            self._found[topic_partition] = found._replace(high_watermark=offset)

    def write(
        self, present: Mapping[TopicPartition, PartitionOffsets], *, kept: Iterable[TopicPartition]
    ) -> None:
        """Replace the files by what is known at ``present``, and what was found of the ``kept``.

        Waits for the disk; raises :exc:`OSError`, and each of the files is the old one or the new
        then.
        """
        offsets = {partition: self.found(partition) for partition in kept} | dict(present)
        recovery_points, _, high_watermarks = self._files
        self._create()
        recovery_points.write({p: each.recovery_point for p, each in offsets.items()})
        self.write_log_starts({p: each.log_start_offset for p, each in present.items()}, kept=kept)
        high_watermarks.write({p: each.high_watermark for p, each in offsets.items()})

    def write_log_starts(
        self, present: Mapping[TopicPartition, Offset], *, kept: Iterable[TopicPartition]
    ) -> None:
        """Replace the file of the log starts only, as :meth:`write` does.

        A log start of 0 is not written. Nothing is written if nothing has changed.
        """
        starts = {partition: self.found(partition).log_start_offset for partition in kept}
        starts |= present
        _, file, _ = self._files
        self._create()
        known = {partition: start for partition, start in starts.items() if start}
        file.write({_WRITTEN_BEFORE_REMOVALS: _ZERO, **known})
