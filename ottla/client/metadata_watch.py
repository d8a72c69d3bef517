"""Receives changes of leaders from one broker, as soon as they happen.

One ``WatchMetadata`` stream is open at a time. When it breaks, the next broker is watched at once;
the client pauses only after all have failed in a row. A stream's first response is complete, so no
change is missed. A silent broker may simply have nothing to report; the connection's pings detect
whether it is alive (see :mod:`ottla.client.connections`).
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Final

from ottla.client.addresses import Address
from ottla.client.connections import Connections
from ottla.client.errors import BrokerUnavailableError, WrongClusterError
from ottla.client.tasks import StreamTasks
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import OttlaError
from ottla.v1 import cluster_pb2

_log = logging.getLogger(__name__)

METADATA_WATCH_ENDED: Final = "metadata_watch_ended"
"""Log event, with the broker's address and the reason. Another broker is watched from then on."""

FIRST_ANSWER_MS: Final = 1_000
"""A broker that has not even sent the present state by then is not worth waiting for."""

_CHANGED: Final = OttlaError("the set of watched topics has changed")
_MOVED: Final = OttlaError("another broker has newer metadata")


class MetadataWatch:
    """See above. Run :meth:`run` as a task.

    Args:
        connections: to make calls with.
        topics: which to watch; asked for each new stream. Without any, nothing is watched.
        addresses: where brokers may be.
        received: called with every answer.
        misdirected: called when an address leads to another cluster.
    """

    def __init__(
        self,
        connections: Connections,
        *,
        topics: Callable[[], Sequence[str]],
        addresses: Callable[[], Sequence[Address]],
        received: Callable[[cluster_pb2.WatchMetadataResponse], None],
        misdirected: Callable[[], None],
    ) -> None:
        self.is_live = False
        """Whether changes are being received."""
        self.address: Address | None = None
        """Who is being watched."""
        self._connections = connections
        self._topics = topics
        self._addresses = addresses
        self._received = received
        self._misdirected = misdirected
        self._tasks: StreamTasks | None = None
        self._changed = asyncio.Event()
        self._first_answer = asyncio.Event()
        self._turn = 0

    def topics_changed(self) -> None:
        """Watch what :attr:`topics` returns now."""
        self._changed.set()
        self._end(_CHANGED)

    def move(self) -> None:
        """Watch another broker: this one is cut off from the controller."""
        self._turn += 1
        self._end(_MOVED)

    async def run(self) -> None:
        """Watch until cancelled."""
        backoff = self._connections.backoff()
        self._turn = backoff.random_source.randrange(1_000_000)  # Clients spread over the brokers.
        failures = 0
        while True:
            self._changed.clear()
            topics = self._topics()
            if not topics:
                await self._changed.wait()
                continue
            reason = await self._watch_one(topics)
            if reason is _CHANGED or reason is _MOVED:
                continue
            if isinstance(reason, WrongClusterError):
                self._misdirected()
            self._turn += 1
            if self._first_answer.is_set():
                failures = 0
                backoff.succeeded()
            failures += 1
            if failures >= len(self._addresses()):
                await asyncio.sleep(backoff.next_delay_ms() / 1000)

    async def _watch_one(self, topics: Sequence[str]) -> OttlaError:
        """Watch one broker until that ends; return why it did."""
        addresses = self._addresses()
        address = self.address = addresses[self._turn % len(addresses)]
        self._first_answer.clear()
        self._tasks = StreamTasks(address)
        call = self._connections.to(address).cluster.WatchMetadata(
            cluster_pb2.WatchMetadataRequest(topics=topics)
        )
        try:
            reason = await self._tasks.run(call, self._receive, (self._expect_first_answer,))
        finally:
            self._tasks = None
            self.is_live = False
        if reason is not _CHANGED:
            _log.info(METADATA_WATCH_ENDED, extra={"address": str(address), "reason": str(reason)})
        return reason

    def _receive(self, answer: cluster_pb2.WatchMetadataResponse) -> None:
        assert self.address is not None
        try:
            self._connections.identity.check(self.address, answer.metadata.cluster_id)
        except WrongClusterError as error:
            self._end(error)
            return
        self.is_live = True
        self._first_answer.set()
        self._received(answer)

    async def _expect_first_answer(self) -> None:
        if not await wait_for_event(self._first_answer, FIRST_ANSWER_MS):
            self._end(BrokerUnavailableError(f"{self.address} does not send its metadata"))

    def _end(self, reason: OttlaError) -> None:
        self.is_live = False
        if self._tasks is not None:
            self._tasks.end(reason)
