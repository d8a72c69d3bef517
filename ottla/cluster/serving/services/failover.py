"""Helps Kafka clients find a new leader as soon as there is one.

librdkafka (2.16) loses up to a second in each of two ways, because it looks again only that often:

* It requests metadata the moment that its connection breaks, before the controller has elected
  another leader. So the response waits for the election if our own link to that leader is broken.
* If one response names the new leader and omits the old broker, it forgets the new leader along
  with that broker. So a broker that was just fenced is still listed.
"""

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.model.errors import RequestTimedOutError
from ottla.model.ids import NO_BROKER, BrokerId
from ottla.model.image import BrokerImage, ClusterImage

LOST_LEADER_WAIT_MAX_MS: Final = 750
"""How long metadata requests wait for a new leader after the link to the old one broke. An election
takes less, even if the controller failed too.
"""

NOTICING_MS: Final = 25
"""A client sees the end of a connection some milliseconds before gRPC tells us of ours."""
NOTICING_INTERVAL_MS: Final = 250
NOTICING_BURST: Final = 8
"""Requests share that wait, and on average it comes no oftener: a client that asks a lot is hardly
slowed. Some may follow each other at once, so that an ordinary refresh just before a leader dies
does not use up the wait of the request that needs it."""
STILL_LISTED_MS: Final = 2_000


class Failover:
    """Helps one broker's Kafka clients find new leaders. It is used on the event loop."""

    def __init__(
        self,
        metadata: MetadataCache,
        *,
        broker_id: BrokerId,
        lost_leaders: Callable[[], Mapping[BrokerId, float]],
        wall_ms: Callable[[], int],
    ) -> None:
        """``lost_leaders`` says when links to leaders broke, in the time of the event loop."""
        self._metadata = metadata
        self._broker_id = broker_id
        self._lost_leaders = lost_leaders
        self._wall_ms = wall_ms
        self._noticed_by_s = -inf
        self._earned_by_s = -inf
        """When the waits so far would have been due, at one in ``NOTICING_INTERVAL_MS``."""
        self._brokers = metadata.image.brokers
        self._fenced_at_ms: dict[BrokerId, int] = {}
        metadata.subscribe(self._image_published)

    def just_fenced(self) -> list[BrokerImage]:
        """Return the brokers that served until a moment ago."""
        return [
            self._brokers[broker]
            for broker, at_ms in self._fenced_at_ms.items()
            if 0 <= self._wall_ms() - at_ms < STILL_LISTED_MS
        ]

    async def wait_for_elections(self, names: Sequence[str]) -> None:
        """Wait a moment where a leader of one of these topics has most likely just died."""
        leaders = _replaceable_leaders(names, self._metadata.image)
        if all(leader == self._broker_id for leader in leaders):
            return
        now_s = asyncio.get_running_loop().time
        await asyncio.sleep(self._noticing_s(now_s()))
        for leader, lost_at_s in self._lost_leaders().items():
            left_ms = LOST_LEADER_WAIT_MAX_MS - int((now_s() - lost_at_s) * 1000)
            if left_ms > 0:
                with suppress(RequestTimedOutError):
                    await self._metadata.wait_for(
                        partial(_is_replaced, leader, names), timeout_ms=left_ms, what="an election"
                    )

    def _noticing_s(self, now_s: float) -> float:
        """Return how long to wait for news of a broken link."""
        interval_s = NOTICING_INTERVAL_MS / 1000
        if now_s >= self._noticed_by_s and self._earned_by_s < now_s + NOTICING_BURST * interval_s:
            self._noticed_by_s = now_s + NOTICING_MS / 1000
            self._earned_by_s = max(self._earned_by_s, now_s) + interval_s
        return max(0, self._noticed_by_s - now_s)

    def _image_published(self, image: ClusterImage) -> None:
        before, self._brokers = self._brokers, image.brokers
        if before is not image.brokers:
            self._fenced_at_ms = {
                number: self._fenced_at_ms.get(number, 0) if was.fenced else self._wall_ms()
                for number, was in before.items()
                if number in image.brokers and image.brokers[number].fenced
            }


def _replaceable_leaders(names: Sequence[str], image: ClusterImage) -> Iterator[BrokerId]:
    for name in filter(image.topics.__contains__, set(names)):
        for part in image.topics[name].partitions:
            if part.leader != NO_BROKER and len(part.in_sync_replicas) > 1:
                yield part.leader


def _is_replaced(leader: BrokerId, names: Sequence[str], image: ClusterImage) -> bool:
    return leader not in _replaceable_leaders(names, image)
