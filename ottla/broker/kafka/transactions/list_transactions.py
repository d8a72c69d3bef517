"""``ListTransactions``: the transactional ids that this broker coordinates."""

from typing import Final

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.transactions import TransactionsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
    TransactionState,
)
from ottla.model.errors import OttlaError
from ottla.model.transactions import TransactionState as State

_STATES: Final = frozenset(state.value for state in State)


class ListTransactionsHandler:
    api = Api(ApiKey.LIST_TRANSACTIONS, 0, 2)

    def __init__(self, transactions: TransactionsService) -> None:
        self._transactions = transactions

    async def __call__(
        self, context: RequestContext, request: ListTransactionsRequest
    ) -> ListTransactionsResponse:
        """List those asked for; states that do not exist are named in the answer."""
        del context
        unknown = [state for state in request.state_filters if state not in _STATES]
        try:
            found = await self._transactions.list_transactions(
                states=request.state_filters,
                producer_ids=request.producer_id_filters,
                longer_than_ms=request.duration_filter,
                pattern=request.transactional_id_pattern or "",
                reports_gaps=True,
            )
        except OttlaError as error:
            return ListTransactionsResponse(error_code=error.code, unknown_state_filters=unknown)
        return ListTransactionsResponse(
            unknown_state_filters=unknown,
            transaction_states=[
                TransactionState(
                    transactional_id=one.transactional_id,
                    producer_id=one.producer_id,
                    transaction_state=one.state.value,
                )
                for one in found.entries
            ],
        )
