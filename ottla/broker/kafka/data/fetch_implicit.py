"""Implicit fetch sessions, for consumers that list all their partitions in every request.

librdkafka, sarama and aiokafka have no fetch sessions. So the broker compares each request with the
previous one of its connection, as bytes and in any order, because clients rotate or shuffle their
partitions. Only the rows that differ are decoded, and applied to a session of the fetch service.

That session returns the partitions that have records, an error or new offsets, also after a change
of rights or leaders. Every other partition is *idle*, and gets its entry of last time. The response
is complete, and has the same bytes as on the plain path.

A session is replaced when the version, a read option or the meaning of a topic id changes, and ends
with its connection. Its size counts against the limit of all fetch sessions.
"""

from collections.abc import Awaitable, Collection, Iterator
from functools import partial
from itertools import chain
from typing import Final

from ottla.broker.kafka.data.fetch_partitions import (
    ReadOptions,
    SessionReader,
    TopicKey,
    name_of,
    replica_id_of,
)
from ottla.broker.kafka.data.fetch_responses import Failures, Results, failed_entry, fetched_entry
from ottla.broker.kafka.data.fetch_sessions import TOPIC_WEIGHT, FetchSessions
from ottla.broker.kafka.handling import RequestContext
from ottla.cluster.api.request_errors import unknown_topic_id
from ottla.cluster.api.services import FetchFailed, FetchLimits, FetchService, PartitionFetched
from ottla.common.runtime.sharing import encoded_once
from ottla.common.wire.fetch_diff import SplitFetch, split_fetch
from ottla.common.wire.fetch_layout import FetchLayout, IrregularFetchError, fetch_layout
from ottla.common.wire.frames import EncodedResponse
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.messages.fetch import FetchRequest, FetchResponse
from ottla.common.wire.schema import Buffer
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX

_SESSION_WEIGHT: Final = 3
"""An empty session takes as much memory as this many partitions."""

type _News = dict[int, list[Buffer]]
"""The entries of a topic that are valid for one response, by partition."""


class _Topic:
    """One topic of a session: what is requested, and what is sent while nothing changes."""

    __slots__ = ("idle", "key", "name", "requested", "start")

    def __init__(self, key: TopicKey, name: str | None) -> None:
        self.key = key
        self.name = name
        self.requested: dict[int, bytes] = {}
        """The rows by partition, in the order of the request."""
        self.start = b""
        """What precedes the entries in a response."""
        self.idle: dict[int, Buffer] = {}
        """The entry of each partition, without records."""


class ImplicitSession:
    """The fetches of one connection, one at a time."""

    def __init__(self, layout: FetchLayout, reader: SessionReader) -> None:
        self.layout: Final = layout
        self.reader: Final = reader
        self.translation: Final = reader.translation
        self.request = FetchRequest()
        """The current request, without its topics."""
        self.split = SplitFetch()
        """The current request, as bytes."""
        self.weight = 0
        """As how many partitions the session counts."""
        self._topics: dict[bytes, _Topic] = {}
        self._keys: dict[str | None, bytes] = {}
        """The key of each topic, by its name."""
        self._idle: dict[bytes, list[Buffer]] = {}
        """Each topic's part of a response in which all its partitions are idle."""
        self._outdated: set[bytes] = set()
        """The topics whose idle part must be encoded again."""
        self._is_closed = False

    def close(self) -> None:
        """Stop watching the partitions; a fetch that waits returns."""
        self._is_closed = True
        self.reader.session.close()

    # --- Requests ---

    def update(self, split: SplitFetch, image: ClusterImage) -> None:
        """Apply the topics of the next request. After an exception, the session must be closed."""
        self.split = split
        changed: dict[bytes, list[bytes]] = {key: [] for key in split.changed}
        for key, rows in split.runs:
            if key in changed:
                changed[key].append(rows)
        self._outdated |= split.changed
        for key, runs in changed.items():
            if not runs:
                self._remove_topic(key)
                continue
            if key not in self._topics:
                decoded = self.layout.topic(key)
                self._topics[key] = topic = _Topic(decoded, name_of(decoded, image))
                self._keys[topic.name] = key
            self._change_rows(key, b"".join(runs))

    def _remove_topic(self, key: bytes) -> None:
        topic = self._topics.pop(key)
        self.reader.update((), [(topic.key, list(topic.requested))], ())
        self._keys.pop(topic.name, None)
        self._idle.pop(key, None)
        self._outdated.remove(key)

    def _change_rows(self, key: bytes, rows: bytes) -> None:
        layout, topic = self.layout, self._topics[key]
        before = topic.requested
        topic.requested = requested = dict(layout.rows(rows))
        if requested == before:  # in another order
            return
        if topic.name is not None and requested.keys() == before.keys():
            moved = [
                self.translation.to_fetch(topic.name, topic.key, layout.partition(number, row))
                for number, row in requested.items()
                if row != before[number]
            ]
            self.reader.session.update(moved)
            return
        changed = [layout.partition(*each) for each in requested.items() - before.items()]
        gone = list(before.keys() - requested.keys())
        self.reader.update([(topic.key, changed)], [(topic.key, gone)], [topic.key])
        for number in gone:
            topic.idle.pop(number, None)
        topic.start = key + layout.count(len(requested))

    def fetch(self, limits: FetchLimits) -> Awaitable[Results]:
        """Read the partitions that are not idle."""
        return self.reader.session.fetch(limits, self._in_order)

    def _in_order(self, partitions: Collection[TopicPartition]) -> Iterator[TopicPartition]:
        """The first partitions of a request get the room in its response (KIP-74)."""
        by_key: dict[bytes, dict[int, TopicPartition]] = {}
        for each in partitions:
            by_key.setdefault(self._keys[each.topic], {})[each.partition] = each
        for key, rows in self.split.runs:
            if key in by_key and (left := by_key[key]):
                for number, _ in self.layout.rows(rows):
                    if number in left:
                        yield left.pop(number)

    # --- Responses ---

    def response(
        self, results: Results, failures: Failures, image: ClusterImage
    ) -> EncodedResponse | FetchResponse:
        """Return the complete response for the results of :meth:`fetch`."""
        if self._is_closed:
            return FetchResponse()  # The client is gone.
        news = self._news(results, failures)
        if self.translation.unknown or not self.translation.advance(image):
            news |= self._unknown_topics(image)
        for key in self._outdated.difference(news):
            self._idle[key] = self._write(self._topics[key], {})
        self._outdated = set(news)
        by_key = self._idle.copy()
        for key, entries in news.items():
            by_key[key] = self._write(self._topics[key], entries)
        layout = self.layout
        topics = list(chain.from_iterable(map(by_key.__getitem__, dict(self.split.runs))))
        head = layout.response_head + layout.count(len(by_key))
        parts = [head, *topics, layout.response_tail(failures.endpoints())]
        has_large_records = len(topics) > len(by_key)
        return EncodedResponse(parts if has_large_records else [b"".join(parts)])

    def _news(self, results: Results, failures: Failures) -> dict[bytes, _News]:
        news: dict[bytes, _News] = {}
        for result in results:
            name, number = result.topic_partition
            key = self._keys[name]
            if isinstance(result, FetchFailed):  # The service returns it again next time.
                entry = self.layout.entry(failures.entry(result))
            else:
                entry, idle = encoded_once(result.encodings, self.layout, self._encode, result)
                self._topics[key].idle[number] = idle
            news.setdefault(key, {})[number] = entry
        return news

    def _unknown_topics(self, image: ClusterImage) -> Iterator[tuple[bytes, _News]]:
        """Yield errors for the topic ids that were unknown before the fetch, or are by now."""
        encode, version = self.layout.entry, self.layout.version
        for key, topic in self._topics.items():
            if topic.name is None or name_of(topic.key, image) is None:
                error = unknown_topic_id(topic.key)
                yield key, {n: encode(failed_entry(n, error, version)) for n in topic.requested}

    def _encode(self, result: PartitionFetched) -> tuple[list[Buffer], Buffer]:
        """Return the entry of a result, and the entry for when its records have been consumed."""
        entry = fetched_entry(result, read_committed=self.translation.options.read_committed)
        parts = idle = self.layout.entry(entry)
        if result.records:
            entry.records = b""
            if entry.aborted_transactions:
                entry.aborted_transactions = []
            idle = self.layout.entry(entry)
        return parts, idle[0]

    def _write(self, topic: _Topic, news: _News) -> list[Buffer]:
        """Return a topic's part of a response: one buffer, unless it has large records."""
        parts: list[Buffer] = []
        idle, output = topic.idle, bytearray(topic.start)
        for number in topic.requested:
            if number not in news:
                output += idle[number]
                continue
            entry = news[number]
            output += entry[0]
            if len(entry) > 1:
                parts += output, entry[1]
                output = bytearray(entry[2])
        output += self.layout.no_tags
        return [*parts, output]


class ImplicitSessions:
    """The implicit sessions of one broker, by connection."""

    def __init__(self, service: FetchService, sessions: FetchSessions) -> None:
        """``sessions`` bounds their size."""
        self._service = service
        self._bound = sessions
        self._sessions: dict[int, ImplicitSession] = {}

    def begin(
        self, context: RequestContext, body: bytes, image: ClusterImage
    ) -> ImplicitSession | None:
        """Apply a request to its connection's session; ``None``: it must be decoded whole."""
        layout, session = fetch_layout(context.api_version), None
        if layout.is_without_session(body):
            try:
                session = self._updated(context, layout, body, image)
            except IrregularFetchError, MalformedError:
                session = None
        if session is None:
            self._close(context.connection.number)
        return session

    def _updated(
        self, context: RequestContext, layout: FetchLayout, body: bytes, image: ClusterImage
    ) -> ImplicitSession | None:
        # By the size of the request, so that long names count too.
        partition_count = len(body) // layout.row_bytes
        if partition_count > PARTITIONS_PER_REQUEST_MAX:
            return None
        session = self._sessions.get(context.connection.number)
        if session is not None and not (
            session.layout is layout and session.translation.advance(image)
        ):
            session = None
        split = split_fetch(layout, body, SplitFetch() if session is None else session.split)
        if session is None or split.without_topics != session.split.without_topics:
            request = layout.request(split.without_topics)
            if replica_id_of(request) >= 0 or request.forgotten_topics_data:
                return None
            options = ReadOptions.of(request, layout.version)
            if session is None or options != session.translation.options:
                session = ImplicitSession(layout, SessionReader(self._service, (), options, image))
                self._replace(context, session)
                split.changed = set(dict(split.runs))
            session.request = request
        weight = _SESSION_WEIGHT + partition_count + TOPIC_WEIGHT * len(split.runs)
        if weight != session.weight and not self._bound.resize_implicit(weight - session.weight):
            return None
        session.weight = weight
        session.update(split, image)
        return session

    def _replace(self, context: RequestContext, session: ImplicitSession) -> None:
        connection = context.connection
        self._close(connection.number)
        self._sessions[connection.number] = session
        connection.on_close[self] = partial(self._close, connection.number)

    def _close(self, connection_number: int) -> None:
        if (session := self._sessions.pop(connection_number, None)) is not None:
            self._bound.resize_implicit(-session.weight)
            session.close()
