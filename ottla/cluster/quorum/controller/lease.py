"""Leadership lease: how long this broker may serve reads as a leader.

The controller elects other leaders when a broker has been silent for the session timeout, counted
from the arrival of its last heartbeat. So no other broker leads until that long after this one
*sent* its last acknowledged heartbeat. After that this broker cannot know, because it gets no
metadata if it is isolated. A session that ends is given up sooner, and the next controller may not
know of a session with the previous one. If a response says that the broker was fenced, others
already lead, so that metadata must be applied first.

Records need no lease: a replaced leader can commit nothing more, and committed records stay valid.
But a client that only reads state, such as a committed offset or its group membership, must not get
stale responses for as long as the broker is isolated.

Every election of a controller *interrupts* the lease of all brokers. For that time, callers may
wait for it instead of failing. The time counts from the loss, so an isolated broker delays no
client after that.

The lease is not a guarantee. A leader that is replaced for another reason than silence, for example
by an administrator, learns that from the metadata a moment later.
"""

import asyncio
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.broker_sessions import SessionAnswer
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.ids import NO_METADATA, MetadataOffset

ENDED_SESSION_MS: Final = 100
"""Less than the grace in which the controller waits for another session."""

INTERRUPTION_MAX_MS: Final = 3_000
"""Longer than an election, and shorter than the five seconds that librdkafka gives a heartbeat."""


class Lease:
    """One for a broker; not held before its first heartbeat was answered."""

    def __init__(self, clock: Clock, metadata: MetadataCache, *, duration_ms: int) -> None:
        """Count on ``clock``; ``duration_ms`` is the controller's session timeout.

        ``metadata`` is what this broker has applied.
        """
        self._clock: Final = clock
        self._metadata: Final = metadata
        self._duration_ms: Final = duration_ms
        self._until_ms: int | None = None
        self._fenced_at: MetadataOffset = NO_METADATA
        self._latest_offset: MetadataOffset = NO_METADATA
        self._answered_ms = clock.now_ms()
        self._doubted = asyncio.Event()
        self._renewed = asyncio.Event()

    @property
    def is_held(self) -> bool:
        """Whether no other broker can lead, because of silence, what this one leads."""
        if self._until_ms is None or self._clock.now_ms() >= self._until_ms:
            return False
        return self._metadata.image.metadata_offset >= self._fenced_at

    @property
    def is_interrupted(self) -> bool:
        """Whether it was lost just now, and may be renewed in a moment."""
        if self._until_ms is None:
            return False
        return 0 <= self._clock.now_ms() - self._until_ms < INTERRUPTION_MAX_MS

    async def wait_renewed(self) -> None:
        """Wait while it :attr:`is_interrupted`, until the controller's next response."""
        if self._until_ms is not None and self.is_interrupted:
            self._renewed.clear()
            left_ms = self._until_ms + INTERRUPTION_MAX_MS - self._clock.now_ms()
            await wait_for_event(self._renewed, left_ms)

    def is_in_doubt(self, silence_ms: int) -> bool:
        """Whether it is not held, the metadata lags, or the controller was silent for so long."""
        is_silent = self._clock.now_ms() - self._answered_ms >= silence_ms
        return is_silent or self._is_behind or not self.is_held

    async def wait_doubt(self, silence_ms: int) -> None:
        """Wait until :meth:`is_in_doubt`, or until a session ends."""
        self._doubted.clear()
        while not self.is_in_doubt(silence_ms):
            left_ms = self._answered_ms + silence_ms - self._clock.now_ms()
            if await wait_for_event(self._doubted, left_ms):
                return

    @property
    def _is_behind(self) -> bool:
        return self._metadata.image.metadata_offset < self._latest_offset

    def now_ms(self) -> int:
        """Return the time to give to :meth:`renew` if what is sent now is answered."""
        return self._clock.now_ms()

    def renew(self, sent_ms: int, answer: SessionAnswer) -> None:
        """Take the answer to a heartbeat which was sent then."""
        self._until_ms = max(self._until_ms or 0, sent_ms + self._duration_ms)
        self._answered_ms, self._latest_offset = self._clock.now_ms(), answer.metadata_offset
        self._renewed.set()
        if self._is_behind:
            self._doubted.set()
        if answer.fenced:
            self._fenced_at = max(self._fenced_at, answer.metadata_offset)

    def session_ended(self) -> None:
        """Take note that the session broke, or that its controller was deposed."""
        self._doubted.set()
        if self._until_ms is not None:
            self._until_ms = min(self._until_ms, self._clock.now_ms() + ENDED_SESSION_MS)
