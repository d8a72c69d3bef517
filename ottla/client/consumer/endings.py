"""Tells whether an application that stops its consumer has finished the records that it has.

Stopping is not success: ``finally: consumer.close()`` also runs after a failure. The records count
as unfinished if the consumer is stopped

* while an exception propagates or is handled, or at exit after an uncaught one;
* in a signal handler;
* after the task that took them was cancelled or has failed;
* by another task or thread, while the one that took them still runs.

Everything else looks like a loop that was left normally, including an exception that was caught
earlier. ``strict_auto_commit`` is for those cases.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
import threading
from collections.abc import Iterator
from types import FrameType


class Recipient:
    """The task or thread that took the latest records, and that may still process them."""

    __slots__ = ("_handled", "_task", "_thread_id", "_uncaught")

    def __init__(self) -> None:
        self._task: asyncio.Task[object] | None = None
        self._thread_id: int | None = None
        self._handled: BaseException | None = None
        """An exception that is older than the records: a consumer may run inside ``except``."""
        self._uncaught = _last_uncaught()

    def note_task(self) -> None:
        """Note that the calling task takes records."""
        task = self._task
        self._task = asyncio.current_task(None if task is None else task.get_loop())
        self._handled = sys.exception()

    def note_thread(self) -> None:
        """Note that the calling thread takes records."""
        self._thread_id = threading.get_ident()
        self._handled = sys.exception()

    def has_finished(self) -> bool:
        """Return whether nothing shows unfinished work. Call it where the application stops."""
        error = sys.exception()
        return not (
            (error is not self._handled and _is_failure(error))
            or _last_uncaught() is not self._uncaught
            or _is_in_signal_handler()
            or (self._task is not None and _is_task_unfinished(self._task))
            or (self._thread_id is not None and _is_other_thread_busy(self._thread_id))
        )


def _last_uncaught() -> object:
    return getattr(sys, "last_value", None)


def _is_failure(error: BaseException | None) -> bool:
    if isinstance(error, SystemExit) and not error.code:
        # In the function that stops the consumer, sys.exit() leaves the loop as "return" does.
        return error.__traceback__ is not None and error.__traceback__.tb_next is not None
    # A generator around the loop gets GeneratorExit after its caller's "break", too.
    return error is not None and not isinstance(error, GeneratorExit)


def _is_in_signal_handler() -> bool:
    """A handler is called with the frame that it interrupts, which is also its caller."""
    return any(map(_has_caller_as_argument, _stack(inspect.currentframe())))


def _has_caller_as_argument(frame: FrameType) -> bool:
    names, rest, _, values = inspect.getargvalues(frame)
    arguments = [values.get(name) for name in names]
    if rest is not None and isinstance(more := values.get(rest), tuple):
        arguments += more
    return frame.f_back is not None and any(each is frame.f_back for each in arguments)


def _is_task_unfinished(task: asyncio.Task[object]) -> bool:
    if task.cancelling() or task.cancelled():
        return True
    # A task that runs or has failed has a stack. exception() would keep a failure from the log.
    return task is not asyncio.current_task(task.get_loop()) and bool(task.get_stack(limit=1))


def _is_other_thread_busy(thread_id: int) -> bool:
    """A thread that has ended has no frames, and an idle one of a pool has only Python's own."""
    if thread_id == threading.get_ident():
        return False
    return any(
        str(frame.f_globals.get("__name__")).partition(".")[0] not in sys.stdlib_module_names
        for frame in _stack(sys._current_frames().get(thread_id))  # noqa: SLF001 -- documented
    )


def _stack(innermost: FrameType | None) -> Iterator[FrameType]:
    frame = innermost
    while frame is not None:
        yield frame
        frame = frame.f_back
