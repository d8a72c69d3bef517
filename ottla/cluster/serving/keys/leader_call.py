"""One call at a partition's leader: its deadline, and the error that names what it waited for."""

import asyncio
from enum import Enum
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.services.produce import PendingAppend
from ottla.model.errors import (
    ConcurrentTransactionsError,
    OffsetNotAvailableError,
    OttlaError,
)
from ottla.replication.leader import ACKS_ALL

READING_SHARE: Final = 0.5
"""Of a call's remaining time, after which it responds with the records that it has."""


class Awaited(Enum):
    """What a call waits for, as the object of a sentence."""

    INDEX = "its key index to catch up with the log"
    LOG = "a read of its log"
    COMMIT = "its in-sync replicas to commit the key's last record"
    EXPIRY = "its in-sync replicas to delete expired records"
    CONFIRMATION = "its in-sync replicas to confirm the leader"


class LeaderCall:
    """The progress of one call. Its task runs inside :attr:`timeout`."""

    def __init__(self, timeout_ms: int) -> None:
        self._timeout_ms = timeout_ms
        self.timeout = asyncio.timeout(timeout_ms / 1000)
        self.awaited = Awaited.INDEX
        self.index_end_offset = 0
        """The offset that it last needed the index to reach."""
        self.is_in_log = False
        """Whether its batch has been appended, by this call or an earlier one."""
        self.pending: PendingAppend | None = None
        """The append that this call has begun."""
        self.interruption: OttlaError | None = None

    @property
    def committed_offset(self) -> int | None:
        """Where its own append begins, if that is committed. No later failure counts then."""
        results = None if self.pending is None else self.pending.results()
        if results is None or isinstance(results[0], OttlaError):
            return None
        return results[0].base_offset

    @property
    def reading_time_s(self) -> float:
        """How long it may go on reading records, and still respond in time."""
        if (end_s := self.timeout.when()) is None:
            return READING_SHARE * self._timeout_ms / 1000
        return READING_SHARE * (end_s - asyncio.get_running_loop().time())

    def interrupt(self, reason: OttlaError) -> None:
        """Make the call fail now."""
        self.interruption = reason
        if not self.timeout.expired():
            self.timeout.reschedule(0)

    def lift_deadline(self) -> None:
        """Let the call continue until it is interrupted."""
        if self.interruption is None and not self.timeout.expired():
            self.timeout.reschedule(None)

    def renew_deadline(self, timeout_ms: int) -> None:
        """Give the call another timeout, from now on."""
        self._timeout_ms = timeout_ms
        if self.interruption is None and not self.timeout.expired():
            self.timeout.reschedule(asyncio.get_running_loop().time() + timeout_ms / 1000)

    def failure(self, partition: Partition) -> OttlaError:
        """Return the retriable error for a call whose timeout has expired."""
        if self.interruption is not None:
            return self.interruption
        try:
            partition.leader.check_can_append(ACKS_ALL)
        except OttlaError as error:
            return error
        waited = f"{partition.topic_partition} has waited {self._timeout_ms} ms for"
        oldest = partition.log.producer_states.oldest_open_transaction()
        if self.awaited is Awaited.INDEX and oldest and oldest[0] < self.index_end_offset:
            return ConcurrentTransactionsError(
                f"{waited} the transaction of producer {oldest[1]}, which has been open since "
                f"offset {oldest[0]}; retry when it has been committed or aborted"
            )
        return OffsetNotAvailableError(f"{waited} {self.awaited.value}; retry")
