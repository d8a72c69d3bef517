"""Collects what a stream of numbered calls writes next, while its previous message is written."""

import asyncio

from ottla.common.runtime.waiting import wait_for_event


class Outbox[ItemT]:
    """The calls or replies that one end has not written yet, by number."""

    def __init__(self, message_bytes_max: int) -> None:
        self.unsent: dict[int, tuple[ItemT, int]] = {}
        self.has_ended = False
        self._message_bytes_max = message_bytes_max
        self._woken = asyncio.Event()

    def put(self, number: int, item: ItemT, size_bytes: int = 0) -> None:
        """Queue an item for the next message."""
        self.unsent[number] = item, size_bytes
        self._woken.set()

    def end(self) -> None:
        """Make :meth:`take` return nothing from now on."""
        self.has_ended = True
        self._woken.set()

    async def wait(self, idle_ms: int | None = None) -> bool:
        """Wait for an item or the end; return ``False`` after ``idle_ms``."""
        while not (self.unsent or self.has_ended):
            self._woken.clear()
            if not await wait_for_event(self._woken, idle_ms):
                return False
        return True

    async def take(self, idle_ms: int | None = None) -> dict[int, ItemT]:
        """Wait for the items of the next message; return none after the end or ``idle_ms``."""
        return self.take_now() if self.unsent or await self.wait(idle_ms) else {}

    def take_now(self) -> dict[int, ItemT]:
        """Return the items of the next message, which is too large only if its first item is."""
        taken: dict[int, ItemT] = {}
        total_bytes = 0
        for number, (item, size_bytes) in () if self.has_ended else list(self.unsent.items()):
            total_bytes += size_bytes
            if taken and total_bytes > self._message_bytes_max:
                break
            del self.unsent[number]
            taken[number] = item
        return taken
