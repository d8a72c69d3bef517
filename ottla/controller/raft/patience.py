"""How long a leader waits for a majority before it steps down.

A voter responds only after it has synced. So if a majority needs a voter whose sync outlasts a
fixed timeout, every term fails at its first entry. The timeout therefore follows the longest recent
wait for a majority: for an election, for a commit, or in vain. Each shorter wait halves it.

Only a leader's own timeout changes. Followers suspect a silent leader as early as ever, so an
ordinary fail-over takes no longer. Safety depends on no timeout.
"""

from typing import Final

MARGIN: Final = 4
"""Syncs vary, and a voter may have to finish one before it begins the one that is awaited."""

PATIENCE_MAX_MS: Final = 60_000
"""Three times as long as a disk may stall by default before its broker gives up."""


class Patience:
    """Tracks how long one node waits for a majority, through all its terms."""

    def __init__(self, shortest_ms: int) -> None:
        self._shortest_ms = shortest_ms
        self.timeout_ms = shortest_ms
        self._awaited: tuple[int, int] | None = None
        """The entry whose commit is being timed, and when it was appended."""

    def waited(self, duration_ms: int) -> None:
        """Learn that a majority took this long, or longer."""
        wanted_ms = max(self._shortest_ms, MARGIN * duration_ms, self.timeout_ms // 2)
        self.timeout_ms = min(wanted_ms, PATIENCE_MAX_MS)

    def leads(self, *, last_index: int, commit_index: int, now_ms: int) -> None:
        """Take the log of a leader at each tick, and time one commit at a time."""
        if self._awaited is not None and commit_index >= self._awaited[0]:
            self.waited(now_ms - self._awaited[1])
            self._awaited = None
        if self._awaited is None and last_index > commit_index:
            self._awaited = last_index, now_ms

    def stopped_leading(self, *, has_majority: bool) -> None:
        """Learn that a term is over; without a majority, it has failed."""
        self._awaited = None
        if not has_majority:
            self.waited(self.timeout_ms)
