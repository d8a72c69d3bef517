"""Ends requests that cannot reach the cluster early, so that Celery's retry policy decides.

While a request is slow, the cluster is pinged. If no broker responds within the connection timeout,
the request fails. If brokers respond, a message waits for its leader for ``max_block_ms``. Neither
applies once it has left the process: only the producer can repeat it without a duplicate.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, Final

from ottla.client.clock import monotonic_ms
from ottla.client.producer.delivery import RecordHandle
from ottla.client.producer.task_producer import TaskProducer
from ottla.model.errors import LeaderNotAvailableError, OttlaError

_SLOW_MS: Final = 250


class Watched:
    """A context around one request, in its task."""

    def __init__(self, requests: set[Watched]) -> None:
        task = asyncio.current_task()
        assert task is not None
        self.task: asyncio.Task[Any] = task
        self.since_ms = monotonic_ms()
        self.handles: list[RecordHandle] = []
        """Of the messages that the request has given to the producer."""
        self.failure: OttlaError | None = None
        self._requests = requests

    def __enter__(self) -> list[RecordHandle]:
        self._requests.add(self)
        return self.handles

    def __exit__(self, *_: object) -> None:
        self._requests.discard(self)
        if self.failure is not None and not self.task.uncancel():
            raise self.failure.with_traceback(None)


class OutageWatch:
    """See above. It belongs to the running event loop."""

    def __init__(self, producer: TaskProducer, ping: Callable[[], Awaitable[None]]) -> None:
        self._producer = producer
        self._ping = ping
        self._requests: set[Watched] = set()
        self.task = asyncio.create_task(self._run())

    def request(self) -> Watched:
        """Return the context for a request of the current task."""
        return Watched(self._requests)

    async def _run(self) -> None:
        while True:
            await asyncio.sleep(_SLOW_MS / 1000)
            now_ms = monotonic_ms()
            if slow := [each for each in self._requests if now_ms - each.since_ms >= _SLOW_MS]:
                self._withdraw_leaderless(slow, now_ms)
                try:
                    await self._ping()
                except OttlaError as error:
                    # Otherwise the loop may have been paused during the ping.
                    if error.retriable and not self._requests.isdisjoint(slow):
                        self._fail_all(error)

    def _withdraw_leaderless(self, requests: list[Watched], now_ms: float) -> None:
        timeout_ms = self._producer.settings.max_block_ms
        for request in requests:
            for handle in request.handles if now_ms - request.since_ms >= timeout_ms else ():
                error = LeaderNotAvailableError(
                    f"{handle.topic_partition} had no reachable leader for "
                    f"{timeout_ms / 1000:g} s; start the missing brokers, or raise max_block_ms"
                )
                self._producer.withdraw(handle, error)

    def _fail_all(self, error: OttlaError) -> None:
        for request in self._requests:
            for handle in request.handles:
                self._producer.withdraw(handle, error)
            if not request.handles and request.failure is None:
                request.failure = error
                request.task.cancel()
