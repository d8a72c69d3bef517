"""A sequence of publish requests that keeps its order through failures.

Unnumbered requests are pipelined: each partition's queue keeps their order, and a failure withdraws
the later ones. A numbered request is sent only when all earlier ones are committed. Leaders accept
gaps in the numbers, so it could otherwise overtake a failed request, whose repeat they would then
reject.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final

from ottla.cluster.api.publish import Publication, Published
from ottla.cluster.serving.forwarding.pending import PendingChunks
from ottla.model.errors import OperationNotAttemptedError, OttlaError
from ottla.model.limits import MIB

STREAM_BYTES_MAX: Final = 2 * MIB
STREAM_REQUESTS_MAX: Final = 2_000
"""A stream waits while this many bytes or requests are unacknowledged."""

type Prepared = Callable[[], PendingChunks[Published]]
"""Sends a request that has passed all checks."""


class BrokerPublishStream:
    """See :class:`~ottla.cluster.api.publish.PublishStream`."""

    def __init__(self, prepare: Callable[[Publication], Awaitable[Prepared]]) -> None:
        self._prepare = prepare
        self._pending: deque[PendingChunks[Published]] = deque()
        self._pending_bytes = 0
        self._was_numbered = False
        self._has_failed = False

    async def submit(self, publication: Publication) -> asyncio.Future[Published]:
        try:
            return await self._submit(publication)
        except BaseException:
            self._has_failed = True
            raise

    def close(self) -> None:
        self._has_failed = True
        for request in self._pending:
            request.future.cancel()

    async def _submit(self, publication: Publication) -> asyncio.Future[Published]:
        await self._wait_while(
            lambda: (
                self._pending_bytes >= STREAM_BYTES_MAX or len(self._pending) >= STREAM_REQUESTS_MAX
            )
        )
        send = await self._prepare(publication)
        is_numbered = bool(publication.publisher)
        await self._wait_while(lambda: is_numbered or self._was_numbered)
        request, self._was_numbered = send(), is_numbered
        request.on_failure = self._fail_after
        self._pending.append(request)
        self._pending_bytes += request.size_bytes
        if request.future.done():  # It could not be queued.
            self._fail_after(request)
        return request.future

    async def _wait_while(self, must_wait: Callable[[], bool]) -> None:
        """Wait for the oldest requests; raise if any request has failed."""
        pending = self._pending
        while pending and not self._has_failed:
            if not pending[0].future.done():
                if not must_wait():
                    return
                await asyncio.wait([pending[0].future])
            self._pending_bytes -= pending.popleft().size_bytes
        if self._has_failed:
            raise _earlier_request_failed()

    def _fail_after(self, failed: PendingChunks[Published]) -> None:
        self._has_failed = True
        while (last := self._pending.pop()) is not failed:
            last.on_failure = None
            last.fail(_earlier_request_failed())
        self._pending.append(failed)


def _earlier_request_failed() -> OttlaError:
    return OperationNotAttemptedError(
        "an earlier request of this stream failed; resend from there on a new stream"
    )
