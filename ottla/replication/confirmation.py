"""Decides when a leader may respond to a linearizable read: no successor can have led before it.

A leader learns late that it was replaced, and fencing is too quick for a lease. So each read takes
a *ticket*, a rising number, when it arrives. The leader sends a *probe* with the latest ticket on
the streams of its followers, which echo it. A follower reports the partitions that it has stopped
following no later than its echo. So one probe covers all partitions of a stream, and all reads that
arrived before it was sent.

A read needs the same replicas as a commit: all that may be elected, and ``min.insync.replicas``.
Each of them still followed this leader after the read had arrived, so none of them had led by then.
"""

from collections.abc import Mapping

from ottla.model.errors import InvalidRequestError
from ottla.model.ids import BrokerId
from ottla.replication.leader import PartitionLeader


class Probes:
    """The probes of one follower's stream. At most one is in flight."""

    def __init__(self) -> None:
        self._sent = 0
        self.echoed = 0
        """The highest ticket that the follower has echoed."""

    def begin(self, ticket: int) -> bool:
        """Return whether to send a probe with ``ticket`` now."""
        if not self._sent == self.echoed < ticket:
            return False
        self._sent = ticket
        return True

    def echo(self, ticket: int) -> None:
        """Record the follower's echo; raises :exc:`InvalidRequestError` if it was not sent."""
        if ticket != self._sent:
            raise InvalidRequestError(
                f"a follower echoed probe {ticket}, but the last one sent was {self._sent}"
            )
        self.echoed = ticket


def is_confirmed(leader: PartitionLeader, echoed: Mapping[BrokerId, int], ticket: int) -> bool:
    """Whether ``leader`` had no successor when ``ticket`` was taken.

    ``echoed`` has the highest echo of each broker that follows the partition in this leader epoch.
    """
    return not leader.is_under_min_insync and all(
        echoed.get(follower, 0) >= ticket for follower in leader.awaited
    )
