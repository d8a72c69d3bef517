"""The rounds that one follower was sent, until it acknowledges them.

A partition *joins* a round if commits wait for this follower, and the follower was sent everything
before the partition's part. Otherwise the send queue sends its records, as it does for followers
that catch up. The message also carries the new high watermarks of other partitions.

An acknowledgement names only the round's number, and the parts that it excludes.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any, Final, Protocol

from ottla.cluster.replicas.rounds.messages import ROUND_ROW, encode_round
from ottla.cluster.replicas.rounds.part import RoundPart, SendProgress
from ottla.cluster.replicas.rounds.pending import Pending
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import BrokerId
from ottla.v1.replication_pb2 import ExcludedPart

ROUNDS_IN_FLIGHT_MAX: Final = 64
"""Rounds that a follower may leave unacknowledged: a second's worth if they overlap. It then gets
no more, so that the acknowledgements of other followers do not wait for it.
"""


class RoundQueue(Protocol):
    """The send queue of the follower's stream."""

    @property
    def has_credit(self) -> bool:
        """Whether another message with batches may begin."""

    @property
    def round_updates(self) -> Pending[Any]:
        """For the new high watermarks of partitions whose follower acknowledges rounds."""

    def take_updates(self, first: Iterable[Any]) -> Iterable[SendProgress]:
        """Return ``first``, and then the other partitions with a new high watermark."""

    def add_round(self, message: bytes, *, size_bytes: int) -> None:
        """Send an encoded round next; it has ``size_bytes`` of parts."""


class SentRounds:
    """The rounds of one follower's stream. Used on the event loop."""

    def __init__(self, follower: BrokerId, queue: RoundQueue) -> None:
        """Send through ``queue`` once :attr:`is_open` is set."""
        self.follower: Final = follower
        self.is_open = False
        self.has_room = False
        """Whether partitions may join the next round."""
        self.joined: dict[SendProgress, RoundPart] = {}
        """The parts of the round that is being built."""
        self.in_flight: Final[deque[dict[SendProgress, RoundPart]]] = deque()
        self._queue = queue
        self._acknowledged = 0
        """The number of the last round that is not in flight."""

    def measure_room(self) -> None:
        """Decide whether partitions may join the next round, after a change of credit."""
        self.has_room = (
            self.is_open and self._queue.has_credit and len(self.in_flight) < ROUNDS_IN_FLIGHT_MAX
        )

    def send(self) -> None:
        """Send the parts that have joined."""
        joined, self.joined = self.joined, {}
        self.in_flight.append(joined)
        buffers: list[bytes] = []
        for part in joined.values():
            buffers += (part.header, part.batches.records)
        rows = []
        for progress in self._queue.take_updates(joined):
            leader = progress.leadership
            assert leader is not None, progress
            progress.sent_high_watermark = leader.high_watermark
            rows.append(ROUND_ROW.pack(progress.handle, progress.generation, leader.high_watermark))
        body, number = b"".join(buffers), self._acknowledged + len(self.in_flight)
        self._queue.add_round(encode_round(number, rows, body), size_bytes=len(body))
        self.measure_room()

    def acknowledge(self, number: int, excluded: Sequence[ExcludedPart], now_ms: int) -> None:
        """Record that all rounds up to ``number`` are durable, apart from ``excluded``.

        Raises :exc:`InvalidRequestError` if that round is not in flight.
        """
        sent = self._acknowledged + len(self.in_flight)
        if not self._acknowledged < number <= sent:
            raise InvalidRequestError(
                f"a follower acknowledged round {number}, but was sent {sent} rounds and has "
                f"acknowledged {self._acknowledged}"
            )
        exclusions = {(each.round, each.handle) for each in excluded} if excluded else ()
        updates = self._queue.round_updates
        while self._acknowledged < number:
            self._acknowledged += 1
            for progress, part in self.in_flight.popleft().items():
                if (self._acknowledged, progress.handle) not in exclusions:
                    fetch = progress.fetch
                    fetch.fetch_offset = max(fetch.fetch_offset, part.batches.next_offset)
                    progress.updates = updates
                part.responded(now_ms)
        self.measure_room()

    def report_waiting(self, now_ms: int) -> None:
        """Report what other followers have acknowledged: this one may no longer be in sync."""
        for joined in self.in_flight:
            for part in joined.values():
                part.report(now_ms)

    def close(self, now_ms: int) -> None:
        """Send no more, and let no part wait for this follower; its partitions are removed."""
        self.is_open = self.has_room = False
        while self.in_flight:
            for part in self.in_flight.popleft().values():
                part.responded(now_ms)
