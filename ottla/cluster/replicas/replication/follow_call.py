"""The interface of a ``Replication.Follow`` call, which is the same for a leader and a follower.

:mod:`ottla.cluster.rpc.follow` implements it. Messages are encoded, and arrive in order.
"""

from collections.abc import Callable
from typing import Protocol

type Handle = Callable[[memoryview], bool]
"""Handles a message without waiting, or returns ``False`` to leave it to the receiving task."""


def leave_to_task(_message: memoryview) -> bool:
    """Handle no message; a :data:`Handle`."""
    return False


class FollowCall(Protocol):
    """One end of a call."""

    def send(self, message: bytes) -> None:
        """Send a message after the earlier ones; it is dropped if the call has ended.

        This neither waits nor calls back. A sender whose messages are not bounded otherwise first
        waits until the call is :meth:`writable`.
        """

    async def writable(self) -> None:
        """Wait until few bytes are unsent. After the call has ended, that may be never."""

    async def receive(self, handle: Handle = leave_to_task) -> memoryview | None:
        """Pass each message to ``handle`` as it arrives, and return the first one that it leaves.

        Later messages wait for the next call of this method. ``None`` is the end of the call.

        Raises:
            OttlaError: the leader has ended the call, or the follower has lost it.
            Exception: any error of ``handle``.
        """

    def cancel(self) -> None:
        """End the call."""
