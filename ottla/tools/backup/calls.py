"""Calls to a bucket that outlast a short outage, and end promptly after Ctrl-C.

A backup or restore may take hours, so one failed request must not end it. Each call runs on a
thread of its own, which lets its caller give up on a request that hangs.
"""

import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, wait
from typing import Final

from ottla.common.runtime.objects import StoreUnavailableError

RETRY_DELAYS_S: Final = (0.2, 1, 2, 4, 8, 15, 15, 15)
"""About a minute, which covers the restart of a store."""

CLEAN_UP_S: Final = 3
"""After an interruption, for all further calls together. A later backup removes what is left."""

_POLL_S: Final = 0.1


class Calls:
    """Makes each call once, on the caller's thread; for a directory."""

    def run[T](self, call: Callable[[], T]) -> T:
        """Return the result of a call, which must be safe to repeat."""
        return call()

    def interrupt(self) -> None:
        """Stop retrying, and limit the time for current and further calls."""

    def resume(self) -> None:
        """Undo :meth:`interrupt`."""


class RetriedCalls(Calls):
    """See the module."""

    def __init__(self, threads: Executor, delays_s: Sequence[float] = RETRY_DELAYS_S) -> None:
        self._threads = threads
        self._delays_s = delays_s
        self._interrupted = threading.Event()
        self._deadline_s = 0.0

    def run[T](self, call: Callable[[], T]) -> T:
        for delay_s in self._delays_s:
            try:
                return self._once(call)
            except StoreUnavailableError:
                if self._interrupted.wait(delay_s):
                    raise
        return self._once(call)

    def interrupt(self) -> None:
        if not self._interrupted.is_set():
            self._deadline_s = time.monotonic() + CLEAN_UP_S
            self._interrupted.set()

    def resume(self) -> None:
        self._interrupted.clear()

    def _once[T](self, call: Callable[[], T]) -> T:
        self._check_deadline()
        future = self._threads.submit(call)
        while not wait([future], _POLL_S).done:
            self._check_deadline()
        return future.result()

    def _check_deadline(self) -> None:
        if self._interrupted.is_set() and time.monotonic() > self._deadline_s:
            raise StoreUnavailableError("the command was interrupted")
