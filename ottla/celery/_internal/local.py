"""Performs requests in the application's own process, on the thread of the blocking clients."""

from __future__ import annotations

import atexit
import threading
from collections.abc import Mapping
from typing import Any

from ottla.celery._internal.names import Layout
from ottla.celery._internal.operations import Operations
from ottla.celery._internal.outbox import Outbox
from ottla.celery._internal.requests import ClusterRequest, Publish, ToQueue
from ottla.client.blocking.client import BlockingClient
from ottla.client.errors import ClientClosedError


class LocalClient(BlockingClient):
    """Thread-safe. While it is idle, it disconnects before a fork (:mod:`ottla.client.forks`)."""

    def __init__(self, options: Mapping[str, Any], layout: Layout) -> None:
        super().__init__(start=self._open, stop=self._close)
        self._options = options
        self._layout = layout
        self._outbox: Outbox | None = None
        self._guard = threading.RLock()
        self._requests = 0

    def perform(self, request: ClusterRequest) -> object:
        """Return the request's result."""
        with self._guard:
            thread, outbox = self._running(), self._outbox
            self._requests += 1
        try:
            assert outbox is not None
            match request:
                case Publish([ToQueue() as message]) if outbox.publish(thread, message):
                    return None
            return thread.call(outbox.operations.perform(request))
        finally:
            with self._guard:
                self._requests -= 1

    def _before_fork(self) -> None:
        if not self._guard.acquire(timeout=1):
            return  # a thread that is starting waits for this fork
        try:
            thread = self._thread
            if thread is not None and not self._requests:
                self._thread = None
                thread.call(self._close())
                thread.release()
        finally:
            self._guard.release()

    def _after_fork(self, refusal: ClientClosedError | None) -> None:
        super()._after_fork(refusal)
        self._guard, self._requests = threading.RLock(), 0

    async def _open(self) -> None:
        self._outbox = Outbox(Operations({**self._options, "linger_ms": 0}, self._layout))
        atexit.register(self.stop)

    async def _close(self) -> None:
        atexit.unregister(self.stop)
        outbox, self._outbox = self._outbox, None
        if outbox is not None:
            await outbox.operations.stop()
