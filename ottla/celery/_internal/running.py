"""Finds the jobs of running tasks that have no ``acks_late``, in the relay.

Celery acknowledges such a task at its start, so that it never runs twice. Its job stays locked
instead, and is marked so that the brokers make it a dead letter if the lock is lost. The task can
outlast its channel, so its end arrives on any socket, under an id that is unique in the process.
"""

from typing import Final

from ottla.celery._internal.intake import Intake
from ottla.client.worker.delivery import ACCEPTED, rejected
from ottla.model.share_delivery import LOST_CAUSE

_LOST: Final = rejected(LOST_CAUSE)


class RunningTasks:
    """See above."""

    def __init__(self) -> None:
        self._running: dict[int, tuple[Intake, int]] = {}
        self._has_worker = True

    def start(self, run_id: int, intake: Intake, tag: int) -> None:
        """Note that a task has started."""
        intake.start_run(tag)
        self._running[run_id] = intake, tag
        if not self._has_worker:
            self.end(run_id, is_lost=True)

    def end(self, run_id: int, *, is_lost: bool) -> None:
        """Finish a task's job, or make it a dead letter if its process has died."""
        if (found := self._running.pop(run_id, None)) is not None:
            found[0].end_run(found[1], _LOST if is_lost else ACCEPTED)

    def lose_all(self) -> None:
        """Make dead letters of the tasks that the worker has left unfinished."""
        self._has_worker = False
        for run_id in list(self._running):
            self.end(run_id, is_lost=True)
