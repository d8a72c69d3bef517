"""Calls the application's rebalance listener, one call at a time.

A call always runs to completion, even if the member is removed from its group meanwhile, and the
next call waits for it. Only stopping the consumer has a timeout.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextvars import ContextVar
from typing import Final, Protocol

from ottla.client.errors import RebalanceListenerError
from ottla.model.errors import FencedMemberEpochError, UnknownMemberIdError
from ottla.model.ids import TopicPartition


class RebalanceListener(Protocol):
    """Callbacks for partitions that are assigned, revoked or lost; override those you need.

    They are awaited one at a time on the consumer's event loop, and may call the consumer, for
    example to seek or to commit. A partition's records are returned only after
    ``on_partitions_assigned`` has returned, and no longer once ``on_partitions_revoked`` is called.

    If a callback raises, the consumer's next call raises
    :exc:`~ottla.client.errors.RebalanceListenerError`. A commit in a callback that fails because
    the member was removed from its group does not count as a listener error.
    """

    async def on_partitions_assigned(self, partitions: Sequence[TopicPartition]) -> None:
        """Handle newly assigned partitions, which start at the committed offset or by policy."""
        del partitions  # a body, so that type checkers let it be left as it is

    async def on_partitions_revoked(self, partitions: Sequence[TopicPartition]) -> None:
        """Handle partitions that move to other members, or that the stopping consumer gives up.

        With ``enable_auto_commit``, their positions are already committed.
        """
        del partitions  # a body, so that type checkers let it be left as it is

    async def on_partitions_lost(self, partitions: Sequence[TopicPartition]) -> None:
        """Handle partitions that already belong to other members and can no longer be committed."""
        del partitions  # a body, so that type checkers let it be left as it is


is_listening: Final = ContextVar("is_listening", default=False)
"""Whether a rebalance listener is running, possibly in another thread. A listener cannot know
whether the application has finished its current records, so it must not commit them.
"""

Call = Callable[[RebalanceListener], Awaitable[None]]


class ListenerCalls:
    """Calls the listener, if there is one. Each method also raises the previous call's error."""

    def __init__(self, listener: RebalanceListener | None) -> None:
        self.listener = listener
        self._running: asyncio.Task[None] | None = None

    async def assigned(self, partitions: Sequence[TopicPartition]) -> None:
        """Call the listener before reading begins.

        Raises :exc:`RebalanceListenerError`, or the error that removed the member from its group.
        """
        await self._call(lambda listener: listener.on_partitions_assigned(partitions))

    async def revoked(self, partitions: Sequence[TopicPartition]) -> None:
        """Call the listener before partitions go to others; raises as :meth:`assigned`."""
        await self._call(lambda listener: listener.on_partitions_revoked(partitions))

    async def lost(self, partitions: Sequence[TopicPartition]) -> None:
        """Call the listener after partitions went to others; raises as :meth:`assigned`."""
        await self._call(lambda listener: listener.on_partitions_lost(partitions))

    async def stop(self) -> None:
        """Stop waiting for a listener that is still running."""
        if self._running is not None:
            self._running.cancel()
            await asyncio.wait((self._running,))
            self._running = None

    async def _call(self, call: Call) -> None:
        await self._finish()
        if self.listener is not None:
            self._running = asyncio.create_task(
                _run(call, self.listener), name="ottla-consumer-listener"
            )
            await self._finish()

    async def _finish(self) -> None:
        running = self._running
        if running is None:
            return
        # If we are cancelled, the listener is not.
        await asyncio.wait((running,))
        self._running = None
        if running.cancelled():
            raise RebalanceListenerError("the rebalance listener was cancelled")
        error = running.exception()
        if error is None:
            return
        if isinstance(error, UnknownMemberIdError | FencedMemberEpochError):
            raise error
        raise RebalanceListenerError(f"the rebalance listener failed: {error!r}") from error


async def _run(call: Call, listener: RebalanceListener) -> None:
    is_listening.set(True)  # in this task and what it calls
    await call(listener)
