"""Resolves everything that a ``Produce`` request says apart from its records, and remembers it.

A *route* has the request's options, its partitions, and the constant bytes of its response. Most
requests are for one partition, and repeat an earlier one byte for byte except for the records. Such
a request is not decoded: its prefix (:mod:`ottla.common.wire.produce_layout`) finds the route. All
connections share the routes, because a route says nothing about its client.

A route grants nothing. Rights, quotas, leadership and the topic's settings are those of the moment
of each append. The only metadata in a route is the name of a topic id, so all routes are forgotten
when the names change.
"""

from collections.abc import Mapping, Sequence
from typing import Final, Protocol
from uuid import UUID

from msgspec import Struct

from ottla.cluster.api.services import WritingTransaction
from ottla.common.runtime.cache import Memo
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.memory import memory_budget
from ottla.common.wire.codec import read_message
from ottla.common.wire.messages.produce import ProduceRequest
from ottla.common.wire.produce_layout import ProduceLayout
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.limits import PRODUCE_TIMEOUT_MAX_MS

_ADDS_PARTITIONS_FROM: Final = 12

type Records = Sequence[Buffer | None]
"""What a request has for each destination of its route."""


class TopicNames(Protocol):
    """The part of the cluster service that routes depend on."""

    @property
    def topic_names(self) -> Mapping[TopicId, str]:
        """The names of all topics; another object after each change."""


class Destination(Struct, frozen=True, gc=False):
    """A partition of a request."""

    topic_partition: TopicPartition
    topic_key: str | UUID
    """The name or the id, as the client specified it."""
    is_known: bool
    """False for an id that no topic has."""


class Route(Struct, frozen=True):
    """A request without its records."""

    layout: ProduceLayout
    acks: int
    timeout_ms: int
    transaction: WritingTransaction | None
    destinations: Sequence[Destination]
    response_template: bytes
    """The encoded topics of the response, with ``%b`` in the place of each partition's entry."""


class Routes:
    """The routes of one broker."""

    def __init__(self, cluster: TopicNames, *, bytes_max: int | None = None) -> None:
        self._cluster = cluster
        self._topic_names: Mapping[TopicId, str] = {}
        """The names with which the remembered routes were resolved."""
        self._remembered: Memo[tuple[int, bytes], Route] = Memo(
            bytes_max or memory_budget().cache_bytes
        )

    def find(self, layout: ProduceLayout, body: memoryview) -> tuple[Route, Records]:
        """Return the route and the records of a request; raises :exc:`MalformedError`."""
        if layout.by_id and self._cluster.topic_names is not self._topic_names:
            self._topic_names = self._cluster.topic_names
            self._remembered.clear()
        prefix, records = layout.split(body) or (b"", None)
        if (route := self._remembered.get((layout.version, prefix))) is not None:
            return route, (records,)
        request = read_message(ProduceRequest, layout.version, body)
        route = self._resolve(layout, request)
        if prefix and prefix == layout.prefix_of(request):
            self._remembered.put((layout.version, prefix), route)
        return route, [
            data.records for topic in request.topic_data for data in topic.partition_data
        ]

    def _resolve(self, layout: ProduceLayout, request: ProduceRequest) -> Route:
        transaction = None
        if request.transactional_id is not None:
            adds_partitions = layout.version >= _ADDS_PARTITIONS_FROM
            transaction = WritingTransaction(request.transactional_id, adds_partitions)
        destinations = []
        for topic in request.topic_data:
            key = topic.topic_id if layout.by_id else topic.name
            name = self._topic_names.get(TopicId(topic.topic_id)) if layout.by_id else topic.name
            for data in topic.partition_data:
                partition = TopicPartition(name or "", data.index)
                destinations.append(Destination(partition, key, name is not None))
        # In Kafka 0 expires at once, but to the service it means the default.
        timeout_ms = min(max(request.timeout_ms, 1), PRODUCE_TIMEOUT_MAX_MS)
        template = layout.response_template(request)
        return Route(layout, request.acks, timeout_ms, transaction, destinations, template)
