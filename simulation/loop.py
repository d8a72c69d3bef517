"""An asyncio event loop on virtual time, which runs production code and its tasks.

Each process has its own loop, which gets a turn whenever an event for that process occurs: a timer,
a message, or a completed disk operation. A turn runs everything that is ready, in asyncio's order,
and takes no virtual time, unless a callback spends some. Timers follow the process's clock. If
timers of several processes fire in the same millisecond, the seed determines their order.

Killing a process calls :meth:`~SimulatedLoop.close` on its loop: its tasks are cancelled, and
anything that they still send is lost.

Tasks are numbered and hashed by their number, because asyncio keeps them in sets, whose order would
otherwise differ from run to run.
"""

import asyncio
import inspect
import logging
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor
from contextlib import suppress
from contextvars import Context
from functools import partial
from typing import Any, Final

from ottla.common.runtime.private_names import require_private_names
from ottla.common.runtime.scheduler import SLICE_S, Scheduler
from simulation.machines.process import Process, ProcessClock
from simulation.world import World

CALLBACKS_PER_TURN_MAX: Final = 100_000
"""More of them in one moment are a loop without an end."""

CANCELLATIONS_MAX: Final = 20
"""A task that is cancelled may wait for something else, which will not happen any more."""

STEP_S: Final = SLICE_S / 8
"""For the scheduler, this much time passes between two readings of its stopwatch."""

_LOGGER: Final = logging.getLogger("asyncio")

type Work[T] = Coroutine[Any, Any, T]


require_private_names("Python for the simulation")


class _NumberedTask(asyncio.Task[Any]):
    """A task with a place in sets that is the same in every run."""

    def __init__(self, number: int, coro: Work[Any], **arguments: Any) -> None:  # noqa: ANN401
        self.number = number  # asyncio hashes it at once
        super().__init__(coro, **arguments)

    def __hash__(self) -> int:
        return self.number


class SimulatedLoop(asyncio.BaseEventLoop):
    """The event loop of one process."""

    def __init__(self, process: Process) -> None:
        """Run what ``process`` does."""
        self._process = process
        self._turns = 0
        self.default_executor: Executor | None = None
        super().__init__()
        self._ready: deque[asyncio.Handle] = deque()
        self._tasks: dict[asyncio.Task[Any], None] = {}
        self._closed = False
        self._stopwatch_s = 0.0
        self.spent_s = 0.0
        """How long its callbacks have taken."""
        self._busy_ms = 0
        self._is_busy = False
        Scheduler(self, self._read_stopwatch)

    @property
    def name(self) -> str:
        """Whose loop it is."""
        return self._process.name

    # --- Turns ---

    def turn(self, action: Callable[[], None]) -> None:
        """Do ``action``, and everything that can be done now because of it."""
        outer = self._enter()
        self._turns += 1
        try:
            action()
            if self._turns == 1:
                self._run_ready()
        finally:
            self._turns -= 1
            _resume(*outer)

    def _enter(self) -> tuple[asyncio.AbstractEventLoop | None, asyncio.Task[Any] | None]:
        """Become the running loop; return the loop and the task that this interrupts.

        A thread has one current task, not one per loop.
        """
        outer = asyncio._get_running_loop()  # noqa: SLF001 -- made for those who implement loops
        task = None if outer is None or outer is self else asyncio.current_task(outer)
        if outer is not None and task is not None:
            asyncio._leave_task(outer, task)  # noqa: SLF001
        asyncio._set_running_loop(self)  # noqa: SLF001
        return outer, task

    def _run_ready(self) -> None:
        ready = self._ready
        for _ in range(CALLBACKS_PER_TURN_MAX):
            if self._busy_ms and not self._is_busy:
                self._is_busy = True
                self._process.after(self._busy_ms, "busy", self._continue)
            if self._is_busy or not ready:
                return
            handle = ready.popleft()
            if not handle.cancelled():
                handle._run()  # noqa: SLF001 -- as every loop does
        raise AssertionError(f"{self._process.name} does not come to rest: {list(ready)[:5]}")

    def spend(self, time_ms: int) -> None:
        """Let the running callback take time: those that are or become ready wait for it."""
        self._busy_ms += time_ms
        self.spent_s += time_ms / 1000
        self._stopwatch_s += time_ms / 1000

    def _continue(self) -> None:
        self._busy_ms, self._is_busy = 0, False

    def _read_stopwatch(self) -> float:
        self._stopwatch_s += STEP_S
        return self._stopwatch_s

    def close(self) -> None:
        """Cancel everything, and drop all results."""
        if self._closed:
            return
        self._closed = True
        outer = self._enter()
        self._ready.clear()
        try:
            for _ in range(CANCELLATIONS_MAX if self._tasks else 0):
                for task in list(self._tasks):
                    task.cancel()
                while self._ready:
                    with suppress(BaseException):
                        self._ready.popleft()._run()  # noqa: SLF001
        finally:
            while self._tasks:  # their next steps were dropped above; closing one may add another
                del self._tasks[task := next(iter(self._tasks))]
                task._log_destroy_pending = False  # type: ignore[attr-defined]  # noqa: SLF001
                with suppress(BaseException):
                    if (work := task.get_coro()) is not None:
                        _close(work)
            _resume(*outer)

    def is_closed(self) -> bool:
        return self._closed

    def is_running(self) -> bool:
        return self._turns > 0

    # --- Callbacks ---

    def time(self) -> float:
        return self._process.clock.now_s()

    def call_soon[*Ts](
        self,
        callback: Callable[[*Ts], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.Handle:
        handle = asyncio.Handle(callback, args, self, context)
        self._ready.append(handle)
        if not self._turns and not self._closed:
            self._process.after(0, "turn", _nothing)
        return handle

    call_soon_threadsafe = call_soon

    def call_later[*Ts](
        self,
        delay: float,
        callback: Callable[[*Ts], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def call_at[*Ts](
        self,
        when: float,
        callback: Callable[[*Ts], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        timer = asyncio.TimerHandle(when, callback, args, self, context)
        if not self._closed:
            delay_ms = max(0.0, (when - self.time()) * 1000)
            self._process.after(delay_ms, "timer", partial(self._ring, timer))
        return timer

    def _ring(self, timer: asyncio.TimerHandle) -> None:
        if not timer.cancelled():
            self._ready.append(timer)

    def _timer_handle_cancelled(self, timer: asyncio.TimerHandle) -> None:
        """Learn of a cancelled timer, which is found when it would ring."""

    # --- Tasks and futures ---

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=self)

    def create_task[T](  # type: ignore[override]  # the typeshed knows a generator more
        self, coro: Work[T], *, name: str | None = None, context: Context | None = None
    ) -> asyncio.Task[T]:
        number = self._process.world.take_number()
        task = _NumberedTask(number, coro, loop=self, name=name, context=context)
        self._tasks[task] = None
        task.add_done_callback(self._forget)
        return task

    def _forget(self, task: asyncio.Task[Any]) -> None:
        self._tasks.pop(task, None)

    def run_in_executor[T](  # type: ignore[override]
        self,
        executor: Executor | None,
        func: Callable[..., T],
        *args: Any,  # noqa: ANN401 -- passed through
    ) -> asyncio.Future[T]:
        executor = executor or self.default_executor
        assert executor is not None, func
        return asyncio.wrap_future(executor.submit(func, *args), loop=self)

    # --- What goes wrong ---

    def get_debug(self) -> bool:
        return False

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Let what a callback raised end the turn; one that no task retrieves is a violation."""
        error = context.get("exception")
        if error is not None and "handle" in context:
            raise error
        self.default_exception_handler(context)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Report an exception that no task retrieved, unless the process has ended."""
        if not self._closed:
            _LOGGER.error("%s", context.get("message"), exc_info=context.get("exception"))


def _close(work: Work[Any]) -> None:
    """Close a task's coroutine. If it never began, also close those that it was to await."""
    if inspect.iscoroutine(work) and inspect.getcoroutinestate(work) == inspect.CORO_CREATED:
        for given in filter(inspect.iscoroutine, inspect.getcoroutinelocals(work).values()):
            _close(given)
    work.close()


def _resume(loop: asyncio.AbstractEventLoop | None, task: asyncio.Task[Any] | None) -> None:
    asyncio._set_running_loop(loop)  # noqa: SLF001
    if loop is not None and task is not None:
        asyncio._enter_task(loop, task)  # noqa: SLF001


def _nothing() -> None:
    """Only let the loop have its turn."""


# --- A loop for tests --------------------------------------------------------------


class _Alone(Process):
    """A process with a clock that is right."""

    def __init__(self) -> None:
        world = World(0)
        super().__init__(world, 0, "test", ProcessClock(world, rate=1.0, wall_offset_ms=0, at_ms=0))
        self.loop = SimulatedLoop(self)

    def perform(self, action: Callable[[], None]) -> None:
        self.loop.turn(action)


def run_in_virtual_time[T](scenario: Coroutine[Any, Any, T]) -> T:
    """Run ``scenario``, which uses no threads, on a loop that starts at time 0."""
    process = _Alone()
    tasks: list[asyncio.Task[T]] = []
    process.perform(lambda: tasks.append(process.loop.create_task(scenario)))
    (task,) = tasks
    try:
        while not task.done():
            assert process.world.run_next(), "all tasks wait, and no event is left"
        return task.result()
    finally:
        process.loop.close()


def now_ms() -> int:
    """Return the virtual time."""
    return round(asyncio.get_running_loop().time() * 1000)


async def let_pass(time_ms: int) -> None:
    """Let so much virtual time pass."""
    await asyncio.sleep(time_ms / 1000)
