"""The reads that wait for their followers' echoes; see :mod:`ottla.replication.confirmation`."""

import asyncio
from collections import deque
from collections.abc import Mapping
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.replication.follower_stream import FollowerStream
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.errors import NotLeaderOrFollowerError
from ottla.model.ids import BrokerId
from ottla.replication.confirmation import is_confirmed
from ottla.replication.leader import PartitionLeader

REVIEW_INTERVAL_MS: Final = 100
"""How soon waiting reads see a change that comes with neither a message nor an image, such as a
rejected proposal for the in-sync set.
"""

_Reads = deque[tuple[int, "asyncio.Future[None]"]]
"""With their tickets, in order."""


class Confirmations:
    """Confirms the leadership of one broker's partitions. Callers bound their number and time."""

    def __init__(self, streams: Mapping[BrokerId, FollowerStream]) -> None:
        """Probe on ``streams``, which their owner keeps up to date."""
        self._streams = streams
        self._ticket = 0
        self._waiting: dict[tuple[Partition, PartitionLeader], _Reads] = {}
        self._is_review_due = False
        self._timer: asyncio.TimerHandle | None = None

    def confirm(self, partition: Partition) -> asyncio.Future[None]:
        """Return a future that proves that ``partition`` had no later leader at this call.

        It fails with :exc:`NotLeaderOrFollowerError` when the leadership ends. It may be cancelled.
        """
        loop = asyncio.get_running_loop()
        confirmed: asyncio.Future[None] = loop.create_future()
        self._ticket += 1
        reads = self._waiting.setdefault((partition, partition.leader), deque())
        reads.append((self._ticket, confirmed))
        if not self._is_review_due:  # The reads of one iteration of the loop share a probe.
            self._is_review_due = True
            loop.call_soon(self.review)
        return confirmed

    def review(self) -> None:
        """Complete the reads that are confirmed, and send the probes that the others need."""
        self._is_review_due = False
        for (partition, leader), reads in list(self._waiting.items()):
            if partition.leadership is leader:
                self._review_partition(partition, reads)
            else:
                _fail(partition, reads)
            if not reads:
                del self._waiting[partition, leader]
        if self._waiting and self._timer is None:
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(REVIEW_INTERVAL_MS / 1000, self._tick)

    def _review_partition(self, partition: Partition, reads: _Reads) -> None:
        leader = partition.leader
        echoed: dict[BrokerId, int] = {}
        for follower in sorted(leader.awaited):
            stream = self._streams.get(follower)
            if stream is not None and stream.follows(partition):
                echoed[follower] = stream.probes.echoed
                if reads and echoed[follower] < reads[-1][0]:
                    stream.probe(self._ticket)
        while reads and is_confirmed(leader, echoed, reads[0][0]):
            _, confirmed = reads.popleft()
            if not confirmed.done():
                confirmed.set_result(None)

    def _tick(self) -> None:
        self._timer = None
        for key, reads in self._waiting.items():
            self._waiting[key] = deque(read for read in reads if not read[1].cancelled())
        self.review()


def leadership_ended(partition: Partition) -> NotLeaderOrFollowerError:
    """Return the error for a request that has outlasted the leader epoch in which it arrived."""
    return NotLeaderOrFollowerError(
        f"the leader of {partition.topic_partition} has changed; refresh the metadata"
    )


def _fail(partition: Partition, reads: _Reads) -> None:
    while reads:
        _, confirmed = reads.popleft()
        if not confirmed.done():
            may_go_unretrieved(confirmed).set_exception(leadership_ended(partition))
