"""``DescribeTransactions``: transactional ids with their transactions."""

from ottla.broker.kafka.groups.common import of_each
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.broker.kafka.transactions.common import by_topic
from ottla.cluster.api.transactions import TransactionsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    TopicData,
    TransactionState,
)
from ottla.model.errors import OttlaError


class DescribeTransactionsHandler:
    api = Api(ApiKey.DESCRIBE_TRANSACTIONS, 0, 0)

    def __init__(self, transactions: TransactionsService) -> None:
        self._transactions = transactions

    async def __call__(
        self, context: RequestContext, request: DescribeTransactionsRequest
    ) -> DescribeTransactionsResponse:
        """Describe each by itself."""
        del context
        return DescribeTransactionsResponse(
            transaction_states=await of_each(request.transactional_ids, self._describe, _refused)
        )

    async def _describe(self, transactional_id: str) -> TransactionState:
        found = await self._transactions.describe_transaction(transactional_id)
        return TransactionState(
            transactional_id=transactional_id,
            transaction_state=found.state.value,
            transaction_timeout_ms=found.timeout_ms,
            transaction_start_time_ms=found.started_at_ms,
            producer_id=found.producer.producer_id,
            producer_epoch=found.producer.epoch,
            topics=[
                TopicData(topic=topic, partitions=partitions)
                for topic, partitions in by_topic(found.partitions)
            ],
        )


def _refused(transactional_id: str, error: OttlaError) -> TransactionState:
    return TransactionState(transactional_id=transactional_id, error_code=error.code)
