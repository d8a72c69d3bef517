"""Lets the concurrent requests of a partition share one lookup in its index, and so one thread."""

import asyncio
from collections.abc import Sequence
from typing import Final

from ottla.cluster.serving.keys.index import KeyIndex
from ottla.cluster.serving.keys.tail import IndexLookup
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.errors import OttlaError

SHARED_KEYS_MAX: Final = 1_000
"""A lookup with this many keys takes no further request."""


class SharedLookups:
    """One lookup runs at a time; the next takes the requests that arrived meanwhile."""

    def __init__(self, index: KeyIndex, tasks: TaskSupervisor) -> None:
        self._index = index
        self._tasks = tasks
        self._waiting: dict[asyncio.Future[IndexLookup], Sequence[bytes]] = {}
        self._is_running = False

    async def look_up(self, digests: Sequence[bytes]) -> IndexLookup:
        """Return the result of a lookup that begins after this call; raises as the index does."""
        result: asyncio.Future[IndexLookup] = asyncio.get_running_loop().create_future()
        self._waiting[result] = digests
        if not self._is_running:
            self._is_running = True
            self._tasks.run("key lookups", self._run())
        try:
            return await result
        finally:
            self._waiting.pop(result, None)

    async def _run(self) -> None:
        while self._waiting:
            results: list[asyncio.Future[IndexLookup]] = []
            digests: list[bytes] = []
            while self._waiting and len(digests) < SHARED_KEYS_MAX:
                results.append(next(iter(self._waiting)))
                digests += self._waiting.pop(results[-1])
            outcome = await self._outcome(digests)
            for result in results:
                if result.cancelled():
                    continue
                if isinstance(outcome, OttlaError):
                    may_go_unretrieved(result).set_exception(outcome)
                else:
                    result.set_result(outcome)
        self._is_running = False

    async def _outcome(self, digests: list[bytes]) -> IndexLookup | OttlaError:
        end_offset = self._index.end_offset
        try:
            entries = await self._index.latest(digests)
        except OttlaError as error:
            return error
        return IndexLookup(dict(zip(digests, entries, strict=True)), end_offset)
