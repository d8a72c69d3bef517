"""A partition's producer state, which detects retried batches.

An idempotent producer (KIP-98) numbers its records per partition. The partition keeps each
producer's epoch and last five batches, the most that a client has in flight, and checks each new
batch against them:

===============================================  =======================================
the batch has                                    result
===============================================  =======================================
an unknown producer                              accepted, whatever its sequence
the sequences of one of the five                 a duplicate: acknowledged, not appended
the next sequence (0 follows 2^31 - 1)           accepted
any other sequence                               OUT_OF_ORDER_SEQUENCE_NUMBER
a newer epoch and sequence 0                     accepted; the old batches are forgotten
a newer epoch and another sequence               OUT_OF_ORDER_SEQUENCE_NUMBER
an older epoch                                   INVALID_PRODUCER_EPOCH
no transaction, while the producer has one open  INVALID_TXN_STATE
===============================================  =======================================

The first batch of an unknown producer must not overtake an earlier one. The produce service checks
that before the append (:mod:`ottla.cluster.serving.services.rejected_batches`).

A publisher (:mod:`ottla.model.publishers`) numbers its requests instead. Any higher number is
accepted, the number of one of the five is a duplicate, and any other is out of order.

A producer expires when it has been idle for the expiration time, unless it has an open transaction.
Idle time is measured from the append by the broker's clock, because a producer also retries records
with old timestamps or none. For a producer restored from the log, the time of its last append is
unknown, so its idle time starts when it is first checked.

Above ``PRODUCERS_PER_PARTITION_MAX``, or the broker's budget
(:mod:`ottla.storage.log.producer_budget`), the producer that has been idle longest is *evicted*.
To compare restored producers of different logs, the timestamps of their records have to do.

The *last stable offset* is the first offset of the oldest transaction that is open, or whose marker
is not yet below the high watermark.

The state is a function of the log. A snapshot, in Kafka's ``.snapshot`` format, avoids reading the
log below its offset. It has only the last of the five batches; the others are in a separate file
(:mod:`ottla.storage.log.earlier_batches`).

    int16 version = 1 | uint32 CRC-32C of what follows | int32 count | count entries:
    int64 producer id, int16 epoch, int32 last sequence, int64 last offset, int32 offset delta,
    int64 timestamp, int32 coordinator epoch, int64 first offset of the open transaction or -1
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import groupby, islice, starmap
from operator import attrgetter
from struct import Struct
from typing import Final, NamedTuple

import msgspec
from sortedcontainers import SortedDict

from ottla.common.record.batch import CONTROL_BIT, NO_SEQUENCE, TRANSACTIONAL_BIT, BatchHeader
from ottla.common.record.checksum import crc32c
from ottla.model.errors import (
    InvalidProducerEpochError,
    InvalidTransactionStateError,
    OutOfOrderSequenceError,
    TransactionCoordinatorFencedError,
)
from ottla.model.ids import NO_OFFSET, NO_TIMESTAMP_MS, Offset, ProducerEpoch, ProducerId
from ottla.model.limits import BATCHES_REMEMBERED_PER_PRODUCER, SEQUENCE_MAX
from ottla.model.producers import EncodedProducers
from ottla.model.publishers import PUBLISHER_ID_MIN, number_of
from ottla.storage.log.earlier_batches import EarlierBatch, decode_earlier, encode_earlier

PRODUCERS_PER_PARTITION_MAX: Final = 100_000
"""Producers whose state a partition keeps: about 40 MB if all are active. Beyond that, the one
that has been idle longest is dropped, and its duplicates could go undetected.
"""

PRODUCERS_HANDED_OVER_MAX: Final = 1_000
"""Producers that a new replica learns of without their batches: at most 175 kB per partition. Only
recently active ones still retry.
"""

SNAPSHOT_VERSION: Final = 1
NO_COORDINATOR_EPOCH: Final = -1

_PREFIX: Final = Struct(">hI")
_COUNT: Final = Struct(">i")
_ENTRY: Final = Struct(">qhiqiqiq")

_BATCH: Final = Struct("=iqiq")
"""The fields of a :class:`_Batch`, as they are kept in memory."""
_KEPT_BYTES: Final = (BATCHES_REMEMBERED_PER_PRODUCER - 1) * _BATCH.size


class Duplicate(NamedTuple):
    """A batch that is in the log already: what its first append was answered."""

    base_offset: Offset
    last_offset: Offset
    timestamp_ms: int
    """The largest of its timestamps; with LogAppendTime, when it was appended."""


class CompletedTransaction(NamedTuple):
    """A transaction that its marker has ended."""

    producer_id: ProducerId
    first_offset: Offset
    last_offset: Offset
    """The marker's own."""
    aborted: bool


class ProducerEntry(NamedTuple):
    """A producer, as a snapshot has it."""

    producer_id: ProducerId
    epoch: ProducerEpoch
    last_sequence: int
    last_offset: Offset
    offset_delta: int
    timestamp_ms: int
    coordinator_epoch: int
    transaction_first_offset: Offset
    """``NO_OFFSET`` while no transaction is open."""


class IdleProducer(NamedTuple):
    """A candidate for eviction."""

    active_ms: int
    """The wall time of its last append, as far as it is known."""
    producer_id: int
    packed_batches: bytes
    """Shows whether it has appended since."""


class Evictions(NamedTuple):
    """The producers that a log has evicted."""

    states: int
    active_ms: int
    """The latest of their appends."""


class _Batch(msgspec.Struct, gc=False):
    last_sequence: int
    last_offset: int
    offset_delta: int
    timestamp_ms: int

    @property
    def first_sequence(self) -> int:
        # The counter has 2^31 values; in a batch that wraps, the first is above the last.
        return (self.last_sequence - self.offset_delta) & SEQUENCE_MAX

    @classmethod
    def of(cls, entry: ProducerEntry | EarlierBatch) -> _Batch:
        return cls(entry.last_sequence, entry.last_offset, entry.offset_delta, entry.timestamp_ms)


class _Producer(msgspec.Struct, gc=False):
    epoch: ProducerEpoch
    coordinator_epoch: int = NO_COORDINATOR_EPOCH
    timestamp_ms: int = NO_TIMESTAMP_MS
    transaction_first_offset: Offset = NO_OFFSET
    packed_batches: bytes = b""
    """The producer's latest batches, packed. As objects, they would take four times the memory, and
    each append would miss the caches.
    """
    last_sequence: int = NO_SEQUENCE
    silent_since_ms: int | None = None
    """The time since which the producer is silent, by the broker's clock; ``None`` if the producer
    is known from the log alone.
    """

    @property
    def batches(self) -> list[_Batch]:
        """The producer's latest batches, the oldest first."""
        return list(starmap(_Batch, _BATCH.iter_unpack(self.packed_batches)))

    @property
    def last_batch(self) -> _Batch | None:
        packed = self.packed_batches
        return _Batch(*_BATCH.unpack_from(packed, -_BATCH.size)) if packed else None

    def add_batch(
        self, last_sequence: int, last_offset: int, offset_delta: int, timestamp_ms: int
    ) -> None:
        """Remember a batch, and forget the oldest if there are too many."""
        newest = _BATCH.pack(last_sequence, last_offset, offset_delta, timestamp_ms)
        self.packed_batches = self.packed_batches[-_KEPT_BYTES:] + newest
        self.last_sequence = last_sequence

    def set_batches(self, batches: Iterable[_Batch]) -> None:
        """Replace the remembered batches by the latest of these."""
        self.packed_batches, self.last_sequence = b"", NO_SEQUENCE
        for batch in batches:
            self.add_batch(*msgspec.structs.astuple(batch))


class ProducerStates:
    """The producers of one partition. Checked and changed on the thread that appends."""

    __slots__ = (
        "_completed",
        "_expiration_ms",
        "_open",
        "_producers",
        "_producers_max",
        "_removed",
        "_restored_ms",
        "evictions",
        "knows",
    )

    def __init__(
        self, *, expiration_ms: int, producers_max: int = PRODUCERS_PER_PARTITION_MAX
    ) -> None:
        self._expiration_ms = expiration_ms
        self._producers_max = producers_max
        self._producers: dict[int, _Producer]  # the longest silent first
        self.knows: Callable[[int], bool]
        """Whether a producer has written here, and was not forgotten."""
        self._set_producers({})
        self._open: SortedDict[Offset, ProducerId] = SortedDict()  # by first offset
        self._completed: list[CompletedTransaction] = []  # see _remember
        self._restored_ms: int | None = None  # when the restored producers were first checked
        self._removed = 0  # see _remove
        self.evictions: Evictions | None = None
        """The evictions since the last call of :meth:`take_early_evictions`."""

    def __len__(self) -> int:
        return len(self._producers)

    @property
    def expiration_ms(self) -> int:
        """The idle time after which :meth:`expire` forgets a producer."""
        return self._expiration_ms

    @property
    def has_markers(self) -> bool:
        """Whether a known producer has ended a transaction here. Any thread may ask."""
        producers = list(self._producers.values())
        return any(each.coordinator_epoch != NO_COORDINATOR_EPOCH for each in producers)

    # --- Before an append -------------------------------------------------------------

    def check(
        self, header: BatchHeader, *, previous: BatchHeader | None = None
    ) -> Duplicate | None:
        """Compare a client's batch with its producer's last ones; changes nothing.

        ``previous`` is a batch of the same producer that will be appended just before, as
        part of the same append. Returns the earlier append if this is a retry of it, else
        ``None``: it may be appended. Control batches pass: they are from a coordinator, which has
        fenced the producer already.

        Raises:
            InvalidProducerEpochError: the producer's successor has written already.
            OutOfOrderSequenceError: a batch before it is missing, or it is a retry of one
                that is no longer remembered.
            InvalidTransactionStateError: it is outside the transaction that is open.
        """
        if header.producer_id < 0 or header.attributes & CONTROL_BIT:
            return None
        known = self._producers.get(header.producer_id)
        if header.base_sequence == NO_SEQUENCE:
            # A coordinator's own, on a producer's behalf: it numbers nothing.
            self.check_epoch(header.producer_id, header.producer_epoch)
            return None
        if known is not None and header.producer_id >= PUBLISHER_ID_MIN:
            return _check_publisher(header, known)
        if known is not None and known.epoch == header.producer_epoch:
            if (
                previous is None
                and known.packed_batches
                and header.base_sequence == known.last_sequence + 1
                and (known.transaction_first_offset == NO_OFFSET or header.is_transactional)
            ):
                return None  # the next one, as nearly always
            duplicate = _find_duplicate(header, known.batches)
            if duplicate is not None:
                return duplicate
        if previous is not None:
            assert previous.producer_id == header.producer_id, (previous, header)
            known = _after(known, previous)
        if known is not None:
            _check_epoch_and_sequence(header, known)
            _check_transaction(header, known)
        return None

    def check_all(self, headers: Sequence[BatchHeader]) -> list[Duplicate | None]:
        """Return of each batch of one append what :meth:`check` does; raises likewise."""
        duplicates: list[Duplicate | None] = []
        previous: dict[int, BatchHeader] = {}
        for header in headers:
            duplicate = self.check(header, previous=previous.get(header.producer_id))
            if duplicate is None and not header.is_control:
                previous[header.producer_id] = header
            duplicates.append(duplicate)
        return duplicates

    def last_sequence(self, producer_id: int, epoch: int) -> int | None:
        """Return the sequence number of a producer's last record here, if it has that epoch."""
        known = self._producers.get(producer_id)
        if known is None or known.epoch != epoch or not known.packed_batches:
            return None
        return known.last_sequence

    def check_epoch(self, producer_id: int, epoch: int) -> None:
        """Raise :exc:`InvalidProducerEpochError` if the producer's successor has written here."""
        known = self._producers.get(producer_id)
        if known is not None:
            _check_epoch(producer_id, epoch, known)

    def is_in_transaction(self, producer_id: int, epoch: int) -> bool:
        """Whether a producer has a transaction open here, at that epoch."""
        known = self._producers.get(producer_id)
        return (
            known is not None
            and known.epoch == epoch
            and known.transaction_first_offset != NO_OFFSET
        )

    def check_marker(
        self, producer_id: int, epoch: int, *, coordinator_epoch: int, epoch_is_raised: bool
    ) -> bool:
        """Return whether a marker must be appended; ``False``: the log already has all of it.

        A later coordinator's repetition ends no transaction, but is appended all the same: its
        coordinator epoch fences the deposed coordinator, whose own copy may still arrive.

        Args:
            producer_id: whose transaction is to end.
            epoch: of the producer, as the marker has it.
            coordinator_epoch: of the coordinator that ends it.
            epoch_is_raised: whether the producer wrote its records at an older epoch, as in
                transactions of KIP-890's second version. Then what is open at the marker's own
                epoch is the next transaction, and the marker a late copy.

        Raises:
            InvalidProducerEpochError: the producer's successor has written already.
            TransactionCoordinatorFencedError: a later coordinator has ended one already.
        """
        known = self._producers.get(producer_id)
        if known is None:
            return True
        if coordinator_epoch < known.coordinator_epoch:
            raise TransactionCoordinatorFencedError(
                f"a marker for producer {producer_id} has coordinator epoch {coordinator_epoch}, "
                f"but this partition has seen epoch {known.coordinator_epoch}; another broker now "
                "coordinates its transactions"
            )
        _check_epoch(producer_id, epoch, known)
        if epoch > known.epoch:
            return True
        if known.transaction_first_offset != NO_OFFSET:
            return not epoch_is_raised
        return coordinator_epoch > known.coordinator_epoch

    # --- After an append, and when the log is read again ----------------------------------

    def append(
        self, header: BatchHeader, *, base_offset: int | None = None, now_ms: int | None = None
    ) -> None:
        """Remember a batch that is now in the log, at ``base_offset`` or where its header says.

        ``now_ms`` is the wall time if it was appended just now. Not for control batches: those go
        to :meth:`end_transaction`. Checks nothing, because a follower, and a recovery, take the log
        as it is.
        """
        assert not header.attributes & CONTROL_BIT, header
        producer_id = header.producer_id
        if producer_id < 0:
            return
        if base_offset is None:
            base_offset = header.base_offset
        # Inserted anew, so that it follows all that have been idle longer.
        producer = self._producers.pop(producer_id, None) or self._new_producer()
        self._producers[producer_id] = producer
        producer.silent_since_ms = now_ms
        if producer.epoch != header.producer_epoch:
            if producer_id < PUBLISHER_ID_MIN:  # a publisher's is only the high bits of a number
                producer.set_batches(())
            producer.epoch = ProducerEpoch(header.producer_epoch)
        producer.timestamp_ms = timestamp_ms = header.max_timestamp
        first, delta = header.base_sequence, header.last_offset_delta
        last = NO_SEQUENCE if first < 0 else (first + delta) & SEQUENCE_MAX
        producer.add_batch(last, base_offset + delta, delta, timestamp_ms)
        if header.attributes & TRANSACTIONAL_BIT and producer.transaction_first_offset == NO_OFFSET:
            producer.transaction_first_offset = Offset(base_offset)
            self._open[producer.transaction_first_offset] = ProducerId(header.producer_id)

    def end_transaction(
        self,
        header: BatchHeader,
        *,
        coordinator_epoch: int,
        aborted: bool,
        now_ms: int | None = None,
    ) -> CompletedTransaction | None:
        """Remember a marker that is now in the log; ``now_ms`` as for :meth:`append`.

        Returns the transaction that it ended; ``None`` if the producer wrote nothing to this
        partition since the last one.
        """
        assert header.is_control, header
        producer_id = ProducerId(header.producer_id)
        producer = self._producers.pop(producer_id, None) or self._new_producer()
        self._producers[producer_id] = producer
        producer.silent_since_ms = now_ms
        first_offset = producer.transaction_first_offset
        if producer.epoch != header.producer_epoch:
            producer.set_batches(())
            producer.epoch = ProducerEpoch(header.producer_epoch)
        producer.coordinator_epoch = coordinator_epoch
        producer.timestamp_ms = header.max_timestamp
        producer.transaction_first_offset = NO_OFFSET
        if first_offset == NO_OFFSET:
            return None
        del self._open[first_offset]
        ended = CompletedTransaction(producer_id, first_offset, Offset(header.base_offset), aborted)
        self._remember(ended)
        return ended

    def _remember(self, ended: CompletedTransaction) -> None:
        """Keep a transaction until its marker is committed.

        Those that lie within it hold back nothing more. Without them, both the first offsets and
        the markers ascend, so the first with an uncommitted marker is also the oldest.
        """
        while self._completed and self._completed[-1].first_offset > ended.first_offset:
            self._completed.pop()
        self._completed.append(ended)

    # --- The last stable offset ---------------------------------------------------------

    def first_unstable_offset(self, high_watermark: Offset) -> Offset | None:
        """Return where the oldest transaction began whose outcome is not yet committed.

        ``None`` if there is none.
        """
        if not self._open and not self._completed:
            return None
        oldest: list[Offset] = [self._open.peekitem(0)[0]] if self._open else []
        if (index := self._count_ended_below(high_watermark)) < len(self._completed):
            oldest.append(self._completed[index].first_offset)
        return min(oldest, default=None)

    def _count_ended_below(self, offset: Offset) -> int:
        return bisect_left(self._completed, offset, key=attrgetter("last_offset"))

    @property
    def has_completed_transactions(self) -> bool:
        """Whether any are still remembered, because their markers may not be committed."""
        return bool(self._completed)

    def oldest_open_transaction(self) -> tuple[Offset, ProducerId] | None:
        """Return the first offset and the producer of the oldest transaction without a marker."""
        return self._open.peekitem(0) if self._open else None

    def open_transactions(self) -> Sequence[tuple[Offset, ProducerId]]:
        """Return the first offset and the producer of each open transaction."""
        return list(self._open.items())

    def last_stable_offset_after(self, completed: CompletedTransaction) -> Offset:
        """Return what the transaction index says of ``completed``: how far it made the log stable.

        That is the start of the oldest transaction still open, or else the marker's end.
        """
        if self._open:
            return Offset(self._open.peekitem(0)[0])
        return Offset(completed.last_offset + 1)

    # --- Forgetting -------------------------------------------------------------------

    def expire(self, now_ms: int, *, latest_ms: int = 0) -> int:
        """Forget the producers that have been silent too long; return how many those were.

        If it may be as late as ``latest_ms``, the silence of restored producers begins only then.
        """
        silent: list[int] = []
        for producer_id, producer in self._producers.items():
            since_ms = producer.silent_since_ms
            if since_ms is None:
                since_ms = self._restored_ms
            if (
                since_ms is not None
                and producer.transaction_first_offset == NO_OFFSET
                and now_ms - since_ms >= self._expiration_ms
            ):
                silent.append(producer_id)
        if self._restored_ms is None:
            self._restored_ms = max(now_ms, latest_ms)
        for producer_id in silent:
            self._remove(producer_id)
        return len(silent)

    def longest_idle(
        self, count: int, *, kept: int = 0, after_ms: int = 0, now_ms: int | None = None
    ) -> list[IdleProducer]:
        """Return up to ``count`` producers without a transaction, but none of the last ``kept``.

        Each was active no earlier than the one before it, and the first at ``after_ms``. That
        stands in for a time that is lower, or later than ``now_ms``.
        """
        found: list[IdleProducer] = []
        evictable = islice(self._producers.items(), max(0, len(self._producers) - kept))
        for producer_id, producer in evictable:
            time_ms = producer.silent_since_ms or producer.timestamp_ms
            if after_ms < time_ms and (now_ms is None or time_ms <= now_ms):
                after_ms = time_ms
            if producer.transaction_first_offset == NO_OFFSET:
                found.append(IdleProducer(after_ms, producer_id, producer.packed_batches))
                if len(found) == count:
                    break
        return found

    def evict(self, idle: IdleProducer) -> None:
        """Forget a producer, unless it has appended since :meth:`longest_idle` returned it."""
        producer = self._producers.get(idle.producer_id)
        if producer is None or producer.packed_batches is not idle.packed_batches:
            return
        if producer.transaction_first_offset == NO_OFFSET:
            self._remove(idle.producer_id)
            count, active_ms = self.evictions or (0, 0)
            self.evictions = Evictions(count + 1, max(active_ms, idle.active_ms))

    def take_early_evictions(self, now_ms: int) -> Evictions | None:
        """Return the evictions since the last call, unless all those producers had expired."""
        evictions, self.evictions = self.evictions, None
        if evictions is None or now_ms - evictions.active_ms >= self._expiration_ms:
            return None
        return evictions

    @contextmanager
    def reloading(self) -> Iterator[None]:
        """Keep forgotten producers from returning when the state is read from the log again."""
        known, evictions = set(self._producers), self.evictions
        yield
        kept = {
            producer_id: producer
            for producer_id, producer in self._producers.items()
            if producer_id in known or producer.transaction_first_offset != NO_OFFSET
        }
        self._set_producers(kept)
        self.evictions = evictions

    def set_expiration(self, expiration_ms: int) -> None:
        """Change after how long a silence :meth:`expire` forgets."""
        self._expiration_ms = expiration_ms

    def delete_before(self, log_start_offset: Offset) -> None:
        """Let the log begin at ``log_start_offset``.

        Transactions that ended below it hold nothing back any more. The producers stay:
        their next batches must still follow their last ones (KIP-360).
        """
        self.forget_transactions(log_start_offset)

    def forget_transactions(self, offset: Offset) -> None:
        """Forget the transactions with markers below ``offset``, which is committed or deleted."""
        del self._completed[: self._count_ended_below(offset)]

    def clear(self) -> None:
        """Forget everything. To truncate: clear, load the snapshot below, append what follows."""
        self._producers.clear()
        self._open.clear()
        self._completed.clear()
        self._restored_ms = None

    # --- Snapshots ------------------------------------------------------------------------

    def entries(self) -> tuple[ProducerEntry, ...]:
        """List all producers as a snapshot has them, the longest silent first."""
        return tuple(_as_entry(*item) for item in self._producers.items())

    def encode(self) -> bytes:
        """Write the content of a snapshot file."""
        body = bytearray(_COUNT.pack(len(self._producers)))
        for item in self._producers.items():
            body += _ENTRY.pack(*_as_entry(*item))
        return _PREFIX.pack(SNAPSHOT_VERSION, crc32c(body)) + body

    def load(self, content: bytes) -> None:
        """Replace everything by the contents of a snapshot file.

        Raises :exc:`ValueError` with the reason, if it is damaged or of an unknown
        version. An older snapshot, or the log alone, does as well.
        """
        entries = decode_entries(content)
        self.clear()
        for entry in entries:
            producer = _Producer(entry.epoch, entry.coordinator_epoch, entry.timestamp_ms)
            if entry.last_offset >= 0:
                producer.set_batches([_Batch.of(entry)])
            if entry.transaction_first_offset >= 0:
                producer.transaction_first_offset = entry.transaction_first_offset
                self._open[entry.transaction_first_offset] = entry.producer_id
            self._producers[entry.producer_id] = producer

    def earlier_batches(self) -> Iterator[EarlierBatch]:
        """Yield the batches that a snapshot leaves out, by producer and oldest first."""
        for producer_id, producer in self._producers.items():
            for batch in producer.batches[:-1]:
                yield EarlierBatch(producer_id, *msgspec.structs.astuple(batch))

    def load_earlier(self, batches: Iterable[EarlierBatch]) -> None:
        """Add what :meth:`earlier_batches` gave when the snapshot was made that was just loaded."""
        for producer_id, of_producer in groupby(batches, key=lambda batch: batch.producer_id):
            producer = self._producers.get(producer_id)
            if producer is not None:
                producer.set_batches([*map(_Batch.of, of_producer), *producer.batches])

    def before(self, offset: int, *, high_watermark: int) -> EncodedProducers:
        """Return the remembered batches below ``offset``, for a replica whose log starts there.

        Their transactions must have ended. The replica learns everything else from its log.
        """
        found: list[tuple[int, _Producer]] = []
        for producer_id, producer in reversed(self._producers.items()):
            batches = producer.batches
            if not batches or batches[0].last_offset >= offset:
                continue
            if producer_id >= PUBLISHER_ID_MIN and batches[-1].last_offset >= high_watermark:
                continue  # Its epoch is that of a batch which the replica may never get.
            earlier = _Producer(producer.epoch)
            earlier.set_batches(each for each in batches if each.last_offset < offset)
            earlier.timestamp_ms = earlier.batches[-1].timestamp_ms
            found.append((producer_id, earlier))
            if len(found) == PRODUCERS_HANDED_OVER_MAX:
                break
        states = ProducerStates(expiration_ms=self._expiration_ms)
        states._producers.update(reversed(found))
        snapshot = states.encode()
        return EncodedProducers(
            snapshot, encode_earlier(states.earlier_batches(), snapshot=snapshot)
        )

    def adopt(self, producers: EncodedProducers) -> None:
        """Replace everything by a result of :meth:`before`; raises as :meth:`load` does."""
        self.load(producers.snapshot)
        self.load_earlier(decode_earlier(producers.earlier, snapshot=producers.snapshot))

    @classmethod
    def decode(cls, content: bytes, *, expiration_ms: int) -> ProducerStates:
        """Make the states that a snapshot file describes; raises as :meth:`load` does."""
        states = cls(expiration_ms=expiration_ms)
        states.load(content)
        return states

    # --- Inside ----------------------------------------------------------------------------

    def _new_producer(self) -> _Producer:
        """Make room for one more producer, and return its state."""
        if len(self._producers) >= self._producers_max:
            for idle in self.longest_idle(1):
                self.evict(idle)
        return _Producer(ProducerEpoch(-1))

    def _remove(self, producer_id: int) -> None:
        del self._producers[producer_id]
        self._removed += 1
        if self._removed > len(self._producers):  # A dictionary does not shrink by itself.
            self._set_producers(dict(self._producers))
            self._removed = 0

    def _set_producers(self, producers: dict[int, _Producer]) -> None:
        self._producers = producers
        self.knows = producers.__contains__  # Every append asks, and a method would cost a call.


def decode_entries(content: bytes) -> list[ProducerEntry]:
    """Read a snapshot file; :exc:`ValueError` as of :meth:`ProducerStates.load`."""
    if len(content) < _PREFIX.size + _COUNT.size:
        raise ValueError(f"{len(content)} bytes is too short for a producer snapshot")
    version, crc = _PREFIX.unpack_from(content)
    if version != SNAPSHOT_VERSION:
        raise ValueError(f"version {version} is not supported, only {SNAPSHOT_VERSION}")
    body = memoryview(content)[_PREFIX.size :]
    if crc32c(body) != crc:
        raise ValueError(f"the checksum is {crc32c(body):#010x}, but the file says {crc:#010x}")
    (count,) = _COUNT.unpack_from(body)
    entries = body[_COUNT.size :]
    if len(entries) != count * _ENTRY.size:
        raise ValueError(f"{len(entries)} bytes do not hold {count} entries of {_ENTRY.size}")
    return [ProducerEntry._make(fields) for fields in _ENTRY.iter_unpack(entries)]


def _find_duplicate(header: BatchHeader, batches: Iterable[_Batch]) -> Duplicate | None:
    first, last = header.base_sequence, header.last_sequence
    for batch in batches:
        if batch.first_sequence == first and batch.last_sequence == last:
            base_offset = Offset(batch.last_offset - batch.offset_delta)
            return Duplicate(base_offset, Offset(batch.last_offset), batch.timestamp_ms)
    return None


def _check_transaction(header: BatchHeader, known: _Producer) -> None:
    if known.transaction_first_offset != NO_OFFSET and not header.is_transactional:
        raise InvalidTransactionStateError(
            f"producer {header.producer_id} has had a transaction open since offset "
            f"{known.transaction_first_offset}, but this batch is not transactional; commit or "
            "abort first"
        )


def _check_publisher(header: BatchHeader, known: _Producer) -> Duplicate | None:
    """A duplicate is only a candidate: the caller compares it with the batch in the log."""
    if (last := known.last_batch) is None:
        return None
    number = number_of(header.producer_epoch, header.base_sequence)
    latest = number_of(known.epoch, last.first_sequence)
    if number > latest:
        return None
    for batch in reversed(known.batches):
        if batch.first_sequence == header.base_sequence:
            base_offset = Offset(batch.last_offset - batch.offset_delta)
            return Duplicate(base_offset, Offset(batch.last_offset), batch.timestamp_ms)
    raise OutOfOrderSequenceError(
        f"sequence {number} is too low: this publisher has reached {latest}, and only its last "
        f"{BATCHES_REMEMBERED_PER_PRODUCER} requests can be repeated; after a restart, use a new "
        "publisher name or higher numbers"
    )


def _check_epoch(producer_id: int, epoch: int, known: _Producer) -> None:
    if epoch < known.epoch:
        raise InvalidProducerEpochError(
            f"producer {producer_id} writes at epoch {epoch}, but this partition has seen epoch "
            f"{known.epoch}; a newer instance has taken over"
        )


def _check_epoch_and_sequence(header: BatchHeader, known: _Producer) -> None:
    producer_id, epoch = header.producer_id, header.producer_epoch
    _check_epoch(producer_id, epoch, known)
    if epoch > known.epoch:
        if header.base_sequence != 0:
            raise OutOfOrderSequenceError(
                f"producer {producer_id} begins epoch {epoch} with sequence "
                f"{header.base_sequence}; after epoch {known.epoch}, it must begin with 0"
            )
        return
    expected = 0 if known.last_sequence == SEQUENCE_MAX else known.last_sequence + 1
    if header.base_sequence != expected:
        raise OutOfOrderSequenceError(
            f"producer {producer_id} at epoch {epoch} sent sequences {header.base_sequence} to "
            f"{header.last_sequence}, but {expected} was expected; batches in between are missing, "
            f"or this is a retry older than the last {BATCHES_REMEMBERED_PER_PRODUCER} batches"
        )


def _after(known: _Producer | None, previous: BatchHeader) -> _Producer:
    """Return as much of the state after ``previous`` as is needed to check the next batch."""
    after = _Producer(ProducerEpoch(previous.producer_epoch), last_sequence=previous.last_sequence)
    if known is not None:
        after.transaction_first_offset = known.transaction_first_offset
    if previous.is_transactional and after.transaction_first_offset == NO_OFFSET:
        after.transaction_first_offset = Offset(previous.base_offset)
    return after


def _as_entry(producer_id: int, producer: _Producer) -> ProducerEntry:
    last = producer.last_batch
    return ProducerEntry(
        ProducerId(producer_id),
        producer.epoch,
        producer.last_sequence,
        Offset(last.last_offset) if last else NO_OFFSET,
        last.offset_delta if last else 0,
        producer.timestamp_ms,
        producer.coordinator_epoch,
        producer.transaction_first_offset,
    )
