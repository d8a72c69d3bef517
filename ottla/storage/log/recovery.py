"""Opens a log after a clean shutdown, or recovers it after a crash.

After a clean shutdown, everything is as it was left. The file names give the segments, the end of
the last one is read, and the producers come from the snapshot taken at shutdown. For closed
segments, only names, sizes, aborted transactions and a few leader epochs are examined, so opening
costs the same however large they are. Whether each reaches the next one is checked when it is read.

The log's end verifies that it *is* unchanged: the checkpoint of a clean shutdown records it. A log
that ends earlier has lost records, even if the rest is intact. One that ends later is not from that
shutdown, and is recovered.

After any other stop, the checkpoint names a *recovery point*, below which everything had been
synced. The segments that end there or later are scanned: every batch, with its checksum, from
the restart point on if there is one (:mod:`ottla.storage.log.restart_point`).

    recovery point              v
    [ segment 0 ][ segment 40 ......... ][ segment 80 ..... x??????? ]
      trusted      scanned                 scanned up to x

The scan rebuilds these segments' indexes, the leader epochs and the producers. Invalid bytes at
``x`` were torn by the crash if ``x`` is not below the recovery point: the log is truncated there,
and that is reported (:class:`TailTruncation`). The checkpoint may be a minute old, so the truncated
data may have been synced since. If intact batches followed, which suggests damage and not a torn
write, the log is marked as *suspect* (:mod:`ottla.storage.log.loss_mark`).

Then the journal's batches that continue the log are appended to it, and scanned likewise
(:mod:`ottla.storage.journal.replay`).

If ``x`` is below the recovery point, durable records were lost. Then nothing is changed, and
:exc:`~ottla.storage.segment.damage.DamagedLogError` says where. The same holds for a bad sector
anywhere in the scan: no crash causes one, so it is no reason to truncate.

After either kind of stop, an index is rebuilt if it is missing, has a partial entry, is out of
order or points past the log. So are leader epochs that begin after the log's start, or that do not
match the batches at its end or at its last four leader changes. Leader epochs and producer state
beyond the log's end are truncated. For a corrupt epoch in a batch, see
:mod:`ottla.storage.log.batch_epochs`.
"""

from bisect import bisect_left
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from itertools import pairwise
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.model.errors import InvalidRecordError, StorageError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.log_condition import LogCondition
from ottla.storage.format import LOG_SUFFIX, TIME_INDEX_SUFFIX, segment_file
from ottla.storage.io_errors import storage_error
from ottla.storage.journal.entries import NO_EPOCH, Part
from ottla.storage.journal.replay import continuation
from ottla.storage.log.batch_epochs import EpochScan, epoch_of_batch
from ottla.storage.log.durability import Durability
from ottla.storage.log.erasure_note import ErasureNote
from ottla.storage.log.leader_epochs import FILE_NAME as EPOCHS_FILE
from ottla.storage.log.leader_epochs import EpochStart, LeaderEpochs
from ottla.storage.log.listing import tidy_directory
from ottla.storage.log.loss_mark import (
    LossMark,
    read_loss_mark,
    remove_loss_mark,
    write_loss_mark,
)
from ottla.storage.log.producer_replay import rebuild_transaction_index, remember, replay
from ottla.storage.log.producer_snapshots import ProducerSnapshots
from ottla.storage.log.producer_state import ProducerStates
from ottla.storage.log.removal import unlink
from ottla.storage.log.restart_point import (
    VERIFIED_BY_HEADERS_BYTES,
    RestartPoint,
    cut_indexes,
    read_restart_point,
)
from ottla.storage.log.salvage import Loss
from ottla.storage.log.state import LogState
from ottla.storage.log.truncation_note import (
    TruncationMark,
    read_truncation_mark,
    remove_truncation_mark,
)
from ottla.storage.log_config import INT64_MAX, LogConfig
from ottla.storage.segment.batch_scan import BatchScan
from ottla.storage.segment.damage import Damage, DamagedLogError
from ottla.storage.segment.intact_batches import sound_end_beyond
from ottla.storage.segment.segment import Extent, Segment, Segments

_LEADER_CHANGES_COMPARED: Final = 4
"""Each costs a start two searches in an index, for every partition."""


class TailTruncation(Struct, frozen=True, kw_only=True):
    """What recovery took off the end of a log."""

    path: Path
    position: int
    """The position at which the file was cut."""
    offset: int
    """The end of the log since then."""
    removed_bytes: int
    """The number of bytes that were removed, including those of later segments."""
    reason: str
    sound_end: int | None
    """Where the last sound batch ended that was cut off with the rest; ``None`` if there was none.
    If there was, it may not have been a torn write."""

    def __str__(self) -> str:
        return (
            f"{self.path} was truncated at position {self.position} (offset {self.offset}), "
            f"removing {self.removed_bytes} bytes: {self.reason}"
            + (
                ""
                if self.sound_end is None
                else f"; intact records up to {self.sound_end} were removed, too"
            )
        )


class RecoveryReport(Struct, frozen=True, kw_only=True):
    """What opening a log took."""

    clean: bool
    """Whether the log was found as a clean stop leaves it, so that nothing was scanned."""
    condition: LogCondition
    """Whether it may lack what it once had."""
    segments_scanned: int = 0
    bytes_scanned: int = 0
    replayed_bytes: int = 0
    """What the journal had and the segments lacked."""
    cut: TailTruncation | None = None
    removed: tuple[str, ...] = ()
    """Leftovers in the directory that were removed."""
    deleted: tuple[Path, ...] = ()
    """Files of deleted segments, which may go when it is written down where the log starts."""
    lost: tuple[Loss, ...] = ()
    """Records that are gone, as an operator decided to accept."""


class Opening(Struct, frozen=True, kw_only=True):
    """What the broker knows of a log when it opens it."""

    directory: Path
    file_system: FileSystem
    config: LogConfig
    topic_partition: TopicPartition
    recovery_point: Offset
    log_start_offset: Offset
    clean: bool
    checkpointed: bool
    start_is_durable: bool
    journaled: Sequence[Part] = ()
    now_ms: int


def open_log(opening: Opening) -> tuple[LogState, RecoveryReport]:
    """Open a log and put right what a crash has left.

    Raises:
        DamagedLogError: records are lost that were durable.
        StorageError: the disk failed, or is full.
    """
    with ExitStack() as stack:
        recovery = _Recovery(opening, stack)
        try:
            state = recovery.run()
            state.erasure_note.read()
            state.erasure_note.lower_to(state.log_end_offset)
        except OSError as error:
            raise storage_error(
                f"opening {opening.topic_partition} in {opening.directory}",
                opening.directory,
                error,
            ) from error
        stack.pop_all()
    return state, recovery.report()


class _Recovery:
    """One opening of one log; see the module."""

    def __init__(self, opening: Opening, stack: ExitStack) -> None:
        """Args: ``stack`` closes the segments if it comes to nothing."""
        self._opening = opening
        self._stack = stack
        self._directory = opening.directory
        self._file_system = opening.file_system
        self._recovery_point: int = opening.recovery_point
        self._log_start_offset: int = opening.log_start_offset
        self._clean = opening.clean
        self._mark: TruncationMark | None = None
        self._loss: LossMark | None = None
        self._segments: list[Segment] = []
        self._is_new = False
        self._epochs = LeaderEpochs()
        self._epochs_written: Sequence[EpochStart] = ()
        self._epoch_scan = EpochScan(self._epochs)
        self._producers = ProducerStates(expiration_ms=opening.config.producer_id_expiration_ms)
        self._snapshots = ProducerSnapshots(self._directory, (), file_system=self._file_system)
        self._snapshots_written: list[Path] = []
        self._scans: list[BatchScan] = []
        self._replayed_bytes = 0
        self._restart_point: RestartPoint | None = None
        self._cut: TailTruncation | None = None
        self._removed: tuple[str, ...] = ()
        self._deleted: tuple[Path, ...] = ()

    def run(self) -> LogState:
        """Open everything, scan what must be, and put it together."""
        self._loss = read_loss_mark(self._directory, file_system=self._file_system)
        self._heed_truncation_mark()
        self._open_segments()
        if self._clean:
            self._clean = self._is_as_it_was_left()
        if self._clean:
            self._take_as_it_is()
        else:
            self._recover()
            self._epoch_scan.finish()
            self._replay()
            self._note_journaled_loss()
        self._settle_loss()
        return self._state()

    def report(self) -> RecoveryReport:
        """Say what it took."""
        skipped_bytes = 0 if self._restart_point is None else self._restart_point.position
        return RecoveryReport(
            clean=self._clean,
            condition=self._condition(),
            segments_scanned=len(self._scans),
            bytes_scanned=sum(scan.position for scan in self._scans) - skipped_bytes,
            replayed_bytes=self._replayed_bytes,
            cut=self._cut,
            removed=self._removed,
            deleted=self._deleted,
        )

    def _condition(self) -> LogCondition:
        if self._loss is not None or not self._opening.checkpointed:
            return LogCondition.SUSPECT
        return LogCondition.COMPLETE if self._clean else LogCondition.RECOVERED

    # --- What is there ------------------------------------------------------------------

    def _heed_truncation_mark(self) -> None:
        try:
            mark = read_truncation_mark(self._directory, file_system=self._file_system)
        except ValueError:
            # Whatever it had: no checkpoint may be trusted, until the next clean stop.
            mark = TruncationMark(0, INT64_MAX, 0, INT64_MAX)
        if mark is None:
            return
        if self._opening.clean:
            # The checkpoints were written after every cut.
            remove_truncation_mark(self._directory, file_system=self._file_system)
            return
        self._mark = mark
        self._recovery_point = mark.recovery_point(self._recovery_point)
        self._log_start_offset = mark.log_start_offset(self._log_start_offset)

    def _open_segments(self) -> None:
        listing = tidy_directory(self._directory, file_system=self._file_system)
        self._removed = listing.removed
        self._deleted = tuple(self._directory / name for name in listing.deleted)
        self._snapshots = ProducerSnapshots(
            self._directory, listing.snapshot_offsets, file_system=self._file_system
        )
        for base_offset in listing.base_offsets:
            has_transactions = base_offset in listing.transaction_index_offsets
            self._open_segment(base_offset, has_transactions=has_transactions)
        if not self._segments:
            self._refuse_if_durable(
                self._directory, 0, self._log_start_offset, "there is no segment"
            )
            self._create_first_segment(self._log_start_offset)
            self._is_new = True
        for segment, successor in pairwise(self._segments):
            segment.adopt(successor.base_offset)

    def _open_segment(self, base_offset: int, *, has_transactions: bool = False) -> Segment:
        segment = Segment(
            self._directory,
            base_offset,
            file_system=self._file_system,
            index_interval_bytes=self._opening.config.index_interval_bytes,
            created_ms=self._opening.now_ms,
            has_transactions=has_transactions,
        )
        self._stack.callback(segment.close)
        self._segments.append(segment)
        return segment

    def _create_first_segment(self, base_offset: int) -> None:
        """Synced, because nothing would show that it is missing if only its successor survived."""
        self._open_segment(base_offset).begin()
        self._file_system.sync_directory(self._directory)

    def _is_as_it_was_left(self) -> bool:
        """Compare the log's end with what was written down at the clean stop.

        Raises:
            DamagedLogError: it ends before.
        """
        active = self._segments[-1]
        active.adopt_tail(active.log.size)
        end_offset, size = active.extent.next_offset, active.extent.size_bytes
        self._refuse_if_durable(active.log.path, size, end_offset, "the log ends there")
        return end_offset == max(self._recovery_point, self._segments[0].base_offset)

    def _take_as_it_is(self) -> None:
        self._recovery_point = self._segments[-1].extent.next_offset
        for segment in self._segments[:-1]:
            segment.synced = True
        self._refuse_if_emptied(self._segments[:-1])
        self._derive(self._segments, end_offset=self._recovery_point)
        self._epoch_scan.finish()
        self._refuse_if_beheaded()
        self._verify_time_index(self._segments[-1])

    def _verify_time_index(self, active: Segment) -> None:
        """If that would read much, the clean stop has left a restart point with its checksum."""
        if len(active.indexes.unverified) > VERIFIED_BY_HEADERS_BYTES:
            point = read_restart_point(
                self._directory, file_system=self._file_system, only=(LOG_SUFFIX, TIME_INDEX_SUFFIX)
            )
            end = active.base_offset, active.extent.size_bytes
            if point is not None and (point.base_offset, point.position) == end:
                active.indexes.unverified = range(0)
        active.verified_indexes()

    # --- After a crash --------------------------------------------------------------------

    def _recover(self) -> None:
        ends = [segment.extent.next_offset for segment in self._segments[:-1]]
        # A segment that ends at the recovery point may have been closed after the last sync.
        first = bisect_left(ends, self._recovery_point)
        trusted = self._segments[:first]
        for segment in trusted:
            segment.synced = True
        self._refuse_if_emptied(trusted)
        start = Extent(self._segments[first].base_offset, 0)
        # After a clean stop, which has proved to be none, the indexes are open already.
        if not self._opening.clean and self._restart_in(first):
            start = self._segments[first].extent
            trusted = self._segments[: first + 1]
        self._derive(trusted, end_offset=start.next_offset)
        if self._opening.start_is_durable and self._mark is None and not self._deleted:
            self._refuse_if_beheaded()
        # Later ones may be of records that were cut off since.
        self._snapshots.remove_above(start.next_offset)
        for index in range(first, len(self._segments)):
            scan = scan_segment(
                self._segments[index], start, epochs=self._epoch_scan, producers=self._producers
            )
            self._scans.append(scan)
            if not self._accept(index, scan):
                return
            start = Extent(self._segments[index].extent.next_offset, 0)

    def _replay(self) -> None:
        active, latest = self._segments[-1], self._epochs.latest
        batches = continuation(
            self._opening.journaled,
            end_offset=active.extent.next_offset,
            last_epoch=NO_EPOCH if latest is None else latest.epoch,
        )
        if not batches:
            return
        start = active.extent
        active.log.append([batches])
        scan = scan_segment(active, start, epochs=self._epoch_scan, producers=self._producers)
        self._epoch_scan.finish()
        self._replayed_bytes = scan.position - start.size_bytes
        if scan.unsound is not None:  # held parts are not covered by an entry's checksum
            self._cut_tail(active, (), scan, scan.unsound)

    def _note_journaled_loss(self) -> None:
        """What the journal has was durable, and so was all before it."""
        end_offset = self._segments[-1].extent.next_offset
        durable_end = max((part.end_offset for part in self._opening.journaled), default=0)
        if durable_end > end_offset:
            self._note_loss(LossMark(end_offset, durable_end))

    def _restart_in(self, index: int) -> bool:
        """Take a segment as it is up to the restart point; return whether it has one."""
        segment = self._segments[index]
        point = read_restart_point(self._directory, file_system=self._file_system)
        if (
            point is None
            or point.base_offset != segment.base_offset
            or point.offset > self._recovery_point
        ):
            return False
        cut_indexes(self._directory, point, file_system=self._file_system)
        with suppress(DamagedLogError):  # the scan says where
            segment.adopt_tail(point.position)
            if segment.extent.next_offset == point.offset:
                self._restart_point = point
                segment.indexes.unverified = range(0)  # the point has their checksums
        return self._restart_point is not None

    def _derive(self, trusted: Sequence[Segment], *, end_offset: int) -> None:
        """Find leader epochs and producers as of ``end_offset``, which ends ``trusted``."""
        if self._is_new:
            return
        if not self._load_epochs(trusted):
            for segment in trusted:
                for _, header in segment.headers():
                    self._epoch_scan.enter(header)
        self._epochs.truncate_to_end(Offset(end_offset))
        for segment in trusted:
            if segment.transactions.unsound() is not None:
                self._find_producers(trusted, end_offset=segment.base_offset)
                rebuild_transaction_index(self._producers, segment)
        self._find_producers(trusted, end_offset=end_offset)

    def _find_producers(self, trusted: Sequence[Segment], *, end_offset: int) -> None:
        first = self._segments[0].base_offset
        known = self._snapshots.load(self._producers, offset_min=first, offset_max=end_offset)
        replay(self._producers, trusted, start_offset=known or 0, end_offset=end_offset)

    def _load_epochs(self, trusted: Sequence[Segment]) -> bool:
        """Return whether there was a sound file of them that lists any."""
        path = self._directory / EPOCHS_FILE
        if not self._file_system.exists(path):
            return False
        try:
            self._epochs = LeaderEpochs.decode(read_whole_file(self._file_system, path))
        except ValueError:
            return False
        stored = self._epochs.entries
        self._epoch_scan = EpochScan(self._epochs, stored=stored, stored_end=self._recovery_point)
        if not self._epochs_agree(trusted):
            self._epochs.clear()
            return False
        self._epochs_written = stored
        return bool(self._epochs_written)

    def _epochs_agree(self, trusted: Sequence[Segment]) -> bool:
        """Whether the epochs begin as the log does, and are those of the ``trusted`` segments.

        Their file has no checksum, and one digit more or less would hide records.
        """
        entries = self._epochs.entries
        if not entries:
            return True
        start_offset = max(self._opening.log_start_offset, self._segments[0].base_offset)
        start_is_known = self._clean or self._opening.start_is_durable
        if start_is_known and entries[0].start_offset > start_offset:
            return False
        return not trusted or epochs_match(self._epochs, Segments(trusted))

    def _accept(self, index: int, scan: BatchScan) -> bool:
        """Decide what the end of a scan means; return whether the next segment follows on."""
        segment, later = self._segments[index], self._segments[index + 1 :]
        end_offset = segment.extent.next_offset
        reason = scan.unsound
        if reason is None and later and later[0].base_offset != end_offset:
            reason = f"the next segment begins at offset {later[0].base_offset}, not {end_offset}"
        if reason is not None or not later:
            self._refuse_if_durable(
                segment.log.path, scan.position, end_offset, reason or "the log ends there"
            )
        if reason is not None:
            self._cut_tail(segment, later, scan, reason)
            return False
        if later:
            segment.finish()
            self._snapshots_written += self._snapshots.write(end_offset, self._producers)
        return True

    def _refuse_if_durable(self, path: Path, position: int, offset: int, reason: str) -> None:
        if offset < self._recovery_point:
            raise DamagedLogError(
                Damage(
                    path=path,
                    position=position,
                    offset=offset,
                    reason=f"{reason}, but everything below {self._recovery_point} was synced",
                )
            )

    def _refuse_if_emptied(self, closed: Sequence[Segment]) -> None:
        for segment in closed:
            if segment.extent.size_bytes == 0:
                base_offset = segment.base_offset
                reason = f"it is empty, but the next segment begins at {segment.extent.next_offset}"
                raise DamagedLogError(
                    Damage(path=segment.log.path, position=0, offset=base_offset, reason=reason)
                )

    def _refuse_if_beheaded(self) -> None:
        """The first segment must not begin after the log does, if it is known where that is.

        The leader epochs begin where the log does, too; without them there is nothing to hold
        against a checkpoint that may have been damaged.
        """
        if not self._epochs_written:
            return
        start_offset = max(self._log_start_offset, self._epochs_written[0].start_offset)
        first = self._segments[0].base_offset
        if first > start_offset:
            path = segment_file(self._directory, start_offset, LOG_SUFFIX)
            reason = (
                f"the segment that holds offset {start_offset}, where the log starts, is missing; "
                f"the first one begins at {first}"
            )
            raise DamagedLogError(Damage(path=path, position=0, offset=start_offset, reason=reason))

    def _cut_tail(
        self, segment: Segment, later: Sequence[Segment], scan: BatchScan, reason: str
    ) -> None:
        end_offset = segment.extent.next_offset
        sound_end = sound_end_after(scan, segment, later)
        if sound_end is not None:
            self._note_loss(LossMark(end_offset, sound_end))
        self._cut = TailTruncation(
            path=segment.log.path,
            position=scan.position,
            offset=end_offset,
            removed_bytes=scan.end - scan.position + sum(other.log.size for other in later),
            reason=reason,
            sound_end=sound_end,
        )
        unlink(self._directory, later, file_system=self._file_system).remove()
        segment.log.truncate(scan.position)
        # What comes back after the next crash could be taken for part of what is written now.
        segment.log.sync()
        del self._segments[self._segments.index(segment) + 1 :]

    def _note_loss(self, mark: LossMark) -> None:
        self._loss = mark.together_with(self._loss)
        write_loss_mark(self._directory, self._loss, file_system=self._file_system)

    def _settle_loss(self) -> None:
        """Forget what may have been lost if the log has been filled up again since."""
        end_offset = self._segments[-1].extent.next_offset
        if self._loss is not None and self._loss.end_offset <= end_offset:
            remove_loss_mark(self._directory, file_system=self._file_system)
            self._loss = None
        if not self._opening.checkpointed:
            # How far it went is not known. The checkpoint will be there at the next start.
            self._note_loss(LossMark(end_offset, end_offset + 1))

    # --- Putting it together ------------------------------------------------------------------

    def _state(self) -> LogState:
        end_offset = self._segments[-1].extent.next_offset
        start_offset = max(self._log_start_offset, self._segments[0].base_offset)
        if self._epochs_written and self._epochs.entries:
            # Epochs begin where the log does, which counts where no checkpoint says that. Never
            # later than in their file: a wrong epoch in a batch displaces all entries before it.
            first = min(self._epochs_written[0].start_offset, self._epochs.entries[0].start_offset)
            start_offset = max(start_offset, first)
        if start_offset > end_offset:
            # What was left of the log had been deleted by request.
            self._begin_anew(start_offset)
            end_offset = start_offset
        if self._recovery_point < end_offset and not any(each.log.size for each in self._segments):
            # Their file may be older than the last record, and no batch is left to correct it.
            self._epochs.clear()
        self._epochs.truncate_to_start(Offset(start_offset))
        self._producers.delete_before(Offset(start_offset))
        self._snapshots.remove_above(end_offset)
        self._snapshots.remove_all_but({segment.base_offset for segment in self._segments})
        durability = Durability(
            self._directory,
            file_system=self._file_system,
            leader_epochs=self._epochs,
            epochs_written=self._epochs_written,
            durable_end=min(self._recovery_point, end_offset),
            truncation_mark=self._mark,
        )
        for segment in self._segments:
            segment.name_synced = self._clean or segment.base_offset < self._recovery_point
        if self._segments[-1].name_synced and self._cut is None and self._mark is None:
            durability.trust_names()  # no removed segment can come back, either
        for path in self._snapshots_written:
            durability.file_made(unsynced=path)
        return LogState(
            topic_partition=self._opening.topic_partition,
            directory=self._directory,
            file_system=self._file_system,
            config=self._opening.config,
            segments=Segments(self._segments),
            leader_epochs=self._epochs,
            producer_states=self._producers,
            snapshots=self._snapshots,
            durability=durability,
            erasure_note=ErasureNote(
                self._directory, self._opening.topic_partition, self._file_system
            ),
            log_start_offset=Offset(start_offset),
            log_end_offset=Offset(end_offset),
            restart_point=self._restart_point,
        )

    def _begin_anew(self, offset: int) -> None:
        unlink(self._directory, self._segments, file_system=self._file_system).remove()
        self._segments.clear()
        self._create_first_segment(offset)
        self._epochs.clear()
        self._producers.clear()
        self._snapshots.remove_above(-1)


def scan_segment(
    segment: Segment, start: Extent, *, epochs: EpochScan, producers: ProducerStates
) -> BatchScan:
    """Read every batch up to the first that is not sound, and derive everything from them.

    Everything is known of what lies before ``start``. The segment goes as far as the sound batches
    do. Returns the scan, which has the reason of its end.

    Raises:
        StorageError: a control batch with the right checksum holds no transaction marker.
    """
    if not start.size_bytes:
        segment.begin()
    scan = BatchScan(segment.log, next_offset=start.next_offset, position=start.size_bytes)
    for position, batch in scan:
        header = batch.header
        segment.indexes.note(
            header.last_offset, header.size_bytes, header.newest_record_ms, position
        )
        segment.indexes.spill_if_due()
        epochs.enter(header)
        try:
            aborted = remember(producers, batch)
        except InvalidRecordError as error:
            raise StorageError(f"{segment.log.path} at position {position}: {error}") from None
        if aborted is not None:
            segment.transactions.append(aborted)
    assert scan.next_offset is not None
    segment.extent = Extent(scan.next_offset, scan.position)
    return scan


def epochs_match(leader_epochs: LeaderEpochs, segments: Segments) -> bool:
    """Whether the last batch, and those around the newest changes of leader, have their epochs.

    Followers are compared by these. Reads a few headers; where they are damaged, readers find out.
    """
    entries = leader_epochs.entries
    first_offset = max(entries[0].start_offset, segments.all[0].base_offset)
    end_offset = segments.active.extent.next_offset
    changes = [entry.start_offset for entry in entries[1:][-_LEADER_CHANGES_COMPARED:]]
    for offset in (*changes, *(offset - 1 for offset in changes), end_offset - 1):
        if first_offset <= offset < end_offset:
            epoch = epoch_of_batch(segments, offset)
            if epoch not in {leader_epochs.epoch_at(Offset(offset)), NO_EPOCH}:
                return False
    return True


def sound_end_after(scan: BatchScan, segment: Segment, later: Sequence[Segment]) -> int | None:
    """Return where the last sound batch ends beyond the one at which ``scan`` stopped.

    ``None`` if none is found. Of later segments the first batch of each is looked at.
    """
    next_offset = segment.extent.next_offset
    found = sound_end_beyond(segment.log, scan.position + 1, offset_min=next_offset + 1)
    ends = [] if found is None else [found]
    for other in later:
        first = next(iter(BatchScan(other.log, next_offset=other.base_offset)), None)
        if first is not None:
            ends.append(first[1].header.next_offset)
    return max(ends, default=None)
