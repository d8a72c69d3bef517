"""Runs jobs in a fixed number of slots: as tasks of the event loop, or in threads.

Jobs wait in one queue and start in the order of their arrival. Threads take the next job themselves
and report results in bulk, because waking the event loop costs more than a short job.
"""

import asyncio
import contextvars
import threading
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Final

from ottla.client.worker.delivery import ACCEPTED, RETURNED, Delivery, Outcome
from ottla.client.worker.handler import Handler
from ottla.client.worker.time_limit import CANCEL_TIMEOUT_MS

Finished = tuple[Delivery, Outcome, float]
"""A job, its outcome, and its duration in milliseconds."""

current_slots: Final[contextvars.ContextVar[Slots | None]] = contextvars.ContextVar(
    "ottla_current_slots", default=None
)
"""The slots that run the current job; ``None`` outside a job."""


class Slots(ABC):
    """Runs jobs in a fixed number of slots.

    ``report`` is called on the event loop when :attr:`finished` has entries.
    """

    def __init__(self, count: int, handler: Handler, report: Callable[[], None]) -> None:
        self.waiting: deque[Delivery] = deque()
        self.finished: deque[Finished] = deque()
        self._count = count
        self._handler = handler
        self._report = report
        self._loop = asyncio.get_running_loop()

    @abstractmethod
    def submit(self, deliveries: list[Delivery], unsettled: int) -> None:
        """Run these jobs; ``unsettled`` counts them together with the earlier ones."""

    @abstractmethod
    async def close(self) -> None:
        """Cancel or abandon the running jobs, and report nothing more."""

    def take_back(self, count: int) -> list[Delivery]:
        """Remove and return up to ``count`` jobs that have not started, newest first."""
        taken: list[Delivery] = []
        with suppress(IndexError):
            while len(taken) < count:
                taken.append(self.waiting.pop())
        return taken


class TaskSlots(Slots):
    """Each job is a task, so it has its own context variables and can be cancelled."""

    def __init__(self, count: int, handler: Handler, report: Callable[[], None]) -> None:
        super().__init__(count, handler, report)
        self._running: dict[Delivery, asyncio.Task[None]] = {}
        self._is_closed = False
        self._context = contextvars.copy_context()
        self._context.run(current_slots.set, self)

    def submit(self, deliveries: list[Delivery], unsettled: int) -> None:  # noqa: ARG002
        self.waiting.extend(deliveries)
        self._fill()

    async def close(self) -> None:
        self._is_closed = True
        if tasks := list(self._running.values()):
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks, timeout=CANCEL_TIMEOUT_MS / 1000)

    def _fill(self) -> None:
        while self.waiting and len(self._running) < self._count:
            delivery = self.waiting.popleft()
            task = self._loop.create_task(self._run(delivery), context=self._context.copy())
            self._running[delivery] = task
            task.add_done_callback(lambda _, done=delivery: self._ended(done))  # type: ignore[misc]

    async def _run(self, delivery: Delivery) -> None:
        began_s = time.perf_counter()
        outcome = await self._handler.run_async(delivery) if delivery.is_confirmed else RETURNED
        if self._is_closed and outcome is ACCEPTED:
            return  # it has caught its cancellation, which is not success
        self.finished.append((delivery, outcome, (time.perf_counter() - began_s) * 1000))

    def _ended(self, delivery: Delivery) -> None:
        del self._running[delivery]
        if not self._is_closed:
            self._fill()
            self._report()


class ThreadSlots(Slots):
    """Threads start when they are first needed. They are daemons: a job cannot block the exit."""

    def __init__(self, count: int, handler: Handler, report: Callable[[], None]) -> None:
        super().__init__(count, handler, report)
        self._threads = 0
        self._tickets: SimpleQueue[None] = SimpleQueue()
        """One for each submitted job, including those that were taken back."""
        self._is_closed = False
        self._is_report_scheduled = False

    def submit(self, deliveries: list[Delivery], unsettled: int) -> None:
        self.waiting.extend(deliveries)
        for _ in deliveries:
            self._tickets.put(None)
        while self._threads < min(self._count, unsettled):
            self._threads += 1
            name = f"ottla-job-{self._threads}"
            threading.Thread(target=self._work, name=name, daemon=True).start()

    async def close(self) -> None:
        self._is_closed = True
        for _ in range(self._threads):
            self._tickets.put(None)

    def _work(self) -> None:
        current_slots.set(self)
        while True:
            self._tickets.get()
            if self._is_closed:
                return
            with suppress(IndexError):  # the job was taken back
                self._run(self.waiting.popleft())

    def _run(self, delivery: Delivery) -> None:
        began_s = time.perf_counter()
        outcome = RETURNED
        if delivery.is_confirmed:
            outcome = contextvars.copy_context().run(self._handler.run, delivery)
        self.finished.append((delivery, outcome, (time.perf_counter() - began_s) * 1000))
        if not self._is_report_scheduled:
            self._is_report_scheduled = True
            with suppress(RuntimeError):  # the job was abandoned, and the loop is closed
                self._loop.call_soon_threadsafe(self._report_on_loop)

    def _report_on_loop(self) -> None:
        self._is_report_scheduled = False
        if not self._is_closed:
            self._report()
