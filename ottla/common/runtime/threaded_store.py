"""Makes a blocking store usable from an event loop, and gives its calls deadlines."""

import asyncio
import queue
import threading
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor, Future
from functools import partial
from typing import Any, Final

from ottla.common.runtime.objects import (
    CALL_TIMEOUT_MS,
    CHECK_TIMEOUT_MS,
    BlockingStore,
    Content,
    ObjectStore,
    StoredObject,
    timed_out,
)

CALLS_AT_ONCE: Final = 16
"""Further calls wait, within their deadlines. Each may hold a chunk in memory."""


class DaemonThreads(Executor):
    """A thread pool that does not delay the process's exit, because a store may hang."""

    def __init__(self, count: int, name: str) -> None:
        """Start up to ``count`` threads, each when it is first needed."""
        self._name = name
        self._count = count
        self._unstarted = threading.Semaphore(count)
        self._idle = threading.Semaphore(0)
        self._waiting: dict[Future[Any], Callable[[], Any]] = {}
        self._turns: queue.SimpleQueue[Future[Any] | None] = queue.SimpleQueue()

    def submit[T](self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:  # noqa: ANN401
        future: Future[T] = Future()
        self._waiting[future] = partial(fn, *args, **kwargs)
        # A cancelled call releases its arguments at once, even if all threads hang.
        future.add_done_callback(lambda done: self._waiting.pop(done, None))
        self._turns.put(future)
        if not self._idle.acquire(blocking=False) and self._unstarted.acquire(blocking=False):
            threading.Thread(target=self._work, name=self._name, daemon=True).start()
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:  # noqa: ARG002, FBT001, FBT002
        """Cancel the waiting calls, and let the threads end. Never waits."""
        for future in list(self._waiting):
            future.cancel()
        for _ in range(self._count):
            self._turns.put(None)

    def _work(self) -> None:
        while self._run(self._turns.get()):
            self._idle.release()

    def _run(self, future: Future[Any] | None) -> bool:
        if future is not None and future.set_running_or_notify_cancel():
            try:
                future.set_result(self._waiting.pop(future)())
            except BaseException as error:  # noqa: BLE001 -- handed on
                future.set_exception(error)
        return future is not None


class AwaitedStore(ObjectStore):
    """An :class:`ObjectStore` on a blocking store; subclasses decide where its calls run."""

    def __init__(self, store: BlockingStore) -> None:
        self._store = store

    @property
    def location(self) -> str:
        return self._store.location

    async def get(self, name: str, *, timeout_ms: int = CALL_TIMEOUT_MS) -> memoryview:
        return await self._call(timeout_ms, partial(self._store.get, name))

    async def put(self, name: str, content: Content, *, timeout_ms: int = CALL_TIMEOUT_MS) -> None:
        await self._call(timeout_ms, partial(self._store.put, name, content))

    async def create(
        self, name: str, content: Content, *, timeout_ms: int = CALL_TIMEOUT_MS
    ) -> bool:
        return await self._call(timeout_ms, partial(self._store.create, name, content))

    async def list(
        self, directory: str = "", *, timeout_ms: int = CALL_TIMEOUT_MS
    ) -> Sequence[StoredObject]:
        return await self._call(timeout_ms, partial(self._store.list, directory))

    async def children(
        self, directory: str = "", *, timeout_ms: int = CALL_TIMEOUT_MS
    ) -> Sequence[str]:
        return await self._call(timeout_ms, partial(self._store.children, directory))

    async def delete(self, names: Sequence[str], *, timeout_ms: int = CALL_TIMEOUT_MS) -> None:
        await self._call(timeout_ms, partial(self._store.delete, tuple(names)))

    async def check(self) -> None:
        await self._call(CHECK_TIMEOUT_MS, self._store.check)

    def close(self) -> None:
        """Release nothing."""

    async def _call[T](self, timeout_ms: int, call: Callable[[], T]) -> T:
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                return await self._run(call)
        except TimeoutError:
            raise timed_out(self.location, timeout_ms) from None

    def _run[T](self, call: Callable[[], T]) -> Awaitable[T]:
        raise NotImplementedError


class ThreadedStore(AwaitedStore):
    """Runs the calls on threads of its own, so that a slow store delays nothing else."""

    def __init__(self, store: BlockingStore) -> None:
        super().__init__(store)
        self._threads = DaemonThreads(CALLS_AT_ONCE, "ottla-store")

    def close(self) -> None:
        self._threads.shutdown()

    def _run[T](self, call: Callable[[], T]) -> Awaitable[T]:
        return asyncio.wrap_future(self._threads.submit(call))
