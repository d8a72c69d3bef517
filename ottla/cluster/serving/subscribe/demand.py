"""Divides the room of a queue subscription among the leaders of the topic.

Asking every leader for the whole room would lock more records than the client takes, and the
fastest leader would always win. So a leader that had no records is only *probed*, by a waiting call
for one record. A leader that has records queues for a *grant*, its share of the room, and uses it
without waiting.
"""

from collections.abc import Iterator, Sequence

from ottla.model.ids import BrokerId
from ottla.model.replacing import replace
from ottla.model.share_delivery import Acknowledgement


class Demand:
    """The grants of one subscription."""

    def __init__(self) -> None:
        self._queued: dict[BrokerId, None] = {}
        self._granted: dict[BrokerId, int] = {}

    @property
    def granted(self) -> int:
        """How many records the calls in flight may bring."""
        return sum(self._granted.values())

    def queue(self, leader: BrokerId) -> None:
        """Note that a leader has records."""
        self._queued[leader] = None

    def finish(self, leader: BrokerId) -> None:
        """Take back a leader's grant, or its place in the queue."""
        self._queued.pop(leader, None)
        self._granted.pop(leader, None)

    def allot(self, room: int) -> Iterator[tuple[BrokerId, int]]:
        """Grant what is left of ``room`` to the queued leaders, in their order."""
        leaders = len(self._queued) + len(self._granted)
        left = room - self.granted
        for leader in list(self._queued):
            if left <= 0:
                return
            count = min(left, -(-room // leaders))
            del self._queued[leader]
            self._granted[leader] = count
            left -= count
            yield leader, count


def in_order(outcomes: Sequence[Acknowledgement]) -> tuple[Acknowledgement, ...]:
    """Sort outcomes as a leader requires. Of a record that was delivered twice, one is kept."""
    ordered: list[Acknowledgement] = []
    end_offset = 0
    for outcome in sorted(outcomes, key=lambda each: each.first_offset):
        if outcome.end_offset > end_offset:
            overlaps = outcome.first_offset < end_offset
            ordered.append(replace(outcome, first_offset=end_offset) if overlaps else outcome)
            end_offset = outcome.end_offset
    return tuple(ordered)
