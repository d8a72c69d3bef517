"""Decides when the partitions that have records are sent: together, as a *flight*.

A message to a leader, and the round that it causes there, cost more than a client's request. So a
flight has everything that was queued during the previous one, and each leader gets its part in one
message. An idle broker sends at once.

gRPC accepts one call at a time, between all other work, so a flight may be over before most waiting
calls have been accepted. If several small requests have arrived during a flight, the next one
therefore begins after a pause of the same length.

A flight that takes long is not waited for, nor are its leaders until they are fast again.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from ottla.cluster.serving.forwarding.partition_queue import PartitionQueue
from ottla.common.runtime.scheduler import Work, running_scheduler
from ottla.model.ids import BrokerId
from ottla.model.limits import KIB

FLIGHT_MAX_S: Final = 0.05
"""How long a flight is waited for: as long as a round waits for a follower."""

PAUSE_MAX_S: Final = 0.02
PAUSE_REQUESTS_MIN: Final = 3
PAUSE_BYTES_MAX: Final = 64 * KIB
"""A pause needs this many new requests, and at most this many bytes that wait."""


class Flights:
    """One for a broker."""

    def __init__(self, send: Callable[[PartitionQueue], None]) -> None:
        """``send`` begins a partition's run, and :meth:`landed` ends it."""
        self.new_requests = 0
        """Requests that were queued since the last flight began; the owner counts them."""
        self.waiting: Final[dict[PartitionQueue, BrokerId]] = {}
        self._send = send
        self._in_flight: dict[PartitionQueue, BrokerId] = {}
        self._slow_leaders: set[BrokerId] = set()
        self._began_s = 0.0
        self._overdue: asyncio.TimerHandle | None = None
        self._will_begin = False

    def add(self, queue: PartitionQueue, leader: BrokerId) -> None:
        """Send a partition with the next flight."""
        self.waiting[queue] = leader
        if not self._in_flight:
            self._begin_after(0)
        elif self._overdue is None:
            loop = asyncio.get_running_loop()
            self._overdue = loop.call_at(self._began_s + FLIGHT_MAX_S, self._give_up)

    def responded(self, leader: BrokerId, took_s: float) -> None:
        """Note how long a leader took for a run."""
        if took_s < FLIGHT_MAX_S:
            self._slow_leaders.discard(leader)

    def landed(self, queue: PartitionQueue) -> None:
        """Stop waiting for a partition's run."""
        if self._in_flight.pop(queue, None) is None or self._in_flight:
            return
        if self._overdue is not None:
            self._overdue.cancel()
            self._overdue = None
        pauses = (
            self.new_requests >= PAUSE_REQUESTS_MIN
            and sum(each.size_bytes for each in self.waiting) <= PAUSE_BYTES_MAX
        )
        took_s = asyncio.get_running_loop().time() - self._began_s
        self._begin_after(min(took_s, PAUSE_MAX_S) if pauses else 0)

    def _give_up(self) -> None:
        self._slow_leaders.update(self._in_flight.values())
        self._in_flight.clear()
        self._overdue = None
        self._begin_after(0)

    def _begin_after(self, pause_s: float) -> None:
        if self._will_begin or not self.waiting:
            return
        self._will_begin = True
        lane = running_scheduler().lanes[Work.WRITE]
        if pause_s:
            asyncio.get_running_loop().call_later(pause_s, lane.queue, self._begin)
        else:
            lane.queue(self._begin)

    def _begin(self) -> None:
        """Send the waiting partitions, in several turns if building their batches takes long."""
        self._began_s, self.new_requests = asyncio.get_running_loop().time(), 0
        scheduler = running_scheduler()
        while self.waiting:
            queue = next(iter(self.waiting))
            leader = self.waiting.pop(queue)
            if queue.failure is None and leader not in self._slow_leaders:
                self._in_flight[queue] = leader
            self._send(queue)
            if self.waiting and not scheduler.has_time_left():
                scheduler.lanes[Work.WRITE].queue(self._begin)
                return
        self._will_begin = False
