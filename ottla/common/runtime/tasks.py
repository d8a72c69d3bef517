"""Background tasks that cannot die unnoticed.

An unexpected exception in a broker's task means that a component has stopped: a partition no longer
replicates, or a timer never fires. asyncio may mention that when the task is garbage collected.
Here it goes at once to a *fatal handler*, which stops the broker with a log line: a restart
recovers, but a half-dead broker does not.

A task may end in two good ways: its owner cancels it (:meth:`stop_task`), or it was started with
:meth:`run`, for finite work, and returns. Everything else is fatal:

* an exception;
* returning, if it was started with :meth:`run_until_stopped`;
* being cancelled without a request, because it awaited something that was cancelled.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Final

Fatal = Callable[[str, BaseException], None]
"""Stop the process, or a test, because the task of this name ended with this. May return."""

_MILLISECONDS_PER_SECOND: Final = 1000


class TaskEndedError(RuntimeError):
    """A task ended that should have gone on until it was stopped."""


class TaskSupervisor:
    """Owns the background tasks of one event loop."""

    def __init__(self, fatal: Fatal) -> None:
        self._fatal = fatal
        self._tasks: dict[asyncio.Task[None], bool] = {}  # whether it may return

    @property
    def names(self) -> tuple[str, ...]:
        """What is running, in alphabetical order."""
        return tuple(sorted(task.get_name() for task in self._tasks))

    def run_until_stopped(
        self, name: str, work: Coroutine[object, object, None]
    ) -> asyncio.Task[None]:
        """Start a task that goes on until it is stopped; it is fatal if it returns."""
        return self._start(name, work, may_return=False)

    def run(self, name: str, work: Coroutine[object, object, None]) -> asyncio.Task[None]:
        """Start a task that comes to an end; it is fatal if it raises."""
        return self._start(name, work, may_return=True)

    async def stop_task(self, task: asyncio.Task[None], *, timeout_ms: int) -> bool:
        """Cancel a task and wait for its end; return whether it came within the time given."""
        task.cancel()
        _, late = await asyncio.wait([task], timeout=timeout_ms / _MILLISECONDS_PER_SECOND)
        return not late

    def cancel_all(self) -> None:
        """Cancel every task, without waiting for its end."""
        for task in self._tasks:
            task.cancel()

    def _start(
        self, name: str, work: Coroutine[object, object, None], *, may_return: bool
    ) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work, name=name)
        # The loop itself holds tasks weakly only.
        self._tasks[task] = may_return
        task.add_done_callback(self._on_done)
        return task

    def _on_done(self, task: asyncio.Task[None]) -> None:
        may_return = self._tasks.pop(task)
        name = task.get_name()
        if task.cancelled():
            if not task.cancelling():
                self._fatal(name, TaskEndedError(f"{name} awaited something that was cancelled"))
            return
        error = task.exception()
        if error is not None:
            self._fatal(name, error)
        elif not may_return and not task.cancelling():
            self._fatal(name, TaskEndedError(f"{name} returned, although it was not stopped"))
