"""Hosted partitions, written to in transactions whose coordinator the test plays."""

import asyncio
from collections.abc import Collection

from ottla.cluster.api.services import PartitionAppended, PartitionToAppend, WritingTransaction
from ottla.cluster.api.transactions import Outcome, TransactionMarker
from ottla.cluster.coordination.transactions.transaction_markers import (
    BrokerTransactionMarkersService,
)
from ottla.cluster.coordination.transactions.transaction_verification import TransactionVerifier
from ottla.cluster.serving.services.produce import BrokerProduceService
from ottla.common.record.batch import split_batches
from ottla.model.errors import OttlaError, Result, TransactionAbortableError
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity
from tests.cluster.world import World
from tests.support.batches import batch

WEB_0 = TopicPartition("web", 0)
WEB_1 = TopicPartition("web", 1)


def producer(producer_id: int = 7, epoch: int = 0) -> ProducerIdentity:
    return ProducerIdentity(ProducerId(producer_id), ProducerEpoch(epoch))


class Coordinator:
    """Knows which partitions take part, and answers when the test lets it."""

    def __init__(self) -> None:
        self.taking_part: set[tuple[str, ProducerIdentity, TopicPartition]] = set()
        self.failures: list[OttlaError] = []
        """What the next questions are answered with instead."""
        self.requested = 0
        self.may_answer = asyncio.Event()
        self.may_answer.set()

    async def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Collection[TopicPartition],
        *,
        verify_only: bool = False,
    ) -> list[Outcome]:
        self.requested += 1
        if self.failures:
            return [self.failures.pop(0)] * len(partitions)
        found = [(transactional_id, producer, each) for each in partitions]
        if not verify_only:
            self.taking_part.update(found)
        answer: list[Outcome] = [
            None if each in self.taking_part else TransactionAbortableError(f"not in it: {each}")
            for each in found
        ]
        await self.may_answer.wait()
        return answer


class NoGroupTransactions:
    def end_transaction(self, partition: int, marker: TransactionMarker) -> None:
        raise AssertionError(f"no groups here: {partition}, {marker}")


class TransactionalWorld(World):
    """A broker whose partitions take part in transactions."""

    def _serve(self) -> None:
        super()._serve()
        self.coordinator = Coordinator()
        self.verifier = TransactionVerifier(self.coordinator)
        self.produce = BrokerProduceService(
            self.replicas, commits=self.waiters.commits, clock=self.clock, verifier=self.verifier
        )
        self.markers = BrokerTransactionMarkersService(
            self.replicas,
            image=lambda: self.metadata.image,
            groups=NoGroupTransactions(),
            verifier=self.verifier,
            commits=self.waiters.commits,
            clock=self.clock,
        )

    async def write(
        self,
        *values: bytes,
        by: ProducerIdentity | None = None,
        sequence: int = 0,
        number: int = 0,
        adds: bool = True,
    ) -> Result[PartitionAppended]:
        """Produce in a transaction, as the servers do it."""
        who = by or producer()
        sent = batch(
            *values,
            producer_id=who.producer_id,
            producer_epoch=who.epoch,
            sequence=sequence,
            transactional=True,
        )
        part = self.in_transaction(sent, TopicPartition("web", number), adds=adds)
        (result,) = await self.appended_together([part])
        return result

    def in_transaction(
        self, sent: bytes, where: TopicPartition = WEB_0, *, adds: bool = True
    ) -> PartitionToAppend:
        transaction = WritingTransaction("payments", adds_partitions=adds)
        return PartitionToAppend(where, split_batches(sent), transaction=transaction)

    async def appended_together(
        self, parts: list[PartitionToAppend]
    ) -> list[Result[PartitionAppended]]:
        pending = await self.produce.prepare_and_begin(parts, acks=-1, timeout_ms=30_000)
        return await pending.wait()

    async def written(self, *values: bytes, **how: object) -> PartitionAppended:
        result = await self.write(*values, **how)  # type: ignore[arg-type]
        assert not isinstance(result, OttlaError), result
        return result

    async def end(
        self,
        *,
        by: ProducerIdentity | None = None,
        commit: bool = True,
        numbers: Collection[int] = (0,),
        coordinator_epoch: int = 3,
        **fields: object,
    ) -> list[Outcome]:
        """Write the markers of one transaction."""
        marker = TransactionMarker(
            producer=by or producer(),
            coordinator_epoch=coordinator_epoch,
            commit=commit,
            partitions=[TopicPartition("web", number) for number in numbers],
            **fields,
        )
        (outcomes,) = await self.markers.write_markers([marker])
        return outcomes

    def stable_end(self, number: int = 0) -> int:
        """Return the last stable offset."""
        partition = self.partition("web", number)
        return partition.log.last_stable_offset(partition.high_watermark)
