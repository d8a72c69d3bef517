"""Waits until every broker that serves clients has applied a change of the metadata.

Each broker checks rights and passwords in its own image. So a revocation holds everywhere only
when all brokers have applied it, or when those that are cut off from the controller are fenced.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.staleness import NoResponse, Standing
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage

NOT_CONFIRMED: Final = Event("access.change_unconfirmed", Severity.WARNING)

ASKING_MIN_MS: Final = 5
ASKING_MAX_MS: Final = 200
"""The pauses before a broker that lags is asked again."""

FENCING_MS: Final = 2_000
"""The time after a session's timeout in which its broker is fenced, also during an election."""


class Spreading:
    """Asks the other brokers how far they have applied the metadata."""

    def __init__(
        self,
        broker_id: BrokerId,
        metadata: MetadataCache,
        ask: Callable[[BrokerImage], Awaitable[Standing | NoResponse]],
        *,
        session_timeout_ms: int,
    ) -> None:
        self._broker_id = broker_id
        self._metadata = metadata
        self._ask = ask
        self._timeout_ms = session_timeout_ms + FENCING_MS

    async def wait(self) -> None:
        """Wait for what this broker has applied by now; log the brokers that do not confirm it."""
        image = self._metadata.image
        lagging = set(image.brokers) - {self._broker_id}

        async def confirm(broker_id: BrokerId) -> None:
            backoff = Backoff(ASKING_MIN_MS, ASKING_MAX_MS)
            while (peer := self._metadata.image.brokers.get(broker_id)) and not peer.fenced:
                found = await self._ask(peer)
                if isinstance(found, Standing) and found.metadata_offset >= image.metadata_offset:
                    break
                await backoff.pause()
            lagging.remove(broker_id)

        with suppress(TimeoutError):
            async with asyncio.timeout(self._timeout_ms / 1000):
                await asyncio.gather(*map(confirm, sorted(lagging)))
        brokers = self._metadata.image.brokers
        for broker_id in sorted(lagging):
            if broker_id in brokers and not brokers[broker_id].fenced:
                reason = "it may still apply the previous rules and passwords"
                emit(NOT_CONFIRMED, broker_id=broker_id, reason=reason)
