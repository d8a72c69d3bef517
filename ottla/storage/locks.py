"""Keeps the reads on other threads apart from the few changes that they could not survive.

A closed segment normally never changes, so readers need no lock against the appending thread. But a
split shortens a segment, and a removal closes its files. Both are rare, and wait for the reads in
progress. Reads on the event loop do not take this lock.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

Lock: Final = threading.Lock
"""For changes in memory. The package has no other use for threading, and starts no threads."""


class ReadLock:
    """Shared by any number of readers, with ``with``; not reentrant."""

    __slots__ = ("_changed", "_is_excluding", "_readers")

    def __init__(self) -> None:
        self._changed = threading.Condition(threading.Lock())
        self._readers = 0
        self._is_excluding = False

    def __enter__(self) -> None:
        with self._changed:
            while self._is_excluding:
                self._changed.wait()
            self._readers += 1

    def __exit__(self, *_: object) -> None:
        with self._changed:
            self._readers -= 1
            if self._is_excluding:
                self._changed.notify_all()

    @contextmanager
    def exclusive(self) -> Iterator[None]:
        """Wait for the reads in progress, and hold new ones back. One thread at a time."""
        with self._changed:
            self._is_excluding = True
            self._changed.wait_for(lambda: not self._readers)
        try:
            yield
        finally:
            with self._changed:
                self._is_excluding = False
                self._changed.notify_all()
