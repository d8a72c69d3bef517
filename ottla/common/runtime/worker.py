"""A thread that works in rounds, each triggered by an item in its inbox.

The work is a generator. It yields how long it will wait for the inbox, and is sent the first item,
or :data:`NOTHING` after the timeout. It gets further items with :meth:`Worker.take`. So the work
does not depend on threads, and a simulation can schedule its rounds.
"""

import asyncio
import queue
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final, Protocol


class Nothing:
    """Stands for an inbox in which there is nothing."""


NOTHING: Final = Nothing()


type Rounds[T] = Generator[float | None, T | Nothing]
"""Yields seconds to wait; ``None``: until something comes."""


class Worker[T](Protocol):
    """See the module. All but :meth:`put` and :meth:`take` are for the event loop alone."""

    def put(self, item: T) -> None:
        """Put something into the inbox; from any thread."""

    def take(self) -> T | Nothing:
        """Take what is next in the inbox, without waiting; for the work itself."""

    def waiting(self) -> int:
        """Return how much is in the inbox."""

    def call[R](self, work: Callable[[], R]) -> asyncio.Future[R]:
        """Do something there, before the rounds begin."""

    def start(self, rounds: Rounds[T]) -> asyncio.Future[None]:
        """Begin the rounds; done when they end, after the callbacks that they have scheduled."""

    def close(self) -> None:
        """Do nothing after the present work."""


class WorkerThread[T]:
    """A :class:`Worker` with a real thread."""

    def __init__(self, name: str) -> None:
        """Have a thread as soon as there is something to do."""
        self._loop = asyncio.get_running_loop()
        self._executor = ThreadPoolExecutor(1, thread_name_prefix=name)
        self._inbox: queue.SimpleQueue[T] = queue.SimpleQueue()
        self.put = self._inbox.put
        self.waiting = self._inbox.qsize

    def take(self) -> T | Nothing:
        """See :class:`Worker`."""
        try:
            return self._inbox.get_nowait()
        except queue.Empty:
            return NOTHING

    def call[R](self, work: Callable[[], R]) -> asyncio.Future[R]:
        """See :class:`Worker`."""
        return self._loop.run_in_executor(self._executor, work)

    def start(self, rounds: Rounds[T]) -> asyncio.Future[None]:
        """See :class:`Worker`."""
        # The executor's future is done at once if the thread has already ended.
        return self._loop.create_task(_later(self.call(partial(self._run, rounds))))

    def close(self) -> None:
        """See :class:`Worker`."""
        self._executor.shutdown(wait=False)

    def _run(self, rounds: Rounds[T]) -> None:
        try:
            wait_s = next(rounds)
            while True:
                try:
                    item: T | Nothing = self._inbox.get(timeout=wait_s)
                except queue.Empty:
                    item = NOTHING
                wait_s = rounds.send(item)
        except StopIteration:
            return


async def _later(ended: asyncio.Future[None]) -> None:
    await ended
