"""A transactional producer, and a client that uses it to transfer amounts between partitions.

Both versions of the transaction protocol are simulated. In version 2 (KIP-890), ending a
transaction bumps the epoch, which fences all late requests. In version 1, as in Kafka, a late
duplicate of a request could be mistaken for part of the next transaction. So the producer keeps its
epoch only once all its abandoned requests have been served or lost. Late markers must be harmless
in both versions.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final

from ottla.cluster.api.services import Services, WritingTransaction
from ottla.common.record.builder import BatchBuilder
from ottla.coordinator.requests import CommitOffsets, CommittingTransaction
from ottla.model.errors import (
    InvalidProducerEpochError,
    InvalidTransactionStateError,
    OperationNotAttemptedError,
    OttlaError,
    OutOfOrderSequenceError,
    ProducerFencedError,
    TransactionAbortableError,
)
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.model.transactions import ProducerIdentity
from ottla.replication.leader import ACKS_ALL
from simulation.checks.history import History
from simulation.checks.transactions import Fate, Transaction
from simulation.workloads.clients.applications import Coordinator, CoroutineClient
from simulation.workloads.clients.conversation import Produce
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.clients.values import Updates
from simulation.world import Violation

TIMEOUT_MS: Final = (600, 4_000)
ABORTS: Final = 1 / 6
"""How often a producer changes its mind."""

STRAY_CALL_LOOKS: Final = 10
STRAY_CALL_LOOK_MS: Final = (50, 200)

FENCED: Final = (ProducerFencedError, InvalidProducerEpochError)
ABORTABLE: Final = (TransactionAbortableError, InvalidTransactionStateError)


class FencedError(Exception):
    """There is another producer, or the transaction took too long; this one must end."""


class TransactionalProducer:
    """Writes one transaction after another, for a client."""

    def __init__(
        self,
        client: CoroutineClient,
        transactional_id: str,
        history: History,
        *,
        second: bool,
        updates: Updates | None = None,
        open_max_ms: int = 0,
        timeout_ms: int | None = None,
    ) -> None:
        """Write for ``client``, by the second version of transactions or the first.

        ``updates`` are for a compacted topic. It may wait ``open_max_ms`` after each batch.
        """
        self._updates = updates
        self._open_max_ms = open_max_ms
        self._client = client
        self._id = transactional_id
        self._history = history
        self._second = second
        self._timeout_ms = timeout_ms or client.world.between(*TIMEOUT_MS)
        self._coordinator = Coordinator(
            client, lambda services: services.transactions.coordinator_of(transactional_id)
        )
        self._identity: ProducerIdentity | None = None
        self._sequences: Counter[TopicPartition] = Counter()
        self._initialisations = 0
        """How often the id had been initialised when this producer got its identity."""
        self._sent = 0

    def new_value(self) -> bytes:
        """Return the value of the next record, which no other has."""
        self._sent += 1
        return b"%d:%d" % (self._client.number, self._sent)

    async def write(
        self,
        transaction: Transaction,
        *,
        group: CommitOffsets | None = None,
        commit: bool = True,
        before_end: Callable[[], Awaitable[None]] | None = None,
    ) -> bool:
        """Write all of a transaction, with a group's offsets; return whether it is committed.

        Raises :exc:`FencedError`.
        """
        self._history.transactions.begin(transaction)
        producer = await self.begin()
        try:
            await self._write(producer, transaction, group)
        except ABORTABLE:
            commit = False
        except OutOfOrderSequenceError:
            if self._second or self._updates is None or not self._updates.producers_expire:
                raise
            # The partition forgot the producer, then got a marker of it, and expects sequence 0.
            # Kafka does the same, and its clients abort and continue with a new epoch.
            transaction.fate, self._identity = Fate.ABORTED, None
            await self.begin()
            return False
        except FENCED as error:
            transaction.fate = Fate.ABORTED
            if not (self._second and isinstance(error, InvalidProducerEpochError)):
                raise self._fenced(error) from error
            commit = False  # it may have timed out; the response to the abort says so
        except OttlaError:
            if group is None:
                raise
            commit = False  # another member has the partition by now
        if before_end is not None:
            await before_end()
        try:
            await self._end(producer, transaction, commit=commit)
        except TransactionAbortableError:  # it has timed out
            commit = False
            await self._end(producer, transaction, commit=commit)
        return commit

    async def _write(
        self, producer: ProducerIdentity, transaction: Transaction, group: CommitOffsets | None
    ) -> None:
        if not self._second:
            await self._add(producer, list(transaction.values), group)
        for topic_partition, values in transaction.values.items():
            transaction.offsets |= await self._send(producer, topic_partition, values)
            if self._open_max_ms and self._client.world.chance(1 / 2):
                await self._client.wait(1, self._open_max_ms)
        if group is not None:
            await self._commit_offsets(producer, group)

    async def begin(self) -> ProducerIdentity:
        """Fence earlier producers of the id, and end what they left open, if that is to be done."""
        if self._identity is None:
            answer = await self._ask(self._initialise)
            assert isinstance(answer, tuple), answer
            identity, self._initialisations = answer
            assert isinstance(identity, ProducerIdentity), identity
            self._identity = identity
            self._sequences.clear()
            self._history.transactions.initialised(self._id, identity, self._client.number)
        return self._identity

    async def _initialise(self, services: Services) -> tuple[ProducerIdentity, int]:
        """On the coordinator: return the new identity, and what the count of the id will be."""
        counts = self._history.transactions.initialisations
        counts[self._id] += 1
        expected = counts[self._id] + 1
        try:
            identity = await services.transactions.init_producer(
                self._id, timeout_ms=self._timeout_ms
            )
        finally:
            counts[self._id] += 1
        # While another one is being served, the count is odd and proves nothing.
        return identity, expected if expected % 2 == 0 else -1

    def _fenced(self, error: OttlaError) -> FencedError:
        """Return what ends the producer; in the second version, only a successor may."""
        count = self._history.transactions.initialisations[self._id]
        if self._second and count == self._initialisations:
            raise Violation(
                "OnlySuccessorsFence", f"{self._client.name} has no successor, and got: {error}"
            )
        return FencedError()

    async def _add(
        self,
        producer: ProducerIdentity,
        partitions: Sequence[TopicPartition],
        group: CommitOffsets | None,
    ) -> None:
        async def add(services: Services) -> object:
            outcomes = await services.transactions.add_partitions(self._id, producer, partitions)
            errors = filter(None, outcomes)
            causes = (each for each in errors if not isinstance(each, OperationNotAttemptedError))
            return next(causes, outcomes)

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
            if self._updates is not None:
                self._updates.append(builder, value, client)
            else:
                builder.append(key=None, value=value, timestamp_ms=client.clock.wall_ms())
        request = Produce(
            topic_partition,
            builder.build(),
            ACKS_ALL,
            APPEND_TIMEOUT_MS,
            WritingTransaction(self._id, adds_partitions=self._second),
        )

        async def send() -> object | None:
            leader = client.leader_of(topic_partition)
            answer = None if leader is None else await client.ask(leader, request)
            if not isinstance(answer, int):
                client.ask_metadata()
            return answer

        offset = await self._unless_fenced(producer, lambda: client.insist(send))
        assert isinstance(offset, int), offset
        # A rejected batch uses no sequences, because an abort in version 1 keeps the epoch.
        self._sequences[topic_partition] += len(values)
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
        if not commit and not self._second and await self._has_stray_calls():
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
            raise self._fenced(error) from error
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
        self._identity = None if not second and await self._has_stray_calls() else answer

    async def _has_stray_calls(self) -> bool:
        """Whether a request that was given up may still be served, even after a while."""
        for _ in range(STRAY_CALL_LOOKS):
            if not self._client.has_stray_calls:
                return False
            await self._client.wait(*STRAY_CALL_LOOK_MS)
        return True

    async def _ask(
        self,
        of: Callable[[Services], Awaitable[object]],
        coordinator: Coordinator | None = None,
    ) -> object:
        return await self._client.insist(lambda: (coordinator or self._coordinator).ask(of))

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
        updates: Updates | None,
        open_max_ms: int,
    ) -> None:
        """Write to some of ``partitions`` in each transaction."""
        super().__init__(*where)
        self._producer = TransactionalProducer(
            self,
            transactional_id,
            history,
            second=second,
            updates=updates,
            open_max_ms=open_max_ms,
        )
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
