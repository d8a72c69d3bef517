"""Sends a repeated request to the partitions of its first attempt, after its topic has grown.

A numbered request does not say whether it is a repeat. So for as long as leaders remember a
publisher from before the growth, its requests are planned for each number of partitions that the
topic had. If the plans differ, the leaders are asked which of their batches they have. The plan of
the first attempt has all batches that exist, so the plan with the most is sent.

Once a request has turned out to be new, so are the later ones of its publisher.
"""

from collections.abc import Sequence
from typing import Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.serving.forwarding.forwarder import BrokerForwarder
from ottla.cluster.serving.forwarding.pending import Chunk, PendingChunks
from ottla.cluster.serving.publish.plan import Plan
from ottla.common.runtime.cache import Cache
from ottla.model.ids import TopicId

PUBLISHERS_REMEMBERED_MAX: Final = 10_000
"""Publishers that are known to have passed a growth. Any other is only slower."""

type _Key = tuple[int, TopicId, int]
"""A producer id, a topic, and the number of its partitions."""


class FirstAttempts:
    """See the module. Used on the event loop."""

    def __init__(self, forwarder: BrokerForwarder) -> None:
        self._forwarder = forwarder
        self._new_from: Cache[_Key, int] = Cache(PUBLISHERS_REMEMBERED_MAX)
        """The number of a request that had no attempt before the growth."""

    def earlier_counts(self, plan: Plan, producer_id: int, sequence: int) -> list[int]:
        """Return the other numbers of partitions that a first attempt may have used."""
        new_from = self._new_from.get(_key(plan, producer_id))
        if new_from is not None and sequence >= new_from:
            return []
        since_ms = plan.wall_ms - plan.settings.log.producer_id_expiration_ms
        counts = (each.earlier_count for each in plan.topic.growths[::-1] if each.at_ms > since_ms)
        return [each for each in counts if each < len(plan.topic.partitions)]

    async def choose(
        self, plans: Sequence[Plan], producer_id: int, sequence: int, deadline: Deadline
    ) -> Plan:
        """Return the plan that an earlier attempt has followed, or else the first."""
        latest = plans[0]
        if all(_placement(each) == _placement(latest) for each in plans):
            return latest
        probes = [
            [Chunk(it.partition, it.batch, size_bytes=it.size_bytes) for it in each.chunks]
            for each in plans
        ]
        chunks, topic, left_ms = (
            [it for each in probes for it in each],
            latest.topic,
            deadline.left_ms,
        )
        request = PendingChunks(chunks, timeout_ms=left_ms, result=bool, released=lambda _: None)
        self._forwarder.send(
            topic.name, topic.topic_id, chunks, request, left_ms=left_ms, is_probe=True
        )
        await request.future
        matches = list(map(_matches, probes))
        if not any(map(any, matches)):
            self._new_from.put(_key(latest, producer_id), sequence)
        return plans[matches.index(max(matches))]


def _key(plan: Plan, producer_id: int) -> _Key:
    return producer_id, plan.topic.topic_id, len(plan.topic.partitions)


def _placement(plan: Plan) -> list[tuple[int, list[int]]]:
    return [(each.partition, each.indexes) for each in plan.chunks]


def _matches(probes: Sequence[Chunk]) -> tuple[int, int]:
    """Count the batches that exist, and those whose records compaction may have changed."""
    found = [each.appended for each in probes if each.appended and each.appended.base_offset >= 0]
    return sum(each.is_repeat for each in found), len(found)
