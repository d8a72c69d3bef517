"""``EndTxn``: commit or abort a transaction."""

from typing import Final

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.broker.kafka.transactions.common import code_for, identity
from ottla.cluster.api.transactions import TransactionsService
from ottla.common.record.batch import NO_PRODUCER_EPOCH
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.end_txn import EndTxnRequest, EndTxnResponse
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_PRODUCER_ID

_SECOND_VERSION_FROM: Final = 5
"""Of transactions (KIP-890), in which every end raises the epoch."""


class EndTxnHandler:
    api = Api(ApiKey.END_TXN, 0, 5)

    def __init__(self, transactions: TransactionsService) -> None:
        self._transactions = transactions

    async def __call__(self, context: RequestContext, request: EndTxnRequest) -> EndTxnResponse:
        """End the transaction; from version 5 the response has the producer's next identity."""
        try:
            producer_id, producer_epoch = await self._transactions.end(
                request.transactional_id,
                identity(request.producer_id, request.producer_epoch),
                commit=request.committed,
                raise_epoch=context.api_version >= _SECOND_VERSION_FROM,
            )
        except OttlaError as error:
            return EndTxnResponse(
                error_code=code_for(error, context.api_version),
                producer_id=NO_PRODUCER_ID,
                producer_epoch=NO_PRODUCER_EPOCH,
            )
        return EndTxnResponse(producer_id=producer_id, producer_epoch=producer_epoch)
