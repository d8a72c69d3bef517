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

from __future__ import annotations

from collections.abc import Awaitable, Collection, Iterator
from functools import partial
from typing import Final, TypeAlias

from ottla.cluster.api.request_errors import unknown_topic_id
from ottla.cluster.api.services import FetchFailed, FetchLimits, FetchService, PartitionFetched
from ottla.kafka.data.fetch_partitions import (
    ReadOptions,
    SessionReader,
    TopicKey,
    name_of,
    replica_id_of,
)
from ottla.kafka.data.fetch_responses import Failures, Results, failed_entry, fetched_entry
from ottla.kafka.data.fetch_sessions import FetchSessions
from ottla.kafka.handling import RequestContext
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.runtime.sharing import encoded_once
from ottla.wire.fetch_layout import FetchLayout, IrregularFetchError, Runs, fetch_layout
from ottla.wire.frames import EncodedResponse
from ottla.wire.malformed import MalformedError
from ottla.wire.messages.fetch import FetchRequest, FetchResponse
from ottla.wire.schema import Buffer

_SESSION_WEIGHT: Final = 8
"""An empty session takes as much memory as this many partitions."""

_News: TypeAlias = dict[int, list[Buffer]]
"""The entries of a topic that are valid for one response, by partition."""


class _Topic:
    """One topic of a session: what is requested, and what is sent while nothing changes."""

    __slots__ = ("idle", "key", "name", "requested", "response", "rows", "start")

    def __init__(self, key: TopicKey, name: str | None) -> None:
        self.key = key
        self.name = name
        self.rows = b""
        self.requested: dict[int, bytes] = {}
        """The rows by partition, in the order of the request."""
        self.start = b""
        """What precedes the entries in a response."""
        self.idle: dict[int, Buffer] = {}
        """The entry of each partition, without records."""
        self.response = b""
        """The topic's part of a response in which all partitions are idle; empty if outdated."""


class ImplicitSession:
    """The fetches of one connection, one at a time."""

    def __init__(self, layout: FetchLayout, reader: SessionReader) -> None:
        self.layout: Final = layout
        self.reader: Final = reader
        self.translation: Final = reader.translation
        self.request = FetchRequest()
        """The current request, without its topics."""
        self.request_bytes = b""
        self.weight = 0
        """As how many partitions the session counts."""
        self._runs: Runs = []
        self._topics: dict[bytes, _Topic] = {}
        self._listed: Collection[bytes] = ()
        """The keys, in the order of the request."""

    def close(self) -> None:
        """Stop watching the partitions; a fetch that waits returns."""
        self._listed = ()
        self.reader.session.close()

    # --- Requests ---

    def update(self, runs: Runs, image: ClusterImage) -> None:
        """Apply the topics of the next request. After an exception, the session must be closed."""
        listed, topics = dict(runs), self._topics
        if len(listed) < len(runs):
            listed = dict.fromkeys(listed, b"")
            for key, rows in runs:
                listed[key] += rows
        self._runs, self._listed = runs, listed
        if listed.keys() != topics.keys():
            self._change_topics(image)
        for key, rows in listed.items():
            if topics[key].rows != rows:
                self._change_rows(key, rows)

    def _change_topics(self, image: ClusterImage) -> None:
        topics = self._topics
        gone = [topics.pop(key) for key in list(topics) if key not in self._listed]
        self.reader.update((), [(topic.key, list(topic.requested)) for topic in gone], ())
        for key in self._listed:
            if key not in topics:
                decoded = self.layout.topic(key)
                topics[key] = _Topic(decoded, name_of(decoded, image))

    def _change_rows(self, key: bytes, rows: bytes) -> None:
        layout, topic = self.layout, self._topics[key]
        before, requested = topic.requested, dict(layout.rows(rows))
        topic.rows, topic.requested, topic.response = rows, requested, b""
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
        by_name: dict[str | None, dict[int, TopicPartition]] = {}
        for each in partitions:
            by_name.setdefault(each.topic, {})[each.partition] = each
        for key, rows in self._runs:
            if left := by_name.get(self._topics[key].name):
                for number, _ in self.layout.rows(rows):
                    if number in left:
                        yield left.pop(number)

    # --- Responses ---

    def response(
        self, results: Results, failures: Failures, image: ClusterImage
    ) -> EncodedResponse | FetchResponse:
        """Return the complete response for the results of :meth:`fetch`."""
        if not self._listed:
            return FetchResponse()  # The client is gone.
        by_name: dict[str | None, Results] = {}
        for result in results:
            by_name.setdefault(result.topic_partition.topic, []).append(result)
        has_unknown = self.translation.unknown or not self.translation.advance(image)
        layout = self.layout
        parts: list[Buffer] = []
        output = bytearray(layout.response_head + layout.count(len(self._listed)))
        for key in self._listed:
            topic = self._topics[key]
            if has_unknown and (topic.name is None or name_of(topic.key, image) is None):
                output = self._write(topic, self._unknown(topic), output, parts)
            elif topic.name in by_name:
                news = self._news(topic, by_name[topic.name], failures)
                output = self._write(topic, news, output, parts)
            else:
                if not topic.response:
                    topic.response = bytes(self._write(topic, {}, bytearray(), parts))
                output += topic.response
        output += layout.response_tail(failures.endpoints())
        parts.append(output)
        return EncodedResponse(parts)

    def _unknown(self, topic: _Topic) -> _News:
        layout, error = self.layout, unknown_topic_id(topic.key)
        return {n: layout.entry(failed_entry(n, error, layout.version)) for n in topic.requested}

    def _news(self, topic: _Topic, results: Results, failures: Failures) -> _News:
        news: _News = {}
        topic.response = b""
        for result in results:
            number = result.topic_partition.partition
            if isinstance(result, FetchFailed):  # The service returns it again next time.
                news[number] = self.layout.entry(failures.entry(result))
            else:
                news[number], topic.idle[number] = encoded_once(
                    result.encodings, self.layout, self._encode, result
                )
        return news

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

    def _write(
        self, topic: _Topic, news: _News, output: bytearray, parts: list[Buffer]
    ) -> bytearray:
        """Append a topic, as a :data:`~ottla.wire.writer.Writer` does."""
        idle = topic.idle
        output += topic.start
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
        return output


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
            except (IrregularFetchError, MalformedError):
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
        request_bytes, runs = layout.split(body)
        session = self._sessions.get(context.connection.number)
        if session is not None and not (
            session.layout is layout and session.translation.advance(image)
        ):
            session = None
        if session is None or request_bytes != session.request_bytes:
            request = layout.request(request_bytes)
            if replica_id_of(request) >= 0 or request.forgotten_topics_data:
                return None
            options = ReadOptions.of(request, layout.version)
            if session is None or options != session.translation.options:
                session = ImplicitSession(layout, SessionReader(self._service, (), options, image))
                self._replace(context, session)
            session.request, session.request_bytes = request, request_bytes
        weight = _SESSION_WEIGHT + partition_count + len(runs)
        if weight != session.weight and not self._bound.resize_implicit(weight - session.weight):
            return None
        session.weight = weight
        session.update(runs, image)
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
