"""An event loop without a thread: it runs in one of the threads or greenlets that wait for it.

The first caller becomes the *driver*, and runs everybody's work until its own is done. Then another
waiting caller takes over. So concurrent callers share connections and batches, and a single caller
wakes no other thread. Without a caller nothing runs, so a new driver first catches up with what has
happened meanwhile, such as a closed connection.

asyncio knows one running loop per native thread. This one is registered only while it runs
callbacks: it can be used inside another loop, and other greenlets never see it, which would make
Django reject their database queries.

States of a caller
------------------
=========  ======================  ================================================================
state      shown by                what happens next
=========  ======================  ================================================================
unstarted  ``task`` is ``None``    the driver creates its task; no other thread may
started    ``task`` is not done    it drives, or sleeps until its task is done or the seat is free
served     ``task`` is done        it leaves with the result
cancelled  ``is_cancelled``        it has left unserved, and this or a later driver cancels its task
=========  ======================  ================================================================

States of the driver's seat
---------------------------
=========  ======================  ================================================================
state      shown by                what happens next
=========  ======================  ================================================================
free       ``_seat`` is empty      any caller takes it, with one atomic ``setdefault``
running    ``_outer`` is set       the driver runs callbacks, and this is its thread's running loop
waiting    ``_outer`` is ``None``  the driver polls the sockets, and other greenlets may run
=========  ======================  ================================================================

An exception can arrive between any two instructions: Ctrl-C, a signal handler's, or gevent's
timeout. It frees the seat in either state. In *running* it may have left a callback half done, so
the loop is no longer :attr:`~CallerLoop.is_intact`.
"""

import _thread
import asyncio
import contextvars
import math
import os
import selectors
import time
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from types import ModuleType
from typing import Any, Final, Self
from weakref import WeakSet

from ottla.client import host_process
from ottla.client.errors import ClientClosedError
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.private_names import require_private_names

require_private_names("Python for clients")  # each of them imports this module

_Events = list[tuple[selectors.SelectorKey, int]]

_WAIT_MAX_S: Final = 1.0
"""A caller then checks again, in case the one that should wake it was interrupted."""

_POLL_INTERVAL_S: Final = 0.002
"""While callbacks are ready, sockets are polled only this often."""

_CATCH_UP_STEPS_MAX: Final = 64
"""Far more iterations than the end of a connection takes to reach all its users."""

_loops: Final[WeakSet[CallerLoop]] = WeakSet()


class _Caller:
    """A thread or greenlet, and the work that it waits for."""

    def __init__(self, work: Coroutine[Any, Any, Any], timeout_s: float | None) -> None:
        self.select, threads = host_process.waiting_modules()
        self.ident = threads.get_ident()
        self.work = work
        self.context = contextvars.copy_context()
        self.deadline_s = math.inf if timeout_s is None else time.monotonic() + timeout_s
        self.task: asyncio.Task[Any] | None = None
        self.is_cancelled = False
        self.asleep = threads.allocate_lock()
        """Held from the start: acquiring it sleeps, and releasing it wakes, even in advance."""
        self.asleep.acquire()

    def is_served(self) -> bool:
        return self.task is not None and self.task.done()

    def wake(self, _task: object = None) -> None:
        with suppress(RuntimeError):  # it was woken already
            self.asleep.release()


class _Selector(selectors.SelectSelector):
    """Has no state in the kernel, which a forked child would share with its parent."""

    def __init__(self, wait: Callable[[float | None], _Events]) -> None:
        super().__init__()
        self._wait = wait
        self._keys: dict[int, selectors.SelectorKey] = {}

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:  # noqa: ANN401
        key = super().register(fileobj, events, data)
        self._keys[key.fd] = key
        return key

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:  # noqa: ANN401
        return self._keys.pop(super().unregister(fileobj).fd)

    def modify(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:  # noqa: ANN401
        self.unregister(fileobj)
        return self.register(fileobj, events, data)

    def select(self, timeout: float | None = None) -> _Events:
        return self._wait(timeout)

    def poll(self, select: ModuleType, timeout_s: float) -> _Events:
        """Wait with a version of the module ``select``. Sockets tolerate a needless event."""
        keys, read, write = self._keys, selectors.EVENT_READ, selectors.EVENT_WRITE
        if hasattr(select, "poll"):
            poll = select.poll()
            masks = (0, select.POLLIN, select.POLLOUT, select.POLLIN | select.POLLOUT)
            for descriptor, key in keys.items():
                poll.register(descriptor, masks[key.events])
            ready = dict(poll.poll(math.ceil(timeout_s * 1000)))
        else:  # eventlet and Windows
            readers = [each for each, key in keys.items() if key.events & read]
            writers = [each for each, key in keys.items() if key.events & write]
            found = select.select(readers, writers, writers, timeout_s)
            ready = {each: 0 for some in found for each in some}
        return [(keys[each], keys[each].events) for each in ready]


class CallerLoop(asyncio.SelectorEventLoop):
    """See above. Any thread or greenlet may call :meth:`run`."""

    _ready: deque[asyncio.Handle]
    _run_once: Callable[[], None]
    _write_to_self: Callable[[], None]

    def __new__(cls) -> Self:
        """Check first, because asyncio cannot finalize a loop whose ``__init__`` has failed."""
        require_private_names("Python for blocking clients in web servers")
        return super().__new__(cls)

    def __init__(self) -> None:
        self._sockets = _Selector(self._wait)
        super().__init__(self._sockets)
        self.is_intact = True
        """False once an exception, such as Ctrl-C, may have left a callback half done."""
        self.deadline_s = math.inf
        """The monotonic time at which every call times out."""
        self._pid = os.getpid()
        self._callers: dict[_Caller, None] = {}
        """A set that keeps the order of arrival."""
        self._unstarted: deque[_Caller] = deque()
        self._seat: dict[str, _Caller] = {}
        """Has the driver. Unlike a lock, it still names its owner after an interruption."""
        self._outer: tuple[Any, Any] | None = None
        """While this loop is the running one: the loop and the task that it has displaced."""
        self._wait_max_s = 0.0
        self._polled_s = 0.0
        self._had_events = False
        _loops.add(self)

    def run[Result](
        self, work: Coroutine[Any, Any, Result], timeout_s: float | None = None
    ) -> Result:
        """Return a coroutine's result, or raise :exc:`TimeoutError` after ``timeout_s``.

        If the wait ends early, the coroutine is cancelled.
        """
        caller = _Caller(work, timeout_s)
        try:
            self._callers[caller] = None
            self._unstarted.append(caller)
            while not caller.is_served():
                if self._seat.setdefault("driver", caller) is caller:
                    self._drive(caller)
                else:
                    if caller.task is None:
                        self._write_to_self()  # ends the driver's poll, so that it starts the task
                    caller.asleep.acquire(timeout=self._time_left_s(caller))
                    self._check_process()
                if not caller.is_served() and not self._time_left_s(caller):
                    break
            self._leave(caller)
        except BaseException:  # unlike `finally`, this also completes an interrupted `_leave`
            self._leave(caller)
            raise
        if caller.task is None or caller.is_cancelled:
            raise TimeoutError
        result: Result = caller.task.result()
        return result

    def is_driven_here(self) -> bool:
        """Return whether :meth:`run` would wait for itself, as in a callback or signal handler."""
        driver = self._seat.get("driver")
        return driver is not None and driver.ident == host_process.waiting_modules()[1].get_ident()

    def shut_down(self) -> None:
        """Cancel all tasks, which closes their connections, and close the loop."""
        deadline_s = time.monotonic() + _WAIT_MAX_S
        # Ctrl-C in a task is raised again by each task that has waited for that one.
        repeated = () if self.is_intact else (KeyboardInterrupt, SystemExit)
        # Listed outside the loop: inside it, Python 3.14 omits those that other threads created.
        while (tasks := asyncio.all_tasks(self)) and time.monotonic() < deadline_s:
            with suppress(TimeoutError, *repeated):
                self.run(_cancel(tasks), _WAIT_MAX_S)
        _loops.discard(self)
        self.close()

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> asyncio.Future[Any]:  # type: ignore[override]  # noqa: ANN401
        """Use a thread that ends with the function, such as a lookup of a host name or a token."""
        if executor is not None:
            return super().run_in_executor(executor, func, *args)
        future = self.create_future()

        def call() -> None:
            result, failure = None, None
            try:
                result = func(*args)
            except BaseException as error:  # noqa: BLE001 -- the future raises it
                failure = error
            with suppress(RuntimeError):  # the loop is closed
                self.call_soon_threadsafe(self._thread_ended, future, result, failure)

        try:
            _thread.start_new_thread(call, ())  # Thread.start would switch greenlets in a callback
        except RuntimeError:  # the interpreter is exiting
            call()
        return future

    def _thread_ended(
        self, future: asyncio.Future[Any], result: object, error: BaseException | None
    ) -> None:
        if future.cancelled():
            return
        if error is None:
            future.set_result(result)
        else:
            future.set_exception(error)

    def _step(self, wait_max_s: float) -> None:
        self._wait_max_s = wait_max_s
        self._run_once()

    def _drive(self, caller: _Caller) -> None:
        self._register()
        self._catch_up()
        while not caller.is_served() and (left_s := self._time_left_s(caller)) > 0:
            self._start_waiting(caller)
            self._step(left_s)
        # Even without time left: a coroutine that never gets a task warns that it was not awaited.
        self._start_waiting(caller)
        for _ in range(_CATCH_UP_STEPS_MAX):  # such as callbacks that end spans
            if not self._ready:
                break
            self._step(0)
        self._unregister()

    def _catch_up(self) -> None:
        for _ in range(_CATCH_UP_STEPS_MAX):
            self._step(0)
            if not self._ready and not self._had_events:
                return

    def _start_waiting(self, driver: _Caller) -> None:
        while self._unstarted:
            caller = self._unstarted.popleft()
            caller.task = asyncio.Task(caller.work, loop=self, context=caller.context)
            if caller is not driver:
                caller.task.add_done_callback(caller.wake)
            if caller.is_cancelled:
                caller.task.cancel()

    def _leave(self, caller: _Caller) -> None:
        """Cancel unfinished work, and pass on the seat. It may be interrupted and repeated."""
        caller.is_cancelled = not caller.is_served()
        if caller.is_cancelled and caller.task is not None:
            self.call_soon_threadsafe(may_go_unretrieved, caller.task)
            self.call_soon_threadsafe(caller.task.cancel)
        self._callers.pop(caller, None)
        if self._seat.get("driver") is caller:
            self.is_intact &= self._outer is None  # an interrupted wait does no harm
            self._unregister()
            self._seat.clear()
        # One successor is enough, because it does the same when it leaves. The list is a copy,
        # since other threads add and remove callers.
        if not self._seat:
            for successor in list(self._callers)[-1:]:  # the newest will stay longest
                successor.wake()

    def _time_left_s(self, caller: _Caller) -> float:
        left_s = min(caller.deadline_s, self.deadline_s) - time.monotonic()
        return max(0, min(left_s, _WAIT_MAX_S))

    def _wait(self, timeout_s: float | None) -> _Events:
        if self._ready and time.monotonic() - self._polled_s < _POLL_INTERVAL_S:
            return []
        timeout_s = self._wait_max_s if timeout_s is None else min(timeout_s, self._wait_max_s)
        self._unregister()
        found = self._sockets.poll(self._seat["driver"].select, timeout_s)
        self._check_process()
        self._register()
        self._polled_s, self._had_events = time.monotonic(), bool(found)
        return found

    def _check_process(self) -> None:
        """Unlike threads, greenlets continue in the child of a fork."""
        if os.getpid() != self._pid:
            raise ClientClosedError("this process was forked during a call, which its parent ends")

    def _register(self) -> None:
        """Displace the caller's own loop, and its task: asyncio allows a thread one of each."""
        loop: Any = asyncio._get_running_loop()  # noqa: SLF001
        task = loop and asyncio.current_task(loop)
        self._outer = loop, task
        if task is not None:
            asyncio._leave_task(loop, task)  # noqa: SLF001
        asyncio._set_running_loop(self)  # noqa: SLF001

    def _unregister(self) -> None:
        if self._outer is not None:
            loop, task = self._outer
            asyncio._set_running_loop(loop)  # noqa: SLF001
            if task is not None and asyncio.current_task(loop) is None:
                asyncio._enter_task(loop, task)  # noqa: SLF001
            self._outer = None


async def _cancel(tasks: set[asyncio.Task[Any]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


def _keep_inherited() -> None:
    """In a forked child, finalizing a loop would run the cleanup of the parent's connections."""
    host_process.keep_forever(*_loops)
    _loops.clear()


host_process.after_fork.insert(0, _keep_inherited)
