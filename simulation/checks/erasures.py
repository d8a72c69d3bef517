"""Judges erasures by what clients requested and wrote, without the product's filter or metadata.

Every value and key is a unique word, such as ``<v12>`` and ``<k3>``, so a search of bytes finds
all its copies. An erasure *must* remove the matching records that were committed before it was
requested, and *may* remove those that were sent before it was confirmed.

======================  ==========================================================================
``ErasedIsGone``        once an erasure is reported as done, no file or archived object has its
                        values, or a key of which all records were erased
``ErasedIsNotServed``   and no reader gets them
``NoLateCopy``          nor does a dead letter or a scheduled record that was written while the
                        erasure was being recorded. It is checked last, so that it hides no other
``KeysStayPrivate``     the metadata log never has a key
``OthersAreUnchanged``  every other record stays as it was written, at its offset
``NoOlderValue``        no erasure makes an older value of a compacted key current
======================  ==========================================================================

An operator who puts older files on a broker brings records back. Until the cluster reports again
that an erasure is done, nothing is expected of that erasure.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Final, NamedTuple

from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.erasure_requests import ErasureRequest
from ottla.model.erasures import ReachKind
from ottla.model.ids import Offset, TopicPartition
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY
from simulation.checks.checker import committed_values
from simulation.checks.invariants import Invariants
from simulation.checks.table import Table
from simulation.machines.disk import SimulatedDisk
from simulation.machines.node import BrokerMachine
from simulation.world import Violation, World

_WORD: Final = re.compile(rb"<[kv]\d+>")
_SCHEDULE_DIRECTORY: Final = f"/{SCHEDULED_RECORDS}-0/"
_OLDER_FILES: Final = ("wrong files", "wrong journals", "restored backups")


class Sent(NamedTuple):
    """A record that a client has begun to send."""

    topic: str
    key: bytes
    at_ms: int
    is_scheduled: bool


@dataclass(slots=True, eq=False)
class Requested:
    """One erasure, as its requester knows it."""

    request: ErasureRequest
    places: set[tuple[TopicPartition, int]] = field(default_factory=set)
    """Of the records that it must remove from the named topics."""
    values: set[bytes] = field(default_factory=set)
    """Those of which it must remove every copy."""
    delivered: set[bytes] = field(default_factory=set)
    """The scheduled values of its range whose tombstones were committed before the request."""
    late: set[bytes] = field(default_factory=set)
    """Those that were taken from ``values``, because a broker copied them beyond the reach."""
    confirmed_ms: float = inf
    done_ms: float = inf
    done_after_faults: int = -1
    """How often brokers had got older files when it was last reported as done."""

    @property
    def is_by_keys_alone(self) -> bool:
        """Whether it has no range."""
        request = self.request
        return request.offsets is None and request.from_ms is None and request.until_ms is None

    def selects(self, partition: TopicPartition, record: Record) -> bool:
        """Whether a record meets all conditions."""
        request = self.request
        return (
            partition.topic in request.topics
            and (request.keys is None or record.key in request.keys)
            and (request.from_ms or -inf) <= record.timestamp_ms < (request.until_ms or inf)
            and (
                request.offsets is None
                or any(
                    each.partition == partition.partition
                    and each.start_offset <= record.offset < (each.end_offset or inf)
                    for each in request.offsets
                )
            )
        )


class Erasures:
    """See the module. Raises :exc:`Violation`."""

    def __init__(
        self, world: World, machines: Sequence[BrokerMachine], invariants: Invariants
    ) -> None:
        self._world = world
        self._machines = machines
        self._invariants = invariants
        self.sent: dict[bytes, Sent] = {}
        """By value."""
        self.requested: list[Requested] = []

    # --- What clients do ---

    def new_value(self, topic: str, key: bytes, *, is_scheduled: bool = False) -> bytes:
        """Return the value of a record that is about to be sent."""
        value = b"<v%d>" % len(self.sent)
        self.sent[value] = Sent(topic, key, self._world.now_ms, is_scheduled)
        return value

    def begin(self, request: ErasureRequest) -> Requested:
        """Note a request before it is first sent."""
        erasure, finished = Requested(request), self._finished_schedules()
        for partition, ledger in self._invariants.ledgers.items():
            if partition.topic in request.topics:
                copies = Counter(map(value_of, records_in(ledger.written_batches)))
                for record in records_in(ledger.committed_batches):
                    if erasure.selects(partition, record):
                        erasure.places.add((partition, record.offset))
                        self._add_value(erasure, value_of(record), copies[value_of(record)])
                        erasure.delivered |= finished & {value_of(record)}
            elif partition.topic == SCHEDULED_RECORDS and erasure.is_by_keys_alone:
                words = {
                    each for batch in ledger.committed_batches for each in words_in(batch.view)
                }
                erasure.values.update(
                    each
                    for each in words & self.sent.keys()
                    if self._names_key(erasure, self.sent[each])
                )
        self.requested.append(erasure)
        return erasure

    def _finished_schedules(self) -> set[bytes]:
        """A schedule's id is its value without the brackets."""
        return {
            b"<%s>" % record.key.partition(b"/")[2]
            for partition, ledger in self._invariants.ledgers.items()
            if partition.topic == SCHEDULED_RECORDS
            for record in records_in(ledger.committed_batches)
            if record.key is not None and record.value is None
        }

    def _add_value(self, erasure: Requested, value: bytes, copies: int) -> None:
        """A retry or a repeated delivery may have put the same value outside a range."""
        may_be_elsewhere = self.sent[value].is_scheduled or (erasure.request.offsets and copies > 1)
        if erasure.is_by_keys_alone or not may_be_elsewhere:
            erasure.values.add(value)

    @staticmethod
    def _names_key(erasure: Requested, sent: Sent) -> bool:
        return sent.topic in erasure.request.topics and sent.key in (erasure.request.keys or ())

    @property
    def older_files(self) -> int:
        """How often a broker has got older or damaged files."""
        return sum(self._world.counts[each] for each in _OLDER_FILES)

    def reported_done(self, erasure_id: str, *, older_files: int) -> None:
        """Note the response to a question that was asked when :attr:`older_files` was as given."""
        erasure = next(each for each in self.requested if each.request.erasure_id == erasure_id)
        if erasure.done_after_faults < older_files:
            self._world.note("operator", f"learns that {erasure_id} is done")
            self._world.counts["finished erasures"] += erasure.done_ms == inf
            erasure.done_ms, erasure.done_after_faults = self._world.now_ms, older_files

    def done(self, before_ms: float = inf) -> list[Requested]:
        """Return the erasures whose records must be gone."""
        faults = self.older_files
        return [
            each
            for each in self.requested
            if each.done_after_faults == faults and each.done_ms < before_ms
        ]

    # --- Files and objects ---

    def secrets(self, erasures: Iterable[Requested]) -> dict[bytes, str]:
        """Return the words that ``erasures`` must have removed, each with the id of one."""
        secrets: dict[bytes, str] = {}
        with_keys: set[bytes] = set()
        for each in erasures:
            self._note_late_copies(each)
            secrets |= dict.fromkeys(each.values, each.request.erasure_id)
            with_keys |= each.values if each.is_by_keys_alone else set()
        in_use = {sent.key for value, sent in self.sent.items() if value not in with_keys}
        keys = {self.sent[each].key: secrets[each] for each in sorted(with_keys)}
        return secrets | {key: name for key, name in keys.items() if key not in in_use}

    def _note_late_copies(self, erasure: Requested) -> None:
        """The metadata only decides which invariant a copy violates."""
        recorded = {each.erasure_id: each for each in self._invariants.image.erasures}
        for topic in recorded[erasure.request.erasure_id].topics:
            for reach in topic.partitions if topic.kind is not ReachKind.SCHEDULED else ():
                ledger = self._invariants.ledger(TopicPartition(topic.name, reach.partition))
                erasure.late.update(
                    word
                    for batch in ledger.written_batches
                    if batch.header.next_offset > reach.end_offset
                    or batch.header.partition_leader_epoch > reach.leader_epoch
                    for word in erasure.values.intersection(words_in(batch.view))
                    if topic.kind is ReachKind.DEAD_LETTERS or self.sent[word].is_scheduled
                )
        erasure.values -= erasure.late

    def search_for_late_copies(self) -> None:
        """Search as :meth:`search_cluster` does."""
        late = {word: each.request.erasure_id for each in self.done() for word in each.late}
        self._search_cluster(late, "NoLateCopy")

    def search_cluster(self) -> None:
        """Search all disks, also those of brokers that are down, and the archive."""
        self._search_cluster(self.secrets(self.done()), "ErasedIsGone")
        # A repeated delivery may have put these elsewhere, so only the schedule's log is searched.
        words = {word: each.request.erasure_id for each in self.done() for word in each.delivered}
        for machine in self._machines if words else ():
            files = [it for it in machine.disk.stored_files() if _SCHEDULE_DIRECTORY in it[0]]
            _search(files, words, f"broker {machine.id}", "ErasedIsGone")

    def _search_cluster(self, secrets: Mapping[bytes, str], invariant: str) -> None:
        for machine in self._machines:
            search_disk(machine.disk, secrets, f"broker {machine.id}", invariant)
        if (archives := self._invariants.archives) is not None:
            _search(archives.store.objects.items(), secrets, "the archive", invariant)

    # --- Records ---

    def may_lack(self, partition: TopicPartition, record: Record) -> bool:
        """Whether an erasure may have removed a record of a named topic."""
        sent_ms = self.sent[value_of(record)].at_ms
        return any(
            sent_ms <= each.confirmed_ms and each.selects(partition, record)
            for each in self.requested
        )

    def may_be_withdrawn(self, value: bytes) -> bool:
        """Whether an erasure may have removed a scheduled record before its delivery."""
        sent = self.sent[value]
        return any(
            sent.at_ms <= each.confirmed_ms and self._names_key(each, sent)
            for each in self.requested
        )

    def served(
        self, partition: TopicPartition, offset: int, value: bytes | None, *, asked_ms: int
    ) -> None:
        """Check a value that a reader got."""
        for each in self.done(asked_ms) if value else ():
            if value in each.values:
                self._note_late_copies(each)
            if value in each.values or (partition, offset) in each.places:
                what = f"{value!r} at {offset} of {partition} is read after {each.request}"
                raise Violation("ErasedIsNotServed", what)

    def check_batches(
        self,
        partition: TopicPartition,
        batches: Iterable[RecordBatch],
        offsets: range,
        where: str,
        *,
        visible_before: int | None = None,
    ) -> None:
        """Compare what a reader or a log has in a range of offsets with what was committed.

        It may lack the records that no reader saw in the first ``visible_before`` batches.
        """
        ledger = self._invariants.ledger(partition)
        originals = {each.offset: each for each in records_in(ledger.committed_batches)}
        found = {each.offset: each for each in records_in(batches) if each.offset in offsets}
        for offset, record in found.items():
            original = originals.get(offset)
            if record != original and not (
                original is not None
                and ledger.is_compacted
                and record == original._replace(value=None, headers=())
                and self.may_lack(partition, original)
            ):
                what = f"{where} has {record} in {partition}, and not {original}"
                raise Violation("OthersAreUnchanged", what)
        needed: Iterable[int] = committed_values(ledger.committed_batches[:visible_before])
        if ledger.is_compacted:
            needed = [each.offset for each in ledger.table.values.values()]
        for offset in needed:
            is_missing = offset in offsets and offset >= ledger.deleted_to and offset not in found
            if is_missing and not self._may_be_gone(partition, originals[offset]):
                what = f"{where} lacks {originals[offset]} of {partition}"
                raise Violation("OthersAreUnchanged", what)

    def _may_be_gone(self, partition: TopicPartition, record: Record) -> bool:
        headers = dict(record.headers)
        if (topic := headers.get("__dlq.errors.topic")) is None:
            return self.may_lack(partition, record)
        source = TopicPartition(topic.decode(), int(headers["__dlq.errors.partition"] or b""))
        offset = Offset(int(headers["__dlq.errors.offset"] or b""))
        originals = records_in(self._invariants.ledger(source).committed_batches)
        return any(each.offset == offset and self.may_lack(source, each) for each in originals)

    def check_table(self, partition: TopicPartition, table: Table, where: str) -> None:
        """Check the current values of a compacted replica that has caught up."""
        latest = self._invariants.ledger(partition).table.values
        for key, record in table.values.items():
            if record != latest.get(key):
                what = f"{where} has {record} in {partition}; the last one was {latest.get(key)}"
                raise Violation("NoOlderValue", what)


def records_in(batches: Iterable[RecordBatch]) -> Iterator[Record]:
    """Yield the records of batches, without transaction markers."""
    for batch in batches:
        if not batch.header.is_control:
            yield from iterate_records(batch)


def value_of(record: Record) -> bytes:
    """Return the word that identifies a record; a client's tombstone has it in a header."""
    return record.value or dict(record.headers).get("id") or b""


def words_in(content: bytes | memoryview) -> list[bytes]:
    """Return the keys and values that are anywhere in these bytes."""
    return _WORD.findall(content)


def search_disk(
    disk: SimulatedDisk, secrets: Mapping[bytes, str], where: str, invariant: str
) -> None:
    """Raise :exc:`Violation` if a file has one of the ``secrets``, or the metadata has any key."""
    files = disk.stored_files()
    _search(files, secrets, where, invariant)
    for name, content in files:
        if f"/{METADATA_DIRECTORY}/" in name and (words := words_in(content)):
            raise Violation("KeysStayPrivate", f"{name} of {where} has {words[0]!r}")


def _search(
    files: Iterable[tuple[str, bytes]], secrets: Mapping[bytes, str], where: str, invariant: str
) -> None:
    for name, content in files if secrets else ():
        for word in filter(secrets.__contains__, words_in(content)):
            raise Violation(invariant, f"{name} of {where} has {word!r} of {secrets[word]}")
