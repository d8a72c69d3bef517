"""``AddOffsetsToTxn``: a group whose offsets a producer is about to commit in its transaction.

If the group's last coordinator has left the cluster, however briefly, librdkafka (seen with 2.12
and 2.16) does not look for the new one: ``send_offsets_to_transaction`` waits, past any timeout,
until one of the producer's connections changes (its issues 5511 and 5456). So this connection is
closed if the offsets do not arrive; the producer connects again, finds the coordinator and goes on
with the same transaction.
"""

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.broker.kafka.transactions.common import code_for, identity
from ottla.cluster.api.transactions import TransactionsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.add_offsets_to_txn import (
    AddOffsetsToTxnRequest,
    AddOffsetsToTxnResponse,
)
from ottla.model.errors import OttlaError


class AddOffsetsToTxnHandler:
    api = Api(ApiKey.ADD_OFFSETS_TO_TXN, 0, 4)

    def __init__(self, transactions: TransactionsService) -> None:
        self._transactions = transactions

    async def __call__(
        self, context: RequestContext, request: AddOffsetsToTxnRequest
    ) -> AddOffsetsToTxnResponse:
        """Let the group's offsets take part."""
        try:
            context.connection.awaited.offsets_are_missing = await self._transactions.add_group(
                request.transactional_id,
                identity(request.producer_id, request.producer_epoch),
                request.group_id,
            )
        except OttlaError as error:
            return AddOffsetsToTxnResponse(error_code=code_for(error, context.api_version))
        return AddOffsetsToTxnResponse()
