"""``ottla.v1.Transactions``: producers with a transactional id, and their administration."""

from typing import TYPE_CHECKING

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.groups import coordinator_response, coverage_of
from ottla.cluster.api.services import Services
from ottla.common.grpc.mapping import message_of
from ottla.coordinator.transactions.requests import AbortOpenTransaction
from ottla.model.ids import ProducerEpoch, ProducerId
from ottla.model.transactions import ProducerIdentity
from ottla.v1 import groups_pb2, transactions_pb2, transactions_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class TransactionsServicer(transactions_pb2_grpc.TransactionsServicer):
    """Translates; see ``proto/ottla/v1/transactions.proto`` for what each method means.

    Every transaction is of the second version (KIP-890): each has an epoch of its own.
    """

    def __init__(self, services: Services, calls: Calls, *, listener: str = "") -> None:
        """Serve clients of ``listener``, with the addresses of that name."""
        self._listener = listener
        self._transactions = services.transactions
        self._cluster = services.cluster
        self._calls = calls

    async def FindCoordinator(
        self, request: transactions_pb2.FindTransactionCoordinatorRequest, context: Context
    ) -> groups_pb2.FindCoordinatorResponse:
        async with self._calls.call("FindTransactionCoordinator", context):
            broker_id = await self._transactions.coordinator_of(request.transactional_id)
            return coordinator_response(self._cluster.image, broker_id, self._listener)

    async def InitProducer(
        self, request: transactions_pb2.InitTransactionalProducerRequest, context: Context
    ) -> transactions_pb2.TransactionalProducer:
        async with self._calls.call("InitTransactionalProducer", context):
            producer = await self._transactions.init_producer(
                request.transactional_id,
                timeout_ms=request.timeout_ms,
                current=_producer_in(request.current) if request.HasField("current") else None,
            )
            return _producer_out(producer)

    async def End(
        self, request: transactions_pb2.EndTransactionRequest, context: Context
    ) -> transactions_pb2.TransactionalProducer:
        async with self._calls.call("EndTransaction", context):
            producer = await self._transactions.end(
                request.transactional_id,
                _producer_in(request.producer),
                commit=request.commit,
                raise_epoch=True,
            )
            return _producer_out(producer)

    async def List(
        self, request: transactions_pb2.ListTransactionsRequest, context: Context
    ) -> transactions_pb2.ListTransactionsResponse:
        async with self._calls.call("ListTransactions", context):
            found = await self._transactions.list_transactions(
                states=tuple(request.states), longer_than_ms=request.longer_than_ms or -1
            )
            return transactions_pb2.ListTransactionsResponse(
                transactions=[
                    message_of(transactions_pb2.TransactionListing, each) for each in found.entries
                ],
                coverage=coverage_of(found),
            )

    async def ListCommits(
        self, request: transactions_pb2.ListCommitsRequest, context: Context
    ) -> transactions_pb2.ListCommitsResponse:
        async with self._calls.call("ListCommits", context):
            found = await self._transactions.list_commits(frozenset(request.topics))
            return transactions_pb2.ListCommitsResponse(
                producer_ids=found.entries, coverage=coverage_of(found)
            )

    async def Describe(
        self, request: transactions_pb2.DescribeTransactionRequest, context: Context
    ) -> transactions_pb2.TransactionDescription:
        async with self._calls.call("DescribeTransaction", context):
            found = await self._transactions.describe_transaction(request.transactional_id)
            response = transactions_pb2.TransactionDescription(
                transactional_id=found.transactional_id,
                producer=_producer_out(found.producer),
                state=found.state.value,
                timeout_ms=found.timeout_ms,
                started_at_ms=found.started_at_ms,
            )
            for topic, partition in found.partitions:
                response.partitions.add(topic=topic, partition=partition)
            return response

    async def Abort(
        self, request: transactions_pb2.AbortTransactionRequest, context: Context
    ) -> transactions_pb2.AbortTransactionResponse:
        async with self._calls.call("AbortTransaction", context):
            only = None
            if request.HasField("producer"):
                only = _producer_in(request.producer), request.started_at_ms
            await self._transactions.abort(
                AbortOpenTransaction(transactional_id=request.transactional_id, only=only)
            )
            return transactions_pb2.AbortTransactionResponse()


def _producer_in(producer: transactions_pb2.TransactionalProducer) -> ProducerIdentity:
    return ProducerIdentity(
        ProducerId(producer.producer_id), ProducerEpoch(producer.producer_epoch)
    )


def _producer_out(producer: ProducerIdentity) -> transactions_pb2.TransactionalProducer:
    return transactions_pb2.TransactionalProducer(
        producer_id=producer.producer_id, producer_epoch=producer.epoch
    )
