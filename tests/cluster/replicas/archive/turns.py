"""Numbers the turns of the event loop, to measure how much work is done without yielding."""

import asyncio


class Turns:
    """Counts while it is entered."""

    number = 0

    def __enter__(self):
        self._count()

    def __exit__(self, *_):
        self._next.cancel()

    def _count(self):
        self.number += 1
        self._next = asyncio.get_running_loop().call_soon(self._count)
