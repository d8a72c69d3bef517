"""Logs the errors that a running worker retries, without repeating them at every retry."""

import logging
from typing import Final

from ottla.client.clock import loop_time_ms
from ottla.client.consumer.rejections import REPEAT_MS
from ottla.model.errors import OttlaError

PATIENCE_MS: Final = 10_000
"""A transient error becomes a warning once it has lasted longer than any election."""

_log = logging.getLogger(__name__)


class Problems:
    """The errors of one queue's consumer."""

    def __init__(self, queue: str) -> None:
        self._queue = queue
        self._seen_ms: dict[tuple[str, str], tuple[float, float]] = {}
        """By consequence and error class: when it was last seen, and when to warn next."""

    def note(self, consequence: str, error: OttlaError, *, is_urgent: bool = False) -> None:
        """Warn if the error is permanent, urgent or persistent; then every ``REPEAT_MS``."""
        now_ms, key = loop_time_ms(), (consequence, error.name)
        seen_ms, due_ms = self._seen_ms.get(key, (now_ms - 2 * REPEAT_MS, 0))
        if now_ms - seen_ms > REPEAT_MS:
            due_ms = now_ms + (PATIENCE_MS if error.retriable and not is_urgent else 0)
        level = logging.DEBUG
        if now_ms >= due_ms:
            level, due_ms = logging.WARNING, now_ms + REPEAT_MS
        self._seen_ms[key] = now_ms, due_ms
        _log.log(level, "queue %s: %s: %s", self._queue, consequence, error)

    def solved(self, consequence: str) -> None:
        """Start counting afresh, because the operation has succeeded."""
        for key in [key for key in self._seen_ms if key[0] == consequence]:
            del self._seen_ms[key]
