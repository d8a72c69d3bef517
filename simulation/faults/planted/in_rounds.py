"""Planted bugs of followers that acknowledge rounds."""

from collections.abc import Sequence

from ottla.broker.wiring import BrokerParts
from ottla.cluster.replicas.replication.leader_link import FollowLink
from ottla.cluster.replicas.rounds.deferral import Deferral, FollowerRounds
from ottla.cluster.replicas.rounds.journal_checkpoints import JournalCheckpoints
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes
from ottla.common.record.batch import split_batches
from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.storage.journal.entries import Part
from ottla.storage.log_config import INT64_MAX
from simulation.machines.watched import WatchedFollowing

# ruff: noqa: SLF001 -- a mistake is made inside


class EndsWithoutBarrier(WatchedFollowing):
    """Takes its next role without appending the rounds that it has acknowledged."""

    def end(self) -> None:
        self.rounds.settle()
        self.rounds.take_journaled()
        super().end()


class _AcceptsAfterEnd(FollowerRounds):
    has_ended = False

    def accepts(self, part: Part, generation: int, high_watermark: Offset) -> bool:
        return self.has_ended or super().accepts(part, generation, high_watermark)


class AcknowledgesDeposedLeader(WatchedFollowing):
    """Still acknowledges its leader's rounds after it has learned of a later epoch."""

    rounds_type = _AcceptsAfterEnd

    def end(self) -> None:
        link = self.call
        super().end()
        assert isinstance(self.rounds, _AcceptsAfterEnd)
        self.rounds.has_ended = True
        if isinstance(link, FollowLink) and self.handle in link._ends:
            link._ends.remove(self.handle)
            link._followings[self.handle] = self

    def journaled(self, part: Part) -> None:
        if not self.has_ended:
            super().journaled(part)


class DropsWhatItCannotApply(WatchedFollowing):
    """Forgets acknowledged batches if the disk does not take them."""

    def _append_parts(self, parts: Sequence[memoryview]) -> StorageError | None:
        machine, batches = self.machine, split_batches(b"".join(parts))
        try:
            self._shared.directory.check_writable(sum(map(len, parts)))
            self._log.append_replicated(batches, now_ms=self._shared.clock.wall_ms())
            self._log.write_behind()
        except StorageError as error:
            self.rounds.settle()
            self._shared.rounds.incoming.withdraw(self)
            return error
        finally:
            end_offset = self._log.log_end_offset
            if kept := [each for each in batches if each.header.base_offset < end_offset]:
                machine.watcher.appended(machine.id, self.topic_partition, self.leader_epoch, kept)
        return None


class _DefersAfterUnsyncedBatches(FollowerRounds):
    def accepts(self, part: Part, generation: int, high_watermark: Offset) -> bool:
        if self._is_continued_by(part):
            self.state, self._deferrable_end = Deferral.DEFERRING, INT64_MAX
        return super().accepts(part, generation, high_watermark)


class OvertakesUnsyncedBatches(WatchedFollowing):
    """Acknowledges a round although earlier batches, which came outside rounds, are not durable."""

    rounds_type = _DefersAfterUnsyncedBatches


class _ReleasesWithoutApplying(JournalCheckpoints):
    def _sync_with_journaled(self, flushes: LogFlushes) -> Offset:
        flushes.sync()
        return flushes.log.log_end_offset


def release_without_applying(parts: BrokerParts) -> None:
    """Let checkpoints release rounds that the logs do not have yet."""
    parts.rounds.logs.checkpoints.__class__ = _ReleasesWithoutApplying
