"""One end of a ``Follow`` call without a network, whose messages the test can hold back."""

import asyncio
from collections import deque

from ottla.cluster.replicas.replication.follow_call import leave_to_task


class Gate:
    """Passes messages on in order, in a later iteration of the loop, and only while it is set."""

    def __init__(self, receive):
        self._receive = receive
        self._held = deque()
        self._is_set = True
        self.is_empty = asyncio.Event()
        self.is_empty.set()

    def put(self, message):
        self._held.append(message)
        self.is_empty.clear()
        asyncio.get_running_loop().call_soon(self._pass_on)

    def set(self):
        self._is_set = True
        asyncio.get_running_loop().call_soon(self._pass_on)

    def clear(self):
        self._is_set = False

    def _pass_on(self):
        while self._is_set and self._held:
            self._receive(self._held.popleft())
        if not self._held:
            self.is_empty.set()


class End:
    """A ``FollowCall``. What it sends reaches ``peer`` through the gate ``sent``."""

    def __init__(self, peer):
        self.sent = Gate(peer)
        self.is_cancelled = False
        self._arrived = asyncio.Queue()

    def arrive(self, message):
        """Give it a message, an error that ends the call, or ``None`` for an orderly end."""
        self._arrived.put_nowait(message)

    def send(self, message):
        self.sent.put(message)

    async def writable(self):
        await self.sent.is_empty.wait()

    async def receive(self, handle=leave_to_task):
        while isinstance(message := await self._arrived.get(), bytes):
            if not handle(memoryview(message)):
                return memoryview(message)
        if message is not None:
            raise message
        return None

    def cancel(self):
        self.is_cancelled = True
