"""The store of a simulated cluster, and the invariants of its archives.

Objects are read straight from the store and decoded here, without the brokers' lookups.

========================  ========================================================================
``LocalStartIsArchived``  no replica's retention deletes beyond the committed end of the archive
``ArchiveIsTheLog``       an archive has exactly the committed batches of its range, without aborted
                          ones, and its manifest describes them
``ArchiveOnlyAdvances``   its start and end never fall, and no leader's log ends before it does
``NamedObjectsExist``     every object of the committed manifest exists
``NoFalseOutOfRange``     the start that clients see passes only records that were deleted or have
                          expired
``GarbageIsRemoved``      after the faults, the store has only named objects
========================  ========================================================================
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from itertools import product
from typing import Any, Final

from msgspec.structs import asdict

from ottla.common.record.batch import RecordBatch, split_batches
from ottla.common.record.checksum import crc32c
from ottla.common.record.transaction_markers import read_marker
from ottla.model.archive import Archive
from ottla.model.ids import LeaderEpoch, Offset, TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.storage.chunks.description import ERASURES, SCHEMAS, TOPICS, description_directories
from ottla.storage.chunks.names import (
    KEPT,
    claims_directory,
    directory_of,
    identity_name,
    is_kept,
    is_placeholder,
)
from ottla.storage.log.log import PartitionLog
from simulation.checks.archived_records import ArchivedRecords, data_of
from simulation.checks.ledger import Ledger
from simulation.checks.lifetimes import check_expired, retention_ms
from simulation.machines.store import SimulatedStore
from simulation.workloads.clients.values import values_of
from simulation.world import Violation, World

ENABLE_KEY: Final = "remote.storage.enable"
SUSPEND_KEY: Final = "remote.log.copy.disable"
DISCARD_KEY: Final = "remote.log.delete.on.disable"

_Entry = Mapping[str, Any]


@dataclass(slots=True)
class Archived:
    """What is known of one partition of a topic that is or was to be archived."""

    archive: Archive | None = None
    batches: list[RecordBatch] = field(default_factory=list)
    """Of all chunks of its manifest."""
    chunks: dict[str, _Entry] = field(default_factory=dict)
    names: set[str] = field(default_factory=set)
    """Of its chunks and pages in the store."""
    uploaded: list[RecordBatch] = field(default_factory=list)
    """As they were first committed; no repair may change them."""
    every_chunk: dict[str, range] = field(default_factory=dict)
    """The offsets of the chunks that any of its manifests had."""
    highest_end: int = 0
    skipped_to: int = 0
    """The end of the last offsets that a leader could not archive, because they had expired."""
    expires: bool = False
    was_switched_off: bool = False
    may_be_discarded: bool = False
    deletion: tuple[int, int] = (0, 0)
    """The highest offset before which a deletion was acknowledged, and that leader's epoch."""


class ArchivedLog:
    """A replica as clients see it: the committed archive, followed by the rest of the log."""

    def __init__(self, log: PartitionLog, archived: Archived, archive: Archive) -> None:
        self.local: Final = log
        self.log_end_offset: Final = log.log_end_offset
        self.local_from: Final = Offset(max(archive.end_offset, log.log_start_offset))
        # Retention may have deleted more from this replica while it had the archive disabled.
        is_ahead = archived.was_switched_off and archived.expires
        is_ahead &= log.log_start_offset > archive.end_offset
        start_offset = self.local_from if archive.is_empty or is_ahead else archive.start_offset
        self.log_start_offset: Final = Offset(max(start_offset, archived.skipped_to))
        self.archived: Final = [
            batch for batch in archived.batches if batch.header.next_offset > self.log_start_offset
        ]

    def __repr__(self) -> str:
        return f"<archive from {self.log_start_offset}, and {self.local}>"


WholeLog = PartitionLog | ArchivedLog


class Archives:
    """See the module. Raises :exc:`Violation`."""

    def __init__(self, world: World) -> None:
        self.store = SimulatedStore.of(world)
        self.store.before_call = self._before_call
        self.partitions: dict[TopicPartition, Archived] = {}
        self.delete_delay_ms: Final = world.between(1_000, 2_000)
        self.chunk_bytes: Final = world.random.choice((200, 700, 3_000))
        self.page_entries: Final = world.between(2, 4)
        self.notice_upload: Callable[[str], None] = lambda _name: None
        """Called with the name of a chunk that is being written."""
        self._world = world

    def whole(self, log: PartitionLog) -> WholeLog:
        """Return a replica's log together with its archive."""
        archived = self.partitions.get(log.topic_partition)
        if archived is None or archived.archive is None:
            return log
        return ArchivedLog(log, archived, archived.archive)

    def records(self, name: TopicPartition) -> ArchivedRecords:
        """Return what a partition's archive has now."""
        known = self.partitions[name]
        archive = known.archive
        return ArchivedRecords(
            partition=name,
            offsets=range(archive.start_offset, archive.end_offset) if archive else range(0),
            values=data_of(known.uploaded),
            chunks={chunk: _offsets(entry) for chunk, entry in known.chunks.items()},
            harmed=[its for it, its in known.every_chunk.items() if it in self.store.originals],
        )

    def on_copy_of_store(self, world: World) -> Archives:
        """Return the same sizes and a copy of the store, for a cluster that is not watched."""
        other = copy(self)
        other.store, other.partitions = self.store.copy(world), {}
        return other

    # --- The metadata ---

    def image_changed(
        self, before: ClusterImage, image: ClusterImage, ledgers: Mapping[TopicPartition, Ledger]
    ) -> None:
        """Check what the newest entry of the metadata log has changed."""
        try:
            self._compare(before, image, ledgers)
        except Violation as violation:
            # Raised here, it would only be seen as the failure of the broker.
            self._world.after(0, "violation", partial(_raise, violation))

    def _compare(
        self, before: ClusterImage, image: ClusterImage, ledgers: Mapping[TopicPartition, Ledger]
    ) -> None:
        for name in [each for each in self.partitions if each.topic not in image.topics]:
            del self.partitions[name]
        for topic in image.topics.values():
            if ENABLE_KEY not in topic.configs or before.topics.get(topic.name) is topic:
                continue
            configs = topic.configs
            for number, partition in enumerate(topic.partitions):
                name = TopicPartition(topic.name, number)
                known = self.partitions.setdefault(name, Archived())
                known.expires |= any(
                    configs.get(key, "-1") != "-1" for key in ("retention.ms", "retention.bytes")
                )
                known.was_switched_off |= configs[ENABLE_KEY] != "true" or SUSPEND_KEY in configs
                known.may_be_discarded |= DISCARD_KEY in configs
                if partition.archive != known.archive:
                    assert image.archive is not None
                    assert partition.archive is not None
                    directory = directory_of(image.archive.prefix, topic.topic_id, number)
                    self._changed(known, partition.archive, directory, topic, ledgers[name])

    def _changed(
        self, known: Archived, archive: Archive, directory: str, topic: TopicImage, ledger: Ledger
    ) -> None:
        before, known.archive = known.archive, archive
        what = f"the archive of {ledger.topic_partition} was {before}, and is {archive}"
        is_discarded = known.may_be_discarded and archive.manifest is None
        if before is not None and is_discarded:
            ledger.deleted(Offset(max(before.end_offset, archive.end_offset)))
        if before is not None and (
            archive.start_offset < before.start_offset
            or (archive.end_offset < before.end_offset and not is_discarded)
        ):
            raise Violation("ArchiveOnlyAdvances", what)
        if archive.start_offset > ledger.deleted_to:
            self._check_expiry(known, archive.start_offset, topic, ledger)
        known.highest_end = max(known.highest_end, archive.end_offset)
        ledger.archived_to = Offset(known.highest_end)
        self._read_manifest(known, before, directory, ledger)
        if not archive.is_empty:
            chunks = list(known.chunks.values())
            starts = [each["start_offset"] for each in chunks]
            ends = [each["end_offset"] for each in chunks]
            if ends != [*starts[1:], archive.end_offset] or starts[0] > archive.start_offset:
                raise Violation("ArchiveIsTheLog", f"{what}; its chunks are {starts} to {ends}")

    def _check_expiry(
        self, known: Archived, start: Offset, topic: TopicImage, ledger: Ledger
    ) -> None:
        name, world = ledger.topic_partition, self._world
        expired = [
            batch
            for batch in known.batches
            if ledger.deleted_to < batch.header.next_offset and batch.header.base_offset < start
        ]
        check_expired(world, expired, retention_ms(topic.configs), f"the archive of {name}")
        if not known.expires:
            raise Violation(
                "NoFalseOutOfRange", f"the archive of {name} starts at {start} too early"
            )
        values = (each for batch in expired for each in values_of(batch) if each[0] < start)
        if ledger.before_expiry is not None:
            ledger.before_expiry(values, f"the archive of {name}")
        ledger.deleted(start)
        world.counts["expired archives"] += 1

    def _read_manifest(
        self, known: Archived, before: Archive | None, directory: str, ledger: Ledger
    ) -> None:
        archive, store = known.archive, self.store
        assert archive is not None
        records = self.records(ledger.topic_partition) if store.originals else None
        checked, known.chunks, known.names, known.batches = known.chunks, {}, set(), []
        waiting = [] if archive.manifest is None else [asdict(archive.manifest)]
        while waiting:
            entry = waiting.pop()
            name = f"{directory}/{entry['name']}"
            offsets = _offsets(entry)
            if records is not None and is_placeholder(name):
                records.check_loss(name, offsets, store)
                known.chunks[name] = entry
                known.batches += (it for it in known.uploaded if it.header.last_offset in offsets)
                continue
            content = store.originals.get(name, store.objects.get(name))
            if content is None:
                raise Violation("NamedObjectsExist", f"{archive} names {name}, which is missing")
            known.names.add(name)
            if entry["height"]:
                waiting += reversed(json.loads(content)["entries"])
                continue
            known.chunks[name], batches = entry, split_batches(content)
            known.batches += batches
            known.every_chunk[name] = offsets
            if checked.get(name) == entry:
                continue
            if records is not None and before and offsets.stop <= before.end_offset:
                live = range(max(offsets.start, ledger.deleted_to), offsets.stop)
                records.check_found(data_of(batches), live)
            else:
                self._world.counts["archived chunks"] += 1
                self._check_chunk(known, entry, content, batches, ledger)
                earlier = (it for it in known.uploaded if it.header.next_offset <= offsets.start)
                known.uploaded = [*earlier, *batches]

    def _check_chunk(
        self,
        known: Archived,
        entry: _Entry,
        content: bytes,
        batches: Sequence[RecordBatch],
        ledger: Ledger,
    ) -> None:
        offsets = _offsets(entry)
        what = f"{entry} of {ledger.topic_partition}"
        headers = [batch.header for batch in batches]
        if (entry["crc32c"], entry["records"], entry["max_timestamp_ms"]) != (
            crc32c(content),
            sum(header.record_count for header in headers if not header.is_control),
            max((header.max_timestamp for header in headers), default=-1),
        ):
            raise Violation("ArchiveIsTheLog", f"{what} does not describe {batches}")
        if not batches and offsets.stop <= ledger.deleted_to:
            known.skipped_to = max(known.skipped_to, offsets.stop * known.was_switched_off)
            return
        wanted = list(
            _written(ledger, offsets, batches) if ledger.is_unclean else _committed(ledger, offsets)
        )
        is_as_wanted = _contents(batches, offsets) == _contents(wanted, offsets)
        if ledger.is_erased:
            is_as_wanted = data_of(batches).items() <= data_of(wanted).items()
        if not is_as_wanted:
            raise Violation("ArchiveIsTheLog", f"{what} has {batches}, and not {wanted}")

    def _before_call(self, kind: str, name: str) -> None:
        if kind == "put" and name.endswith(".log"):
            self.notice_upload(name)
        if kind == "delete" and any(name in each.names for each in self.partitions.values()):
            raise Violation("NamedObjectsExist", f"{name} is deleted, although a manifest names it")

    # --- The replicas ---

    def has(self, ledger: Ledger, log: PartitionLog, start_offset: Offset) -> bool:
        """Check what retention deletes from a replica; return whether clients still have it."""
        known = self.partitions.get(log.topic_partition)
        if known is None:
            return False
        if start_offset <= max(known.highest_end, ledger.deleted_to):
            return known.archive is not None
        if known.was_switched_off and known.expires:
            return False
        raise Violation(
            "LocalStartIsArchived",
            f"retention deletes before {start_offset} from {log}, which has {known.archive}",
        )

    def appends(self, name: TopicPartition, offset: Offset) -> None:
        """Check where the newest leader appends, or is about to."""
        known = self.partitions.get(name)
        if known and known.archive and offset < known.archive.end_offset:
            what = f"the leader of {name} appends at {offset}, and has {known.archive}"
            raise Violation("ArchiveOnlyAdvances", what)

    def deletion_acknowledged(
        self, name: TopicPartition, offset: Offset, epoch: LeaderEpoch
    ) -> None:
        """Note a deletion that the metadata log has, so that no loss of files can undo it."""
        if (known := self.partitions.get(name)) and known.archive:
            known.deletion = max(known.deletion, (min(offset, known.archive.start_offset), epoch))

    def is_deleted(self, name: TopicPartition, offset: Offset, epoch: LeaderEpoch | None) -> bool:
        """Whether a leader of this epoch must not serve an offset."""
        before, since_epoch = self.partitions.get(name, Archived()).deletion
        return offset < before and epoch is not None and epoch >= since_epoch

    def out_of_range(self, ledger: Ledger, offset: Offset, start_offset: Offset) -> None:
        """Check why a consumer is told that ``offset`` is before the start, or not in the log."""
        if ledger.topic_partition in self.partitions and (
            start_offset > ledger.deleted_to or offset >= start_offset
        ):
            raise Violation(
                "NoFalseOutOfRange",
                f"offset {offset} of {ledger.topic_partition} is out of range, and its start is "
                f"{start_offset}; only the records before {ledger.deleted_to} were deleted",
            )

    # --- The end ---

    def garbage(self, image: ClusterImage) -> str | None:
        """Name an object that the cluster does not need, if the store has one."""
        prefix = "" if image.archive is None else image.archive.prefix
        needed: set[str] = set()
        for known in self.partitions.values():
            start_offset = 0 if known.archive is None else known.archive.start_offset
            deleted = {
                n for n, chunk in known.chunks.items() if chunk["end_offset"] <= start_offset
            }
            needed |= known.names - deleted
        claims = [name for name in self.store.objects if name.startswith(claims_directory(prefix))]
        needed.update(claims[-2:])
        for directory, kind in product(
            description_directories(prefix), (TOPICS, SCHEMAS, ERASURES)
        ):
            names = (name for name in self.store.objects if name.startswith(f"{directory}/"))
            needed.add(max((name for name in names if name.endswith(kind)), default=""))
        if self.store.originals:  # A lost root page may make a failed upload seem committed.
            markers = {n.rpartition("/")[2]: n for n in self.store.objects if f"/{KEPT}/" in n}
            needed.update(markers.values())
            needed.update(n for n in self.store.objects if is_kept(n.rpartition("/")[2], markers))
        for name in self.store.objects:
            # A broker may have died while it proposed another prefix.
            if name not in needed and name != identity_name(name.partition("/")[0]):
                return f"the store still has {name}"
        return None


def _offsets(entry: _Entry) -> range:
    return range(entry["start_offset"], entry["end_offset"])


def _raise(violation: Violation) -> None:
    raise violation


def _committed(ledger: Ledger, offsets: range) -> Iterator[RecordBatch]:
    """Yield the committed batches of a range, except those of aborted transactions."""
    if offsets.stop > ledger.committed_end:
        what = f"{ledger.topic_partition} is committed below {ledger.committed_end}, not {offsets}"
        raise Violation("ArchiveIsTheLog", what)
    batches = ledger.committed_batches
    for number, batch in enumerate(batches):
        header = batch.header
        if header.next_offset <= offsets.start or header.base_offset >= offsets.stop:
            continue
        if header.is_transactional and not header.is_control:
            later = (
                each for each in batches[number:] if each.header.producer_id == header.producer_id
            )
            marker = next((each for each in later if each.header.is_control), None)
            if marker is None:
                what = f"{batch} of {ledger.topic_partition} is archived in an open transaction"
                raise Violation("ArchiveIsTheLog", what)
            if read_marker(marker).aborted:
                continue
        if header.record_count:
            yield batch


def _written(ledger: Ledger, offsets: range, found: Sequence[RecordBatch]) -> Iterator[RecordBatch]:
    """Yield what the epochs of ``found`` wrote in a range, where nothing counts as committed."""
    offset = offsets.start
    for batch in found:
        header = batch.header
        if header.base_offset <= offset:
            yield ledger.original(header.base_offset, header.partition_leader_epoch)
            offset = header.next_offset
    if offset != offsets.stop:
        raise Violation("ArchiveIsTheLog", f"{found} of {ledger.topic_partition} are not {offsets}")


def _contents(batches: Sequence[RecordBatch], offsets: range) -> list[object]:
    """Return the bytes of batches; of one that begins before the range, its values in it."""
    return [
        bytes(batch.view)
        if batch.header.base_offset >= offsets.start
        else [each for each in values_of(batch) if each[0] in offsets]
        for batch in batches
    ]
