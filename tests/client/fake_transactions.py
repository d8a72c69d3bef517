"""The coordinator of all transactional ids of the fake cluster: the real machine, without a log.

Markers are written as soon as a transaction is decided, unless they are held back. A coordinator
may move, refuse, or lose its answers.
"""

# ruff: noqa: N802 -- gRPC gives these methods their names and arguments

import asyncio
import itertools
import time
from collections.abc import Callable, Iterator
from typing import Any

import grpc
from google.protobuf import any_pb2
from google.rpc import status_pb2
from grpc_status import rpc_status

from ottla.common.config.brokers.transaction_settings import TransactionSettings
from ottla.common.record.batch import read_header
from ottla.coordinator.effects import Token
from ottla.coordinator.transactions.requests import (
    AddPartitions,
    CompleteTransaction,
    DescribeTransaction,
    EndTransaction,
    InitProducer,
    PreparedTransactions,
    TransactionRequest,
)
from ottla.coordinator.transactions.shard import TransactionShard
from ottla.model.errors import CoordinatorNotAvailableError, NotCoordinatorError, OttlaError
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity
from ottla.v1 import groups_pb2, log_pb2, transactions_pb2, transactions_pb2_grpc
from tests.client.fake_admin import described

OFFSETS = TopicPartition("__consumer_offsets", 0)
"""Takes part for all groups."""


class FakeTransactions:
    """What all brokers of a fake cluster know of transactions."""

    def __init__(self, cluster: Any) -> None:
        self.cluster = cluster
        self.coordinator = 1
        """The broker that answers."""
        self.plan: Iterator[OttlaError | None] = iter(())
        """Asked once for each request of a client: an error refuses it."""
        self.requested: list[TransactionRequest[Any]] = []
        self.loses_answers = 0
        """So many requests are done next, and their answers never come."""
        self._broken = asyncio.Event()
        self.writes_markers = True
        self.offsets: dict[int, list[Callable[..., object]]] = {}
        """By producer id: what to call with offsets when the transaction has ended."""
        self.ahead_ms = 0
        """Of the clock, since time was made to pass."""
        self._tokens = itertools.count(1)
        self._shard = TransactionShard(
            TransactionSettings(timeout_max_ms=900_000, id_expiration_ms=86_400_000)
        )
        self._shard.loaded(self._now_ms())

    def take_part(self, transactional_id: str, entry: log_pb2.PartitionRecords) -> None:
        """Let a partition take part, if what is written to it is transactional."""
        header = read_header(entry.batches)
        if header.is_transactional:
            self.add(
                transactional_id,
                ProducerIdentity(
                    ProducerId(header.producer_id), ProducerEpoch(header.producer_epoch)
                ),
                TopicPartition(entry.topic, entry.partition),
            )

    def add(
        self, transactional_id: str, producer: ProducerIdentity, partition: TopicPartition
    ) -> None:
        self._do(
            AddPartitions(
                transactional_id=transactional_id,
                producer=producer,
                partitions=frozenset({partition}),
            )
        )

    async def submit(self, request: TransactionRequest[Any], broker: int) -> Any:
        if broker != self.coordinator:
            raise NotCoordinatorError(f"broker {broker} coordinates nothing")
        self.requested.append(request)
        error = next(self.plan, None)
        if error is not None:
            raise error
        answer = self._do(request)
        if self.loses_answers:
            self.loses_answers -= 1
            await self._broken.wait()
            raise CoordinatorNotAvailableError("the fake broke the connection")
        return answer

    def break_connections(self) -> None:
        """End the wait of clients for answers that never come."""
        self._broken.set()
        self._broken = asyncio.Event()

    def pass_time(self, ms: int) -> None:
        """Let time pass, for the coordinator only."""
        self.ahead_ms += ms
        self._shard.tick(self._now_ms())
        self.write_markers()

    def write_markers(self) -> None:
        """End the transactions that are decided, wherever they took part."""
        token = Token(next(self._tokens))
        answers = self._shard.prepared_after(token, 0).answers
        self._shard.cancel(token)
        for answer in answers:
            assert isinstance(answer.value, PreparedTransactions)
            for ended in answer.value.transactions:
                for partition in ended.partitions:
                    if partition == OFFSETS:
                        for end in self.offsets.pop(ended.producer.producer_id, []):
                            end(commits=ended.commit)
                    else:
                        self.cluster.partition(*partition).end_transaction(
                            ended.producer, commit=ended.commit
                        )
                self._do(
                    CompleteTransaction(
                        transactional_id=ended.transactional_id, producer=ended.producer
                    )
                )
        self.cluster.tell_appended()

    def _do(self, request: TransactionRequest[Any]) -> Any:
        token = Token(next(self._tokens))
        (answer,) = self._shard.request(token, request, self._now_ms()).answers
        if self.writes_markers and not isinstance(request, CompleteTransaction):
            self.write_markers()
        if isinstance(answer.value, OttlaError):
            raise answer.value
        return answer.value

    def _now_ms(self) -> int:
        return int(time.time() * 1000) + self.ahead_ms


class FakeTransactionsService(transactions_pb2_grpc.TransactionsServicer):
    """``ottla.v1.Transactions`` of one broker."""

    def __init__(self, broker: Any) -> None:
        self.broker = broker
        self.transactions: FakeTransactions = broker.cluster.transactions

    async def FindCoordinator(self, request: Any, context: Any) -> Any:
        del request, context
        await self.broker.flow.wait()
        coordinator = self.broker.cluster.brokers[self.transactions.coordinator - 1]
        return groups_pb2.FindCoordinatorResponse(
            broker_id=coordinator.id, host="127.0.0.1", port=coordinator.port
        )

    async def InitProducer(
        self, request: transactions_pb2.InitTransactionalProducerRequest, context: Any
    ) -> transactions_pb2.TransactionalProducer:
        self.broker.cluster.producer_ids += 1
        fresh_id = ProducerId(self.broker.cluster.producer_ids)
        current = _identity(request.current) if request.HasField("current") else None
        return _message(
            await self._submit(
                InitProducer(
                    transactional_id=request.transactional_id,
                    timeout_ms=request.timeout_ms,
                    current=current,
                    fresh_id=fresh_id,
                ),
                context,
            )
        )

    async def End(
        self, request: transactions_pb2.EndTransactionRequest, context: Any
    ) -> transactions_pb2.TransactionalProducer:
        return _message(
            await self._submit(
                EndTransaction(
                    transactional_id=request.transactional_id,
                    producer=_identity(request.producer),
                    commit=request.commit,
                    raise_epoch=True,
                ),
                context,
            )
        )

    async def List(
        self, request: transactions_pb2.ListTransactionsRequest, context: Any
    ) -> transactions_pb2.ListTransactionsResponse:
        del context
        response = transactions_pb2.ListTransactionsResponse()
        if self.broker.id != self.transactions.coordinator:
            return response
        before_ms = self.transactions._now_ms() - request.longer_than_ms
        for name, known in self.transactions._shard.transactions(
            states=list(request.states),
            producer_ids=(),
            began_before_ms=before_ms if request.longer_than_ms else None,
        ):
            response.transactions.add(
                transactional_id=name,
                producer_id=known.producer.producer_id,
                state=known.state.value,
            )
        return response

    async def Describe(
        self, request: transactions_pb2.DescribeTransactionRequest, context: Any
    ) -> transactions_pb2.TransactionDescription:
        known = await self._submit(
            DescribeTransaction(transactional_id=request.transactional_id), context
        )
        description = transactions_pb2.TransactionDescription(
            transactional_id=request.transactional_id,
            producer=_message(known.producer),
            state=known.state.value,
            timeout_ms=known.timeout_ms,
            started_at_ms=known.started_at_ms if known.partitions else -1,
        )
        for topic, partition in sorted(known.partitions):
            description.partitions.add(topic=topic, partition=partition)
        return description

    async def Abort(
        self, request: transactions_pb2.AbortTransactionRequest, context: Any
    ) -> transactions_pb2.AbortTransactionResponse:
        known = await self._submit(
            DescribeTransaction(transactional_id=request.transactional_id), context
        )
        self.transactions._shard.request(
            Token(0),
            InitProducer(transactional_id=request.transactional_id, timeout_ms=known.timeout_ms),
            self.transactions._now_ms(),
        )
        self.transactions.write_markers()
        return transactions_pb2.AbortTransactionResponse()

    async def _submit(self, request: TransactionRequest[Any], context: Any) -> Any:
        await self.broker.flow.wait()
        try:
            return await self.transactions.submit(request, self.broker.id)
        except OttlaError as error:
            detail = any_pb2.Any()
            detail.Pack(described(error))
            code = getattr(grpc.StatusCode, error.status).value[0]
            await context.abort_with_status(
                rpc_status.to_status(
                    status_pb2.Status(code=code, message=str(error), details=[detail])
                )
            )


def add_transactions_servicer(broker: Any, server: grpc.aio.Server) -> None:
    transactions_pb2_grpc.add_TransactionsServicer_to_server(
        FakeTransactionsService(broker), server
    )


def _identity(message: transactions_pb2.TransactionalProducer) -> ProducerIdentity:
    return ProducerIdentity(ProducerId(message.producer_id), ProducerEpoch(message.producer_epoch))


def _message(identity: ProducerIdentity) -> transactions_pb2.TransactionalProducer:
    return transactions_pb2.TransactionalProducer(
        producer_id=identity.producer_id, producer_epoch=identity.epoch
    )
