"""The requests that wait for keys of one partition to change."""

import asyncio
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager

from ottla.common.runtime.waiting import wait_for_event
from ottla.model.keys import OFFSET_MAX


class KeyWaiters:
    """Wakes a request when one of its keys may have changed; it then reads them again."""

    def __init__(self) -> None:
        self._all: dict[asyncio.Event, int] = {}
        """Each with the lowest offset whose expiry may concern it."""
        self._by_digest: dict[bytes, dict[asyncio.Event, None]] = {}

    def __len__(self) -> int:
        return len(self._all)

    @contextmanager
    def watching(self, digests: Collection[bytes]) -> Iterator[asyncio.Event]:
        """Provide an event that is set for changes of these distinct keys."""
        changed = asyncio.Event()
        self._all[changed] = 0
        for digest in digests:
            self._by_digest.setdefault(digest, {})[changed] = None
        try:
            yield changed
        finally:
            del self._all[changed]
            for digest in digests:
                del self._by_digest[digest][changed]
                if not self._by_digest[digest]:
                    del self._by_digest[digest]

    async def wait(
        self, changed: asyncio.Event, oldest_offset: int | None, timeout_ms: int | None
    ) -> None:
        """Wait for the event, and clear it. Its keys have no value below ``oldest_offset``."""
        self._all[changed] = OFFSET_MAX if oldest_offset is None else oldest_offset
        await wait_for_event(changed, timeout_ms)
        self._all[changed] = 0
        changed.clear()

    def wake_before(self, start_offset: int) -> None:
        """Report that the records below this offset have expired."""
        for changed, oldest_offset in self._all.items():
            if oldest_offset < start_offset:
                changed.set()

    def wake(self, digests: Iterable[bytes]) -> None:
        """Report new records of these keys."""
        for digest in filter(self._by_digest.__contains__, digests):
            for changed in self._by_digest[digest]:
                changed.set()

    def wake_all(self) -> None:
        """Report that any key may have changed."""
        for changed in self._all:
            changed.set()
