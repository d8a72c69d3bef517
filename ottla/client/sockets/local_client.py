"""Keeps one asyncio client for all threads and greenlets of a process, on a loop without a thread.

A signal handler can raise anywhere in the caller's thread, as Ctrl-C and Celery's soft time limit
do. While the caller waits, that only cancels its work. Inside the client it may leave any state, so
the exception goes to the caller, and later calls get a new client with a new producer id. So does
the child of a fork.
"""

import asyncio
import atexit
import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any, Final
from weakref import WeakSet

from ottla.client import host_process
from ottla.client.errors import ClientClosedError, DeliveryTimeoutError
from ottla.client.rpc import StatusError
from ottla.client.sockets.caller_loop import CallerLoop
from ottla.model.errors import OttlaError

_FINISH_TIMEOUT_S: Final = 20
"""For the remaining calls of a client that was replaced, whose own timers may be lost."""

_DEPTH_MAX: Final = 2
"""A signal or logging handler may call while its thread is in a call, but not recursively."""

_THREAD_ERRORS_MAX: Final = 16
"""More than the lookups of tokens and host names that fail at the same moment."""

_clients: Final[WeakSet[LocalClient[Any]]] = WeakSet()
_exiting: Final[list[bool]] = []


class _ClientLoop(CallerLoop):
    """Raises unexpected exceptions of callbacks and tasks in its driver."""

    def __init__(self) -> None:
        super().__init__()
        self.client: Any = None
        self.users: set[object] = set()
        self.is_current = True
        self.closing = threading.Lock()
        """The caller that closes the loop acquires this lock, and never releases it."""
        self._unexpected: BaseException | None = None
        self._thread_errors: deque[BaseException] = deque(maxlen=_THREAD_ERRORS_MAX)

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:  # noqa: ANN401
        task = super().create_task(coro, **options)
        task.add_done_callback(
            lambda _: self._check(None if task.cancelled() else task.exception())
        )
        return task

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        self._check(context.get("exception"))

    def _check(self, error: BaseException | None) -> None:
        is_expected = (
            isinstance(error, OttlaError | StatusError | None) or error in self._thread_errors
        )
        if self.is_intact and not is_expected:
            self.is_intact, self._unexpected = False, error

    def _thread_ended(
        self, future: asyncio.Future[Any], result: object, error: BaseException | None
    ) -> None:
        if error is not None:  # a token function may raise anything
            self._thread_errors.append(error)
        super()._thread_ended(future, result, error)

    def _step(self, wait_max_s: float) -> None:
        super()._step(wait_max_s)
        if self._unexpected is not None:
            error, self._unexpected = self._unexpected, None
            raise error


class LocalClient[Client]:
    """See above. ``create`` is called on the loop. Cancelling the client's tasks must end it."""

    def __init__(self, create: Callable[[], Client]) -> None:
        self._create = create
        self._loops: dict[int, _ClientLoop] = {}
        """By the depth of nested calls."""
        _clients.add(self)

    def call[Result](self, work: Callable[..., Awaitable[Result]], *arguments: object) -> Result:
        """Return the result of ``await work(client, *arguments)``."""
        host_process.notice_fork()
        user = object()
        depth, loop = self._enter(user)
        try:
            return loop.run(self._perform(loop, work, arguments))
        except TimeoutError:
            if time.monotonic() < loop.deadline_s:
                raise
            raise DeliveryTimeoutError(
                "the client was interrupted or stopped by another thread, and the message may be "
                "stored; send it again only if a duplicate is acceptable"
            ) from None
        finally:
            loop.users.discard(user)
            if _exiting or not loop.is_intact or self._loops.get(depth) is not loop:
                self._retire(depth, loop)

    def stop(self) -> None:
        """Disconnect when the current calls have ended. A later call connects again."""
        host_process.notice_fork()
        for depth, loop in list(self._loops.items()):
            self._retire(depth, loop)

    async def _perform[Result](
        self, loop: _ClientLoop, work: Callable[..., Awaitable[Result]], arguments: tuple[Any, ...]
    ) -> Result:
        try:
            if loop.client is None:
                loop.client = self._create()
            return await work(loop.client, *arguments)
        except BaseException as error:
            loop.is_intact &= isinstance(error, OttlaError | asyncio.CancelledError)
            raise

    def _enter(self, user: object) -> tuple[int, _ClientLoop]:
        """Without a lock, which a signal handler could find taken by its own thread."""
        depth = 0
        while depth < _DEPTH_MAX:
            loop = self._loops.get(depth) or _ClientLoop()
            if loop.is_driven_here():
                depth += 1
                continue
            loop.users.add(user)
            if self._loops.setdefault(depth, loop) is loop and loop.is_current and loop.is_intact:
                return depth, loop
            loop.users.discard(user)
            self._retire(depth, loop)
        raise ClientClosedError(
            "a signal or logging handler sends a message while it is already sending one; exclude "
            "the logger 'ottla' from that handler"
        )

    def _retire(self, depth: int, loop: _ClientLoop) -> None:
        loop.is_current = False
        loop.deadline_s = min(loop.deadline_s, time.monotonic() + _FINISH_TIMEOUT_S)
        if self._loops.get(depth) is loop:
            self._loops.pop(depth, None)
        if not loop.users and loop.closing.acquire(blocking=False):
            loop.deadline_s = time.monotonic() + _FINISH_TIMEOUT_S
            loop.shut_down()


def _forget_inherited() -> None:
    for client in _clients:
        client._loops.clear()  # noqa: SLF001


def _stop_all() -> None:
    """Later exit handlers can still send, and disconnect after each call."""
    _exiting.append(True)
    for client in list(_clients):
        client.stop()


host_process.after_fork.append(_forget_inherited)
atexit.register(_stop_all)
