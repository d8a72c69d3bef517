"""Decides when a failed task is started again.

Kafka Connect leaves a failed task down until a person restarts it. Here a task is restarted a few
seconds after its first failure, and the delay doubles with each further failure, up to
``CONNECT_RESTART_DELAY_MAX_MS``. The delay is reset once the task has run for
``CONNECT_STEADY_MS``. Restarts never stop, because most causes (an unavailable database, a full
disk) clear without notice.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from ottla.tools.connect.tasks import FAILED, Task, TaskId

CONNECT_RESTART_DELAY_MIN_MS: Final = 5_000
"""The delay before a connector's task is restarted after its first failure: long enough for a
database to restart.
"""

CONNECT_RESTART_DELAY_MAX_MS: Final = 300_000
"""The longest delay before a repeatedly failing task is restarted. A cause that only a person can
fix then costs almost nothing.
"""

CONNECT_STEADY_MS: Final = 600_000
"""A connector's task that has run this long since its last failure gets the shortest restart delay
again.
"""


@dataclass(slots=True)
class _Failures:
    delay_ms: int
    failed_at_ms: int
    restart_at_ms: int | None
    """``None``: it was restarted, or runs again by itself."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A task failed, and is restarted in so many milliseconds."""

    task: Task
    restart_in_ms: int


@dataclass(frozen=True, slots=True)
class Restart:
    """Restart this now."""

    task: TaskId


class Restarts:
    """A state machine; ``step`` gets every task that is this worker's, as often as one likes."""

    def __init__(self) -> None:
        self._failures: dict[TaskId, _Failures] = {}

    def __repr__(self) -> str:
        return f"<Restarts of {len(self._failures)} tasks>"

    def step(self, tasks: Iterable[Task], now_ms: int) -> list[Failure | Restart]:
        """Return what is new, and what to do."""
        effects: list[Failure | Restart] = []
        known, self._failures = self._failures, {}
        for task in tasks:
            failures = known.get(task.id)
            if task.state == FAILED:
                if failures is None or failures.restart_at_ms is None:
                    failures = _next(failures, now_ms)
                    effects.append(Failure(task, failures.delay_ms))
                elif now_ms >= failures.restart_at_ms:
                    failures.restart_at_ms = None
                    effects.append(Restart(task.id))
            elif failures is not None:
                failures.restart_at_ms = None
                if now_ms - failures.failed_at_ms >= failures.delay_ms + CONNECT_STEADY_MS:
                    continue
            if failures is not None:
                self._failures[task.id] = failures
        return effects


def _next(before: _Failures | None, now_ms: int) -> _Failures:
    delay_ms = (
        CONNECT_RESTART_DELAY_MIN_MS
        if before is None
        else min(2 * before.delay_ms, CONNECT_RESTART_DELAY_MAX_MS)
    )
    return _Failures(delay_ms, now_ms, now_ms + delay_ms)
