"""A request whose chunks are queued: collects their offsets, and completes its future."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from ottla.cluster.api.publish import Published
from ottla.cluster.serving.publish.plan import Plan, PublishChunk
from ottla.model.errors import OttlaError, RequestTimedOutError
from ottla.model.ids import NO_OFFSET, Offset

EXPIRY_DELAY_MS: Final = 20
"""Lets the forwarder's timeout come first, because its error names the cause."""


class PendingPublication:
    """It fails with its first chunk that fails; its unsent chunks are then withdrawn."""

    def __init__(self, plan: Plan, *, timeout_ms: int, left_ms: int) -> None:
        self._loop = loop = asyncio.get_running_loop()
        self.future: Final[asyncio.Future[Published]] = loop.create_future()
        self.deadline_s: Final = loop.time() + left_ms / 1000
        self.size_bytes: Final = plan.size_bytes
        self.on_failure: Callable[[PendingPublication], None] | None = None
        """Called before any further batch is sent, unlike the callbacks of the future."""
        self._topic = plan.topic
        self._timeout_ms = timeout_ms
        self._positions = [(-1, NO_OFFSET)] * plan.record_count
        self._outstanding = len(plan.chunks)
        self._is_repeat = False
        self._timer = loop.call_at(self.deadline_s + EXPIRY_DELAY_MS / 1000, self._expire)
        self.future.add_done_callback(self._ended)

    @property
    def left_ms(self) -> int:
        """The time until the request expires."""
        return max(1, round((self.deadline_s - self._loop.time()) * 1000))

    def committed(self, chunk: PublishChunk, base_offset: int, *, is_repeat: bool = False) -> None:
        """Record where a chunk is."""
        if self.future.done():
            return
        positions, partition = self._positions, chunk.partition
        for offset, index in enumerate(chunk.indexes, base_offset):
            positions[index] = partition, Offset(offset)
        self._is_repeat |= is_repeat
        self._outstanding -= 1
        if not self._outstanding:
            self.future.set_result(
                Published(self._positions, len(self._topic.partitions), self._is_repeat)
            )

    def fail(self, error: OttlaError) -> None:
        """Fail the request, unless it is complete."""
        if self.future.done():
            return
        self.future.set_exception(error)
        if self.on_failure is not None:
            self.on_failure(self)

    def _expire(self) -> None:
        self.fail(
            RequestTimedOutError(
                f"the records for topic {self._topic.name} were not all committed within "
                f"{self._timeout_ms} ms; they may still be committed"
            )
        )

    def _ended(self, future: asyncio.Future[Published]) -> None:
        self._timer.cancel()
        if not future.cancelled():
            future.exception()  # Its caller may be gone, which is not worth a warning.
