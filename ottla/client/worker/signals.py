"""Ends running workers on SIGTERM and SIGINT: in an orderly way first, at once the second time.

The handlers are installed while at least one worker asks for them, and only from the main thread,
because Python allows no other. The previous handlers are restored afterwards.
"""

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, Final

from ottla.common.runtime.host import IS_UNIX

WAKE_INTERVAL_S: Final = 0.25
"""The kernel may give a signal to any thread, but its handler runs only when the main one wakes."""

_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)
_KILLED_BY_SIGNAL: Final = 128
"""Shells add the signal's number to this exit status."""


class _Handlers:
    """The process's signal handlers."""

    def __init__(self) -> None:
        self._stops: list[Callable[[], None]] = []
        self._previous: dict[signal.Signals, Any] = {}
        self._is_signalled = False

    def add(self, stop: Callable[[], None]) -> None:
        self._stops.append(stop)
        if len(self._stops) == 1:
            self._is_signalled = False
            self._previous = {each: signal.signal(each, self._handle) for each in _SIGNALS}
        elif self._is_signalled:
            stop()

    def remove(self, stop: Callable[[], None]) -> None:
        self._stops.remove(stop)
        if not self._stops:
            self._restore()

    def forget(self) -> None:
        """A job's child process, as of ``multiprocessing``, must react to signals as usual."""
        if self._stops:
            self._restore()

    def _restore(self) -> None:
        for number, handler in self._previous.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)

    def _handle(self, number: int, _frame: FrameType | None) -> None:
        if self._is_signalled:
            os._exit(_KILLED_BY_SIGNAL + number)  # an exception could be caught by a job
        self._is_signalled = True
        for stop in self._stops:
            stop()


_handlers: Final = _Handlers()
if IS_UNIX:
    os.register_at_fork(after_in_child=_handlers.forget)


@contextmanager
def stop_on_signals(stop: Callable[[], None]) -> Iterator[None]:
    """Call ``stop`` from the handler of the first signal. Does nothing outside the main thread."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    _handlers.add(stop)
    try:
        yield
    finally:
        _handlers.remove(stop)
