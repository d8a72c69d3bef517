"""The leader's side of forwarding: appends a *run*, the batches sent together for one partition.

Each batch is validated like a client's, and has its own result. A rejected batch does not affect
the next one, but a transient failure ends the run, so that a retry cannot change the order.
"""

from collections.abc import Awaitable, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final, Protocol

from msgspec import Struct

from ottla.cluster.api.services import (
    PartitionAppended,
    PartitionToAppend,
    PendingProduce,
    ProduceService,
)
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.serving.forwarding.copy_gate import CopyGate
from ottla.cluster.serving.forwarding.repeats import confirm_repeat, find_first_attempt
from ottla.common.record.batch import RecordBatch
from ottla.model.errors import CorruptMessageError, OttlaError, Result, UnknownTopicIdError
from ottla.model.ids import LeaderEpoch, TopicId, TopicPartition
from ottla.replication.leader import ACKS_ALL

RUN_COMMIT_TIMEOUT_MS: Final = 10_000
"""How long a leader waits for the commit of a run. A failed follower has left the in-sync replicas
by then, and a retry before that would only append duplicates.
"""


class Run(Struct, frozen=True):
    """Batches for one partition, addressed to one leadership."""

    topic_partition: TopicPartition
    topic_id: TopicId
    leader_epoch: LeaderEpoch
    batches: Sequence[bytes]
    uses_reserve: bool = False
    """See :attr:`PartitionToAppend.uses_reserve`."""
    erasure_count: int = 0
    """With ``uses_reserve``, how many erasures the sender knew when it built the oldest batch."""
    is_probe: bool = False
    """Nothing is appended. The results are those of :func:`find_first_attempt`."""


type RunResults = Result[Sequence[Result[PartitionAppended]]]
"""The result of each batch of a run, or one error for all of them."""


class Leader(Protocol):
    """A broker that leads partitions: this one, or another."""

    def append(self, run: Run) -> Awaitable[RunResults]:
        """Return the results within a bounded time; never raises :exc:`OttlaError`."""


def is_transient(error: OttlaError) -> bool:
    """Whether the same bytes may be accepted later."""
    return error.retriable and not isinstance(error, CorruptMessageError)


def addressed_partition(
    partitions: ReplicaManager, name: TopicPartition, topic_id: TopicId, leader_epoch: LeaderEpoch
) -> Partition:
    """Return a partition; raise a retriable error unless this broker has that leadership."""
    partition = partitions.led(name)
    if partition.topic_id != topic_id:
        raise UnknownTopicIdError(
            f"topic {name.topic!r} was deleted and created again; refresh the metadata"
        )
    partition.check_leader_epoch(leader_epoch)
    return partition


class LocalLeader:
    """The :class:`Leader` of the partitions that this broker leads."""

    def __init__(
        self, partitions: ReplicaManager, produce: ProduceService, readers: Executor, gate: CopyGate
    ) -> None:
        self._gate = gate
        self._readers = readers
        self._partitions = partitions
        self._produce = produce

    async def append(self, run: Run) -> Sequence[Result[PartitionAppended]]:
        if run.is_probe:
            return [await self._probe(run, batch) for batch in run.batches]
        if run.uses_reserve:
            await self._gate.expire()
        begun: list[Result[PendingProduce]] = []
        for batch in run.batches:
            try:
                begun.append(await self._begin(run, batch))
            except OttlaError as error:
                is_last = is_transient(error)
                count = len(run.batches) - len(begun) if is_last else 1
                begun += [error.with_traceback(None)] * count
                if is_last:
                    break
        return [
            each if isinstance(each, OttlaError) else await self._result(run, batch, each)
            for batch, each in zip(run.batches, begun, strict=True)
        ]

    async def _probe(self, run: Run, batch: bytes) -> Result[PartitionAppended]:
        try:
            partition = addressed_partition(
                self._partitions, run.topic_partition, run.topic_id, run.leader_epoch
            )
            return await find_first_attempt(partition, RecordBatch.at(batch), self._readers)
        except OttlaError as error:
            return error.with_traceback(None)

    async def _result(
        self, run: Run, batch: bytes, pending: PendingProduce
    ) -> Result[PartitionAppended]:
        (result,) = pending.results() or await pending.wait()
        if isinstance(result, PartitionAppended) and result.is_repeat:
            try:
                partition = self._partitions.led(run.topic_partition)
                first = range(result.base_offset, result.end_offset)
                await confirm_repeat(partition, RecordBatch.at(batch), first, self._readers)
            except OttlaError as error:
                return error.with_traceback(None)
        return result

    async def _begin(self, run: Run, batch: bytes) -> PendingProduce:
        addressed_partition(self._partitions, run.topic_partition, run.topic_id, run.leader_epoch)
        part = PartitionToAppend(
            run.topic_partition,
            (RecordBatch.at(batch),),
            uses_reserve=run.uses_reserve,
            last_check=partial(self._check_copy, run) if run.uses_reserve else None,
        )
        pending = await self._produce.prepare_and_begin(
            [part], acks=ACKS_ALL, timeout_ms=RUN_COMMIT_TIMEOUT_MS
        )
        results = pending.results()
        if results is not None and isinstance(results[0], OttlaError):
            raise results[0]
        return pending

    def _check_copy(self, run: Run) -> None:
        addressed_partition(self._partitions, run.topic_partition, run.topic_id, run.leader_epoch)
        self._gate.check(run.topic_partition, run.topic_id, run.leader_epoch, run.erasure_count)
