"""A producer with a transactional id, and a client that moves amounts between partitions with it.

Both versions of transactions are there. In the second (KIP-890) every end raises the epoch, so that
whatever comes late is fenced. In the first a late copy of a request could be taken for one of the
next transaction; so after a silence the producer begins again, with another epoch.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final

from ottla.cluster.api.services import Services, WritingTransaction
from ottla.coordinator.requests import CommitOffsets, CommittingTransaction
from ottla.model.errors import (
    InvalidProducerEpochError,
    InvalidTransactionStateError,
    OttlaError,
    ProducerFencedError,
    TransactionAbortableError,
)
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.model.transactions import ProducerIdentity
from ottla.record.builder import BatchBuilder
from ottla.replication.leader import ACKS_ALL
from ottla.simulation.applications import Coordinator, CoroutineClient
from ottla.simulation.clients import APPEND_TIMEOUT_MS
from ottla.simulation.conversation import Produce
from ottla.simulation.history import History
from ottla.simulation.transactions import Fate, Transaction
from ottla.simulation.world import Violation

TIMEOUT_MS: Final = (600, 4_000)
ABORTS: Final = 1 / 6
"""How often a producer changes its mind."""

FENCED: Final = (ProducerFencedError, InvalidProducerEpochError)
ABORTABLE: Final = (TransactionAbortableError, InvalidTransactionStateError)


class FencedError(Exception):
    """There is another producer, or the transaction took too long; this one must end."""


class TransactionalProducer:
    """Writes one transaction after another, for a client."""

    def __init__(
        self, client: CoroutineClient, transactional_id: str, history: History, *, second: bool
    ) -> None:
        """Write for ``client``, by the second version of transactions or the first."""
        self._client = client
        self._id = transactional_id
        self._history = history
        self._second = second
        self._timeout_ms = client.world.between(*TIMEOUT_MS)
        self._coordinator = Coordinator(
            client, lambda services: services.transactions.coordinator_of(transactional_id)
        )
        self._identity: ProducerIdentity | None = None
        self._sequences: Counter[TopicPartition] = Counter()
        self._has_silence = False
        """Whether a request was not answered, and may be served later."""
        self._sent = 0

    def new_value(self) -> bytes:
        """Return the value of the next record, which no other has."""
        self._sent += 1
        return b"%d:%d" % (self._client.number, self._sent)

    async def write(
        self, transaction: Transaction, *, group: CommitOffsets | None = None, commit: bool = True
    ) -> bool:
        """Write all of a transaction, with a group's offsets; return whether it is committed.

        Raises :exc:`FencedError`.
        """
        self._history.transactions.begin(transaction)
        producer = await self.begin()
        try:
            if not self._second:
                await self._add(producer, list(transaction.values), group)
            for topic_partition, values in transaction.values.items():
                transaction.offsets |= await self._send(producer, topic_partition, values)
            if group is not None:
                await self._commit_offsets(producer, group)
        except ABORTABLE:
            commit = False
        except FENCED as error:
            transaction.fate = Fate.ABORTED
            raise FencedError from error
        except OttlaError:
            if group is None:
                raise
            commit = False  # another member has the partition by now
        try:
            await self._end(producer, transaction, commit=commit)
        except TransactionAbortableError:  # it has timed out
            commit = False
            await self._end(producer, transaction, commit=commit)
        return commit

    async def begin(self) -> ProducerIdentity:
        """Fence earlier producers of the id, and end what they left open, if that is to be done."""
        if self._identity is None:
            timeout_ms = self._timeout_ms
            answer = await self._ask(
                lambda services: services.transactions.init_producer(
                    self._id, timeout_ms=timeout_ms
                )
            )
            assert isinstance(answer, ProducerIdentity), answer
            self._identity = answer
            self._sequences.clear()
            self._has_silence = False
            self._history.transactions.initialised(self._id, answer, self._client.number)
        return self._identity

    async def _add(
        self,
        producer: ProducerIdentity,
        partitions: Sequence[TopicPartition],
        group: CommitOffsets | None,
    ) -> None:
        async def add(services: Services) -> object:
            outcomes = await services.transactions.add_partitions(self._id, producer, partitions)
            return next((each for each in outcomes if each is not None), outcomes)

        await self._ask(add)
        if group is not None:
            group_id = group.group_id

            async def add_group(services: Services) -> object:
                await services.transactions.add_group(self._id, producer, group_id)
                return True

            await self._ask(add_group)

    async def _send(
        self, producer: ProducerIdentity, topic_partition: TopicPartition, values: Sequence[bytes]
    ) -> Mapping[bytes, Offset]:
        client = self._client
        builder = BatchBuilder(
            producer_id=producer.producer_id,
            producer_epoch=producer.epoch,
            base_sequence=self._sequences[topic_partition],
            is_transactional=True,
        )
        for value in values:
            builder.append(key=None, value=value, timestamp_ms=client.clock.wall_ms())
        request = Produce(
            topic_partition,
            builder.build(),
            ACKS_ALL,
            APPEND_TIMEOUT_MS,
            WritingTransaction(self._id, adds_partitions=self._second),
        )
        self._sequences[topic_partition] += len(values)

        async def send() -> object | None:
            leader = client.leader_of(topic_partition)
            answer = None if leader is None else await client.ask(leader, request)
            if not isinstance(answer, int):
                client.ask_metadata()
            self._has_silence |= answer is None
            return answer

        offset = await self._unless_fenced(producer, lambda: client.insist(send))
        assert isinstance(offset, int), offset
        return {value: Offset(offset + number) for number, value in enumerate(values)}

    async def _commit_offsets(self, producer: ProducerIdentity, group: CommitOffsets) -> None:
        coordinator = Coordinator(
            self._client, lambda services: services.groups.coordinator_of(group.group_id)
        )
        request = replace(
            group, transaction=CommittingTransaction(self._id, producer, adds_group=self._second)
        )

        async def commit(services: Services) -> object:
            outcomes = await services.groups.submit(request)
            return next((each for each in outcomes if each is not None), outcomes)

        await self._unless_fenced(producer, lambda: self._ask(commit, coordinator))

    async def _end(
        self, producer: ProducerIdentity, transaction: Transaction, *, commit: bool
    ) -> None:
        if not commit and not self._second and self._has_silence:
            # What comes late would be taken for part of the next transaction.
            transaction.fate = Fate.ABORTED
            self._identity = None
            return
        transaction.fate = Fate.IN_DOUBT if commit else Fate.ABORTED
        if commit:
            self._history.in_doubt(transaction)
        second = self._second
        try:
            answer = await self._unless_fenced(
                producer,
                lambda: self._ask(
                    lambda services: services.transactions.end(
                        self._id, producer, commit=commit, raise_epoch=second
                    )
                ),
            )
        except FENCED as error:
            raise FencedError from error
        except InvalidTransactionStateError:
            if commit:
                raise
            answer = producer  # nothing had begun
        assert isinstance(answer, ProducerIdentity), answer
        if commit:
            transaction.fate = Fate.COMMITTED
            self._history.committed(transaction)
        if answer != producer:
            self._sequences.clear()
        self._identity = None if self._has_silence and not second else answer

    async def _ask(
        self,
        of: Callable[[Services], Awaitable[object]],
        coordinator: Coordinator | None = None,
    ) -> object:
        async def ask() -> object | None:
            answer = await (coordinator or self._coordinator).ask(of)
            self._has_silence |= answer is None
            return answer

        return await self._client.insist(ask)

    async def _unless_fenced(
        self, producer: ProducerIdentity, ask: Callable[[], Awaitable[object]]
    ) -> object:
        """Send a request; it must be refused if the producer has a successor already."""
        is_fenced = self._history.transactions.is_fenced(self._id, producer, self._client.number)
        answer = await ask()
        if is_fenced:
            raise Violation(
                "FencedWritesNothing",
                f"{self._client.name} wrote as {producer}, which had a successor before",
            )
        return answer


class Transfers(CoroutineClient):
    """Moves amounts: each transaction writes to several partitions, or is aborted."""

    def __init__(
        self,
        *where: Any,  # noqa: ANN401 -- passed through
        transactional_id: str,
        partitions: Sequence[TopicPartition],
        pause_max_ms: int,
        history: History,
        second: bool,
    ) -> None:
        """Write to some of ``partitions`` in each transaction."""
        super().__init__(*where)
        self._producer = TransactionalProducer(self, transactional_id, history, second=second)
        self._partitions = partitions
        self._pause_max_ms = pause_max_ms

    async def live(self) -> None:
        world, producer = self.world, self._producer
        try:
            while not self.ending:
                count = world.between(1, len(self._partitions))
                transaction = Transaction(
                    {
                        partition: [producer.new_value() for _ in range(world.between(1, 2))]
                        for partition in world.random.sample(self._partitions, count)
                    }
                )
                await producer.write(transaction, commit=not world.chance(ABORTS))
                await self.wait(1, self._pause_max_ms)
        except FencedError:
            self.note("is fenced")
