"""Writes a coordinator's transaction markers to the partitions that this broker leads.

A marker is a control batch after the transaction's records. It is appended like a producer's batch,
and committed when all in-sync replicas have it. Its effect is derived from the log
(:mod:`ottla.storage.log.producer_state`), so it survives restarts and leader changes.

With transaction protocol version 1 a producer keeps its epoch, so a late duplicate of a marker
would end its *next* transaction. Each kind of late duplicate has a fence:

=================================  ===============================================================
the duplicate                      is rejected because of
=================================  ===============================================================
comes from a deposed coordinator   the coordinator epoch of the producer's last marker; or the
                                   metadata, if expiry or retention has removed that epoch
was sent to an earlier leadership  the leadership that it names: the retry went to another broker,
                                   and this one leads again
was sent to this leadership,       its request number, which is lower than that of the retry
and then abandoned
=================================  ===============================================================

Only the group coordinator writes to a partition of ``__consumer_offsets``, and it must learn the
outcome of transactional offset commits. So it is handed those markers.
"""

import asyncio
from collections.abc import Callable, Sequence
from itertools import zip_longest
from typing import Protocol

from ottla.cluster.api.transactions import Leadership, Outcome, TransactionMarker
from ottla.cluster.coordination.transactions.transaction_verification import TransactionVerifier
from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.common.runtime import purgatory
from ottla.common.runtime.clock import Clock
from ottla.model.errors import (
    NotLeaderOrFollowerError,
    OttlaError,
    RequestTimedOutError,
    TransactionCoordinatorFencedError,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import MARKER_COMMIT_TIMEOUT_MS
from ottla.model.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from ottla.replication.leader import ACKS_ALL

type _Commit = "asyncio.Future[purgatory.Outcome | OttlaError]"


class GroupTransactions(Protocol):
    """The coordinator of consumer groups, as far as transactions commit offsets."""

    def end_transaction(self, partition: int, marker: TransactionMarker) -> None:
        """Append the marker to a partition of ``__consumer_offsets``, and end the transaction.

        Raises:
            NotCoordinatorError, CoordinatorLoadInProgressError, CoordinatorNotAvailableError: not
                here, or not yet.
        """


class BrokerTransactionMarkersService:
    """Ends transactions in the partitions that this broker leads."""

    def __init__(
        self,
        partitions: ReplicaManager,
        *,
        image: Callable[[], ClusterImage],
        groups: GroupTransactions,
        verifier: TransactionVerifier,
        commits: CommitWaiters,
        clock: Clock,
    ) -> None:
        self._partitions = partitions
        self._image = image
        self._groups = groups
        self._verifier = verifier
        self._commits = commits
        self._clock = clock

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        """Append all, then wait for all: one sync covers them."""
        deadline_ms = self._clock.now_ms() + MARKER_COMMIT_TIMEOUT_MS
        pending = [
            [
                (name, self._begin(marker, name, leadership, deadline_ms))
                for name, leadership in zip_longest(marker.partitions, marker.leaderships)
            ]
            for marker in markers
        ]
        return [[await _committed(*one) for one in of_marker] for of_marker in pending]

    def _begin(
        self,
        marker: TransactionMarker,
        topic_partition: TopicPartition,
        leadership: Leadership | None,
        deadline_ms: int,
    ) -> _Commit | Outcome:
        """Append a marker unless it is there; return its outcome, or the commit to wait for."""
        try:
            partition = self._partitions.led(topic_partition)
            self._check_sender(marker, partition, leadership)
            is_new = changes_state(partition, marker)
            if not marker.epoch_is_raised:
                self._verifier.marker_comes(topic_partition, marker.producer)
            if is_new:
                if topic_partition.topic == CONSUMER_OFFSETS:
                    self._groups.end_transaction(topic_partition.partition, marker)
                else:
                    append_marker(partition, marker, now_ms=self._clock.wall_ms())
            end_offset = partition.log.log_end_offset
            if partition.high_watermark >= end_offset:
                return None
            return self._commits.outcome(topic_partition, end_offset, deadline_ms)
        except OttlaError as error:
            return error

    def _check_sender(
        self, marker: TransactionMarker, partition: Partition, leadership: Leadership | None
    ) -> None:
        """Raise if the marker was sent to another leadership, or by a deposed coordinator."""
        current = Leadership(partition.topic_id, partition.leader.leader_epoch)
        if leadership is not None and leadership != current:
            raise NotLeaderOrFollowerError(
                f"a marker for {partition.topic_partition} was sent to leader epoch "
                f"{leadership.leader_epoch} of topic {leadership.topic_id}, but this is epoch "
                f"{current.leader_epoch} of {current.topic_id}; refresh the metadata and retry"
            )
        if marker.coordinator_partition is None:
            return
        name = TopicPartition(TRANSACTION_STATE, marker.coordinator_partition)
        state = self._image().partition(name)
        if state is not None and state.leader_epoch > marker.coordinator_epoch:
            raise TransactionCoordinatorFencedError(
                f"a marker has coordinator epoch {marker.coordinator_epoch}, but {name} is at "
                f"leader epoch {state.leader_epoch}; only its current leader may write the marker"
            )


async def _committed(topic_partition: TopicPartition, commit: _Commit | Outcome) -> Outcome:
    outcome = await commit if isinstance(commit, asyncio.Future) else commit
    if not isinstance(outcome, purgatory.Outcome):
        return outcome
    if outcome is purgatory.Outcome.REACHED:
        return None
    return RequestTimedOutError(
        f"a marker was appended to {topic_partition} but not committed within "
        f"{MARKER_COMMIT_TIMEOUT_MS} ms; write it again"
    )


def changes_state(partition: Partition, marker: TransactionMarker) -> bool:
    """Whether a marker is to be appended; raises why it must not be."""
    settings, producers = partition.settings, partition.log.producer_states
    is_copied = settings.mirror_source or settings.is_being_restored
    if is_copied and producers.oldest_open_transaction() is None:
        return False  # Its records were rejected, and the next offset belongs to the source.
    return producers.check_marker(
        marker.producer.producer_id,
        marker.producer.epoch,
        coordinator_epoch=marker.coordinator_epoch,
        epoch_is_raised=marker.epoch_is_raised,
    )


def append_marker(partition: Partition, marker: TransactionMarker, *, now_ms: int) -> None:
    """Append a marker; raises what :meth:`Partition.append` raises."""
    batch = marker_batch(
        MarkerRecord(aborted=not marker.commit, coordinator_epoch=marker.coordinator_epoch),
        producer_id=marker.producer.producer_id,
        producer_epoch=marker.producer.epoch,
        timestamp_ms=now_ms if marker.decided_at_ms is None else marker.decided_at_ms,
    )
    partition.append([batch], acks=ACKS_ALL, use=Use.COORDINATION)
