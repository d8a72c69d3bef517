"""``InitProducerId``: assigns an id and an epoch to an idempotent or transactional producer.

For a transactional id, the coordinator first ends the transaction that an earlier producer left
open, and fences that producer.
"""

from typing import Final

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.broker.kafka.transactions.common import code_for
from ottla.cluster.api.services import ProducerIdsService
from ottla.cluster.api.transactions import TransactionsService
from ottla.common.record.batch import NO_PRODUCER_EPOCH
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.init_producer_id import (
    InitProducerIdRequest,
    InitProducerIdResponse,
)
from ottla.model.errors import (
    ConcurrentTransactionsError,
    CoordinatorLoadInProgressError,
    CoordinatorNotAvailableError,
    InvalidRequestError,
    NotCoordinatorError,
    OttlaError,
)
from ottla.model.ids import NO_PRODUCER_ID, ProducerEpoch, ProducerId
from ottla.model.transactions import ProducerIdentity

_FENCED_FROM: Final = 4
_COORDINATOR_ERRORS: Final = (
    ConcurrentTransactionsError,
    CoordinatorNotAvailableError,
    NotCoordinatorError,
)


class InitProducerIdHandler:
    api = Api(ApiKey.INIT_PRODUCER_ID, 0, 5)
    """Version 6 adds two-phase commit, and is not stable in Kafka 4.4."""

    def __init__(self, producer_ids: ProducerIdsService, transactions: TransactionsService) -> None:
        self._producer_ids = producer_ids
        self._transactions = transactions

    async def __call__(
        self, context: RequestContext, request: InitProducerIdRequest
    ) -> InitProducerIdResponse:
        """Respond with a new id, or with the request's id and a higher epoch."""
        try:
            producer_id, epoch = await self._init(request)
        except OttlaError as error:
            return InitProducerIdResponse(
                error_code=_code(error, context.api_version),
                producer_id=NO_PRODUCER_ID,
                producer_epoch=NO_PRODUCER_EPOCH,
            )
        return InitProducerIdResponse(producer_id=producer_id, producer_epoch=epoch)

    async def _init(self, request: InitProducerIdRequest) -> tuple[ProducerId, ProducerEpoch]:
        current = _current(request)
        if request.transactional_id is None:
            return await self._producer_ids.init_producer_id(current)
        if not request.transactional_id:
            raise InvalidRequestError("the transactional id is empty; specify one, or omit it")
        return await self._transactions.init_producer(
            request.transactional_id,
            timeout_ms=request.transaction_timeout_ms,
            current=None if current is None else ProducerIdentity(*current),
        )


def _code(error: OttlaError, version: int) -> int:
    if isinstance(error, _COORDINATOR_ERRORS):
        return error.code
    # Kafka returns this error while it waits for a block of ids. Some clients retry no other.
    if error.retriable:
        return CoordinatorLoadInProgressError.code
    return code_for(error, version, fenced_from=_FENCED_FROM)


def _current(request: InitProducerIdRequest) -> tuple[ProducerId, ProducerEpoch] | None:
    has_id = request.producer_id != NO_PRODUCER_ID
    if has_id != (request.producer_epoch != NO_PRODUCER_EPOCH):
        raise InvalidRequestError(
            f"producer id {request.producer_id} with epoch {request.producer_epoch}: specify both "
            "or neither"
        )
    if not has_id:
        return None
    return ProducerId(request.producer_id), ProducerEpoch(request.producer_epoch)
