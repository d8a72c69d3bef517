"""A shard of the transaction coordinator: its requests and its markers.

While the state machine leads, each prepared transaction has its markers written and is then
completed. That work ends with the state machine, and its successor starts it again.
"""

import asyncio
from collections.abc import Collection, Iterator
from functools import partial
from typing import Final, cast

from ottla.cluster.api.transactions import TransactionMarker
from ottla.cluster.coordination.coordinator.log import GroupLog
from ottla.cluster.coordination.coordinator.shard import HostedShard, ShardContext
from ottla.cluster.coordination.transactions.markers import MarkerWriter
from ottla.coordinator.effects import Effects, Token
from ottla.coordinator.transactions.metadata import TransactionMetadata
from ottla.coordinator.transactions.requests import (
    CompleteTransaction,
    DescribeTransaction,
    PreparedTransaction,
    PreparedTransactions,
    TransactionRequest,
    VerifyPartitions,
)
from ottla.coordinator.transactions.shard import TransactionShard
from ottla.model.errors import NotCoordinatorError, OttlaError
from ottla.model.limits import GROUP_LOG_WRITABLE_INTERVAL_MS
from ottla.model.transactions import TransactionState

_NEEDS_NO_RECORDS: Final = (VerifyPartitions, DescribeTransaction)
_NOT_HELD: Final = (*_NEEDS_NO_RECORDS, CompleteTransaction)


class HostedTransactions(HostedShard[TransactionShard]):
    """The transactional ids of one partition, while this broker leads it."""

    def __init__(
        self, log: GroupLog, context: ShardContext[TransactionShard], markers: MarkerWriter
    ) -> None:
        """Be ready for :meth:`run`."""
        super().__init__(log, context)
        self._markers = markers
        self._is_open = asyncio.Event()
        """Cleared while a backup holds the requests."""
        self._is_open.set()
        self._release: asyncio.TimerHandle | None = None

    async def submit[T](self, request: TransactionRequest[T]) -> T:
        """Have the machine answer; see :mod:`ottla.coordinator.transactions.requests`."""
        if not self._is_open.is_set() and not isinstance(request, _NOT_HELD):
            await self._is_open.wait()
        machine = self._usable(needs_records=not isinstance(request, _NEEDS_NO_RECORDS))

        def decide(token: Token) -> Effects:
            return machine.request(token, request, self._now_ms())

        # The machine answers with the type of the request.
        return cast("T", await self._answer_to(machine, decide))

    def transactions(
        self, *, states: Collection[str], producer_ids: Collection[int], older_than_ms: int | None
    ) -> Iterator[tuple[str, TransactionMetadata]]:
        """See :meth:`TransactionShard.transactions`; raises as :meth:`submit`."""
        before_ms = None if older_than_ms is None else self._timestamp_ms() - older_than_ms
        return self._usable(needs_records=False).transactions(
            states=states, producer_ids=producer_ids, began_before_ms=before_ms
        )

    async def ended(self, transactional_id: str) -> None:
        """Return once an id has no transaction whose markers are being written."""
        machine = self._usable(needs_records=False)
        await self._answer_to(machine, partial(machine.ended, transactional_id=transactional_id))

    def hold(self, duration_ms: int) -> None:
        """Let requests that would write records wait, for a backup; 0 lets them continue."""
        if self._release is not None:
            self._release.cancel()
        if duration_ms:
            self._is_open.clear()
            loop = asyncio.get_running_loop()
            self._release = loop.call_later(duration_ms / 1000, self._is_open.set)
        else:
            self._is_open.set()

    async def settle(self, *, awaits_markers: bool) -> int:
        """Wait until all records are committed, and optionally until decided commits are complete.

        Returns the time on this shard's clock; raises as :meth:`submit`.
        """
        if awaits_markers:
            committing = self.transactions(
                states={TransactionState.PREPARE_COMMIT.value}, producer_ids=(), older_than_ms=None
            )
            for transactional_id, _ in list(committing):
                await self.ended(transactional_id)
        timeout_ms = self._context.commit_timeout_ms
        await self.log.wait_committed(end_offset=self.log.end_offset, timeout_ms=timeout_ms)
        return self._timestamp_ms()

    def _timestamp_ms(self) -> int:
        machine, now_ms = self._machine, self._now_ms()
        return now_ms if machine is None else machine.timestamp_ms(now_ms)

    # --- Markers ---

    async def run(self) -> None:
        async with asyncio.TaskGroup() as duties:
            writing = duties.create_task(self._write_markers())
            await super().run()
            writing.cancel()

    async def _write_markers(self) -> None:
        while True:
            async with asyncio.TaskGroup() as writes:
                begun: set[asyncio.Task[None]] = set()
                try:
                    await self._write_prepared(writes, begun)
                except OttlaError:
                    # Whatever was begun belongs to a machine that is gone, or is begun again.
                    for task in begun:
                        task.cancel()
            await asyncio.sleep(GROUP_LOG_WRITABLE_INTERVAL_MS / 1000)

    async def _write_prepared(
        self, writes: asyncio.TaskGroup, begun: set[asyncio.Task[None]]
    ) -> None:
        """Begin to write markers for all that a machine prepares; raise when it is gone."""
        machine = self._usable(needs_records=False)
        position = 0
        while True:
            answer = await self._answer_to(
                machine, partial(machine.prepared_after, position=position)
            )
            prepared = cast("PreparedTransactions", answer)
            for transaction in prepared.transactions:
                task = writes.create_task(self._end(transaction))
                begun.add(task)
                task.add_done_callback(begun.discard)
            position = prepared.position
            if self._machine is not machine:
                raise NotCoordinatorError(
                    f"the coordinator has unloaded {self.log.topic_partition} in the meantime"
                )

    async def _end(self, transaction: PreparedTransaction) -> None:
        await self._markers.write(
            TransactionMarker(
                producer=transaction.producer,
                coordinator_epoch=self.log.leader_epoch,
                commit=transaction.commit,
                partitions=sorted(transaction.partitions),
                epoch_is_raised=transaction.epoch_is_raised,
                coordinator_partition=self.log.topic_partition.partition,
                decided_at_ms=transaction.decided_at_ms,
            )
        )
        completion = CompleteTransaction(
            transactional_id=transaction.transactional_id, producer=transaction.producer
        )
        while True:
            try:
                return await self.submit(completion)
            except OttlaError:
                await asyncio.sleep(GROUP_LOG_WRITABLE_INTERVAL_MS / 1000)
