"""Waits until this broker has applied every metadata change that any broker has acknowledged.

That takes one request to the controller, sent after the caller arrived. Callers that arrive while
one is in flight share the next, so a flood of unknown ids costs the controller one request per
broker at a time.
"""

import asyncio
from typing import Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.controller.requests import CatchUp
from ottla.model.errors import RequestTimedOutError, RetriableError
from ottla.model.image import ClusterImage

CATCH_UP_TIMEOUT_MS: Final = 8_000
"""For a caller that cannot do without: several elections, and less than clients wait."""

ATTEMPT_TIMEOUT_MS: Final = 3_000
"""For a caller that can use an older state instead: one election."""

REPEATED_ATTEMPT_TIMEOUT_MS: Final = 250
"""The same after a failure, so that reads stay fast while there is no controller."""


class MetadataCatchUp:
    """Used on one event loop."""

    def __init__(self, controller: ControllerClient, metadata: MetadataCache) -> None:
        self._controller = controller
        self._metadata = metadata
        self._turn = asyncio.Lock()
        self._sent = 0
        self._completed = 0
        """The number of the latest request that succeeded."""
        self._has_failed = False

    @property
    def image(self) -> ClusterImage:
        """The latest image that was applied here."""
        return self._metadata.image

    async def attempt(self) -> bool:
        """Catch up if that is possible soon; return whether it was."""
        try:
            await self.wait(REPEATED_ATTEMPT_TIMEOUT_MS if self._has_failed else ATTEMPT_TIMEOUT_MS)
        except RetriableError:
            self._has_failed = True
            return False
        return True

    async def wait(self, timeout_ms: int = CATCH_UP_TIMEOUT_MS) -> None:
        """Catch up, or raise :exc:`RetriableError`."""
        needed, deadline = self._sent + 1, Deadline(timeout_ms)
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                await self._turn.acquire()
        except TimeoutError:
            raise _unconfirmed(f"no response from the controller in {timeout_ms} ms") from None
        try:
            if self._completed < needed:
                self._sent += 1
                await self._controller.submit(CatchUp(), timeout_ms=deadline.left_ms)
                self._completed, self._has_failed = self._sent, False
        except RetriableError as error:
            raise _unconfirmed(str(error).partition(" (waited")[0]) from error
        finally:
            self._turn.release()


def _unconfirmed(reason: str) -> RequestTimedOutError:
    return RequestTimedOutError(
        f"this broker cannot confirm that it has the latest metadata: {reason}; retry here or on "
        "another broker"
    )
