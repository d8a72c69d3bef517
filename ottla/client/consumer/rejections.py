"""The errors that a running consumer both reports and retries, because they may be transient.

When an ACL is replaced, a password is rotated, a partition is offline or the archive is down, the
consumer keeps its position and retries with backoff. The application gets each distinct error once,
however many partitions it affects, and again every ``REPEAT_MS`` while it lasts. An error that
clears before the application asks for records is not raised.
"""

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Final

from ottla.model.errors import OttlaError

REPEAT_MS: Final = 30_000
"""An application that logs errors and continues must not take a lasting refusal for silence."""


@dataclass(slots=True, eq=False)
class _Rejection:
    error: OttlaError
    due_ms: float
    source_count: int = 0


class Rejections:
    """A state machine without clock or network. A *source* is a partition, or a kind of call."""

    def __init__(self) -> None:
        self._by_source: dict[Hashable, _Rejection] = {}
        self._by_text: dict[str, _Rejection] = {}
        self.unraised: dict[str, OttlaError] = {}
        """What the application has yet to get, by its text."""

    def note(self, source: Hashable, error: OttlaError, now_ms: float) -> None:
        """The latest attempt of ``source`` was refused."""
        refusal = self._by_text.setdefault(str(error), _Rejection(error, now_ms))
        if self._by_source.get(source) is not refusal:
            self.clear(source)
            self._by_source[source] = refusal
            refusal.source_count += 1
        if now_ms >= refusal.due_ms:
            refusal.due_ms = now_ms + REPEAT_MS
            self.unraised[str(error)] = error

    def clear(self, source: Hashable) -> None:
        """``source`` has succeeded, or is not tried any more."""
        refusal = self._by_source.pop(source, None)
        if refusal is not None:
            refusal.source_count -= 1
            if not refusal.source_count:
                del self._by_text[str(refusal.error)]
                self.unraised.pop(str(refusal.error), None)

    def take(self) -> OttlaError:
        """Remove and return the oldest of :attr:`unraised`."""
        return self.unraised.pop(next(iter(self.unraised)))
