"""Tells a replication stream which of its partitions have something to send.

A partition only adds itself to a set of the stream. The stream is woken for the first one, and
examines them all when it builds its next message. So a partition that changes many times in a round
is examined once.
"""

from collections.abc import Callable


class Pending[T]:
    """The partitions of one stream that have something to send."""

    __slots__ = ("members", "wake")

    def __init__(self, wake: Callable[[], None]) -> None:
        self.wake = wake
        """Called before the first member is added."""
        self.members: dict[T, None] = {}
        """In the order in which they were added."""

    def add(self, member: T) -> None:
        """Add a member."""
        if not self.members:
            self.wake()
        self.members[member] = None
