"""Reports the progress of moves on standard error.

A terminal gets one line that is updated; a pipe gets a new line every few seconds.
"""

import time
from collections.abc import Sequence
from typing import Final

from ottla.cli.output import say
from ottla.cli.status_line import StatusLine
from ottla.model.moves import GoalProgress, MoveProgress
from ottla.model.wording import as_size, named

INTERVAL_S: Final = 5.0
"""Between lines, if standard error is not a terminal."""


class MovesProgress(StatusLine):
    """Shows the progress while it is entered."""

    def __init__(self, *, total: int) -> None:
        """``total`` is the number of partitions that are expected to move."""
        super().__init__()
        self._total = total
        self._waiting = total
        self._moves: Sequence[MoveProgress] = ()
        self._problem = ""
        self._said_at_s = time.monotonic()

    def show(self, goals: Sequence[GoalProgress], moves: Sequence[MoveProgress]) -> None:
        """Show the goals and the moves that are left."""
        counts = [goal.waiting_partitions for goal in goals]
        if None in counts:
            self._waiting = min(self._waiting, max(0, self._total - len(moves)))
        else:
            self._waiting = sum(count or 0 for count in counts)
        self._moves = moves
        self._total = max(self._total, self._waiting + len(moves))
        problems = [move.problem for move in moves] + [goal.problem for goal in goals]
        self._problem = next(filter(None, problems), "")
        if self.is_shown:
            self.update(self.text)
        elif time.monotonic() - self._said_at_s >= INTERVAL_S:
            self._said_at_s = time.monotonic()
            say(self.text)

    @property
    def first_text(self) -> str:
        """See :class:`StatusLine`."""
        return self.text

    @property
    def text(self) -> str:
        """``moved 3 of 12 partitions; in progress: web-1, web-4, 1.2 GB of 3.0 GB``."""
        text = f"moved {self._done:,} of {self._total:,} partitions"
        if self._moves:
            text += f"; in progress: {self._names}"
        if total_bytes := sum(move.total_bytes for move in self._moves):
            copied_bytes = sum(move.copied_bytes for move in self._moves)
            text += f", {as_size(copied_bytes)} of {as_size(total_bytes)}"
        return f"{text}; waiting because {self._problem}" if self._problem else text

    def interrupted(self, *, continues: bool) -> str:
        """Describe the state after Ctrl-C; the controller ``continues`` with the waiting moves."""
        parts = [f"interrupted: {self._done:,} of {self._total:,} partitions have moved"]
        if continues:
            parts.append("the controller moves the others in the background")
        else:
            if self._moves:
                parts.append(f"{self._names} will finish in the background")
            if self._waiting:
                parts.append(f"{self._waiting:,} did not start")
        return "; ".join(parts)

    @property
    def _done(self) -> int:
        return self._total - self._waiting - len(self._moves)

    @property
    def _names(self) -> str:
        return named([move.topic_partition for move in self._moves])
