"""Producer ids: reserved from the controller in blocks, and issued one by one.

Asking the controller for each id would cost every starting producer a round of consensus. So a
broker reserves a block of ids and issues them from memory. The rest of a block is discarded when
the broker stops; ids are plentiful.

An epoch is bumped without the controller (KIP-360): the caller already owns the id, and a partition
rejects the older epoch once it has a batch with the new one. Epochs have 16 bits; a producer that
has exhausted them gets a new id.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.controller.requests import AllocateProducerIds
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import BrokerEpoch, BrokerId, ProducerEpoch, ProducerId
from ottla.model.publishers import PUBLISHER_ID_MIN

PRODUCER_ID_WAIT_MAX_MS: Final = 10_000
"""How long a request for a producer id waits for a controller. After that, a starting producer gets
an error instead of hanging.
"""

PRODUCER_EPOCH_MAX: Final = 2**15 - 1
_FIRST_EPOCH: Final = ProducerEpoch(0)


class BrokerProducerIdsService:
    """See :class:`~ottla.cluster.api.services.ProducerIdsService`."""

    def __init__(
        self,
        controller: ControllerClient,
        *,
        broker_id: BrokerId,
        broker_epoch: Callable[[], BrokerEpoch],
    ) -> None:
        """Wire it; ``broker_epoch`` returns the epoch of this broker's present registration."""
        self._controller = controller
        self._broker_id = broker_id
        self._broker_epoch = broker_epoch
        self._next = 0
        self._end = 0
        self._allocating = asyncio.Lock()
        self._failure: OttlaError | None = None
        """Of the latest attempt that failed."""

    async def init_producer_id(
        self,
        current: tuple[ProducerId, ProducerEpoch] | None,
    ) -> tuple[ProducerId, ProducerEpoch]:
        if current is not None:
            producer_id, epoch = current
            if not 0 <= producer_id < PUBLISHER_ID_MIN or not 0 <= epoch <= PRODUCER_EPOCH_MAX:
                raise InvalidRequestError(
                    f"producer id {producer_id} with epoch {epoch} was never issued; omit both to "
                    "get a new id"
                )
            if epoch < PRODUCER_EPOCH_MAX:
                return producer_id, ProducerEpoch(epoch + 1)
        return await self._take(), _FIRST_EPOCH

    async def _take(self) -> ProducerId:
        failure_before = self._failure
        async with self._allocating:  # those who wait for a block wait for the same one
            if self._next == self._end:
                if self._failure is not None and self._failure is not failure_before:
                    # Otherwise each would wait for the timeouts of all those ahead of it.
                    raise type(self._failure)(str(self._failure))
                await self._allocate()
            taken = self._next
            self._next += 1
        return ProducerId(taken)

    async def _allocate(self) -> None:
        request = AllocateProducerIds(broker_id=self._broker_id, broker_epoch=self._broker_epoch())
        try:
            block = await self._controller.submit(request, timeout_ms=PRODUCER_ID_WAIT_MAX_MS)
        except OttlaError as error:
            self._failure = error
            raise
        self._next, self._end = block.first, block.first + block.count
