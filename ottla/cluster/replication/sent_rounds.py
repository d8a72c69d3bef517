"""The rounds that one follower was sent, until it acknowledges them.

A partition *joins* a round if commits wait for this follower, and the follower was sent everything
before the partition's part. Otherwise the send queue sends its records, as it does for followers
that catch up. The message also carries the new high watermarks of other partitions.

An acknowledgement names only the round's number, and the parts that it excludes. A partition's
leader is stepped once per round, when the last of its followers has responded.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Final

from ottla.cluster.partitions.outgoing_rounds import OutgoingRounds
from ottla.cluster.partitions.watcher import RoundPart
from ottla.cluster.replication.follow_messages import ROUND_ROW, encode_round
from ottla.cluster.replication.send_progress import RoundSlot, SendProgress
from ottla.cluster.replication.send_queue import SendQueue
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import BrokerId
from ottla.v1.replication_pb2 import ExcludedPart

ROUNDS_IN_FLIGHT_MAX: Final = 64
"""Rounds that a follower may leave unacknowledged: a second's worth if they overlap. It then gets
no more, so that the acknowledgements of other followers do not wait for it.
"""


class SentRounds:
    """The rounds of one follower's stream. Used on the event loop."""

    def __init__(self, follower: BrokerId, *, queue: SendQueue, outgoing: OutgoingRounds) -> None:
        """Send through ``queue`` once :meth:`open` is called."""
        self._follower = follower
        self._queue = queue
        self._outgoing = outgoing
        self.slot: Final = RoundSlot()
        self._is_open = False
        self._in_flight: deque[dict[SendProgress, RoundPart]] = deque()
        self._acknowledged = 0
        """The number of the last round that is not in flight."""

    def open(self) -> None:
        """Send rounds from now on, because the follower reads them."""
        self._is_open = True
        self._outgoing.add_stream(self._follower, self)

    def close(self, now_ms: int) -> None:
        """Send no more, and let no part wait for this follower; its partitions are removed."""
        self._is_open = self.slot.has_room = False
        while self._in_flight:
            _responded(self._in_flight.popleft().values(), now_ms)
        self._outgoing.remove_stream(self._follower, self)

    def measure_room(self) -> None:
        """Decide whether partitions may join the next round, after a change of credit."""
        self.slot.has_room = (
            self._is_open and self._queue.has_credit and len(self._in_flight) < ROUNDS_IN_FLIGHT_MAX
        )

    def send(self) -> bool:
        """Send the parts that partitions have joined; return whether there were any."""
        joined = self.slot.joined
        if not joined:
            return False
        self.slot.joined = {}
        self._in_flight.append(joined)
        buffers: list[bytes] = []
        for part in joined.values():
            buffers += (part.header, part.batches.records)
        rows = []
        for progress in self._queue.take_updates(joined):
            leader = progress.leadership
            assert leader is not None, progress
            progress.sent_high_watermark = leader.high_watermark
            rows.append(ROUND_ROW.pack(progress.handle, progress.generation, leader.high_watermark))
        body, number = b"".join(buffers), self._acknowledged + len(self._in_flight)
        self._queue.add_round(encode_round(number, rows, body), size_bytes=len(body))
        self.measure_room()
        return True

    def acknowledge(self, number: int, excluded: Sequence[ExcludedPart], now_ms: int) -> None:
        """Record that all rounds up to ``number`` are durable, apart from ``excluded``.

        Raises :exc:`InvalidRequestError` if that round is not in flight.
        """
        sent = self._acknowledged + len(self._in_flight)
        if not self._acknowledged < number <= sent:
            raise InvalidRequestError(
                f"a follower acknowledged round {number}, but was sent {sent} rounds and has "
                f"acknowledged {self._acknowledged}"
            )
        exclusions = {(each.round, each.handle) for each in excluded} if excluded else ()
        while self._acknowledged < number:
            self._acknowledged += 1
            joined = self._in_flight.popleft()
            for progress, part in joined.items():
                if (self._acknowledged, progress.handle) not in exclusions:
                    fetch = progress.fetch
                    fetch.fetch_offset = max(fetch.fetch_offset, part.batches.next_offset)
                    progress.updates = self._queue.round_updates
            _responded(joined.values(), now_ms)
        self.measure_room()
        self._outgoing.acknowledged(self._follower, len(self._in_flight))

    def report_waiting(self, now_ms: int) -> None:
        """Report what other followers have acknowledged: this one may no longer be in sync."""
        for joined in self._in_flight:
            for part in joined.values():
                part.report(now_ms)


def _responded(parts: Iterable[RoundPart], now_ms: int) -> None:
    for part in parts:
        part.missing -= 1
        if not part.missing:
            part.report(now_ms)
