"""Gives each record that an application reads its lineage, and skips those that are erased.

The brokers may still return an erased record, or the instance may have fetched it before. So an
instance knows all erasures of its input topics. They cost nothing once it has read past them.
"""

# ruff: noqa: ANN401, SLF001 -- Quix Streams has no public hooks for this

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property, partial
from typing import Any

from confluent_kafka import Message
from quixstreams import Application

from ottla.common.erasing.guessed_origins import guess_origins
from ottla.common.erasing.origins import Origin, origins_in
from ottla.common.erasing.selectors import ErasedOrigins
from ottla.common.schemas.codec.framing import frame_of
from ottla.model.erasures import Erasure
from ottla.streams.fingerprints import fingerprints_in
from ottla.streams.lineage import HEADERS, Lineage, Trace, set_trace
from ottla.streams.topics import deserializing_through

type Headers = Sequence[tuple[str, Any]]


class Erased:
    """What some erasures select."""

    def __init__(self, erasures: Sequence[Erasure]) -> None:
        self.erasures = erasures
        self._origins = ErasedOrigins(erasures)
        self._ends: dict[tuple[bytes | None, int | None], int] = {}
        for topic in (topic for erasure in erasures for topic in erasure.named_topics):
            for reach in topic.partitions:
                partition = (topic.topic_id.bytes, reach.partition)
                self._ends[partition] = max(reach.end_offset, self._ends.get(partition, 0))

    def may_reach(self, topic_id: bytes | None, partition: int | None, offset: int | None) -> bool:
        """Return whether a position in a topic that still exists precedes any of the erasures."""
        return (offset or 0) < self._ends.get((topic_id, partition), 0)

    def includes(self, origin: Origin, ids: Mapping[str, bytes]) -> bool:
        """Return whether a record is erased, given the ids that the topics have now."""
        if origin.topic_id is None or origin.topic_id != ids.get(origin.topic):
            return self._origins.includes(origin, is_earlier=True)
        position = (origin.topic_id, origin.partition, origin.offset)
        return self.may_reach(*position) and self._origins.includes(origin)


class Inputs:
    """The topics that an application reads, with their erasures."""

    def __init__(self, app: Application) -> None:
        self._app = app
        self._repartitions = app._topic_manager.repartition_topics
        self.topic_ids: Mapping[str, bytes] = {}
        self.erased = Erased(())

    @cached_property
    def topics(self) -> list[str]:
        """The names of those that are not its own. The program must be complete."""
        read = {topic.name for topic in self._app._dataframe_registry.consumer_topics}
        return sorted(read - self._repartitions.keys())

    def read_topic_ids(self) -> None:
        """Find out whether a topic has been created again."""
        self.topic_ids = {**self.topic_ids, **self._app._topic_manager.ids_of(self.topics)}

    def is_erased(self, origin: Origin) -> bool:
        """Return whether any known erasure selects a record."""
        return self.erased.includes(origin, self.topic_ids)

    def has_erased(self, lineage: Lineage) -> bool:
        """Return whether the brokers would erase a record with this lineage."""
        return bool(self.erased.erasures) and any(map(self.is_erased, lineage.every_origin()))

    def guess(
        self, topic: str, key: bytes | None, value: bytes | None, headers: Headers
    ) -> Lineage:
        """Return the lineage of a record that 0.8.0 wrote, as far as it can be recognised."""
        return Lineage(tuple(guess_origins(topic, self.topics, key, value, headers)))

    @contextmanager
    def tracing(self) -> Iterator[None]:
        """Start a trace for each record."""
        topics = self._app._dataframe_registry.consumer_topics
        with deserializing_through(self._deserialize, topics):
            yield

    def _deserialize(self, deserialize: Callable[..., Any], message: Message) -> Any:
        if not (result := deserialize(message=message)):
            return result
        rows = result if isinstance(result, list) else [result]
        topic, headers = message.topic(), message.headers() or ()
        position = (message.partition(), message.offset())
        if topic in self._repartitions:
            trace, may_be_erased = Trace(partial(self._derived_lineage, message, headers)), True
        else:
            trace = Trace(partial(self._own_lineage, message, headers, rows[0]))
            may_be_erased = self.erased.may_reach(self.topic_ids.get(topic), *position)
            if frame_of(message.value(), headers, "value") is not None:
                _ = trace.lineage  # from the row, before a function can change it
        if may_be_erased and self.erased.erasures and self.has_erased(trace.lineage):
            self._app._processing_context.store_offset(topic, *position)
            return None
        if headers:
            for row in rows:
                row.headers = [each for each in headers if each[0] not in HEADERS] or None
        set_trace(trace)
        return result

    def _derived_lineage(self, message: Message, headers: Headers) -> Lineage:
        return Lineage.of(headers) or self.guess(
            message.topic(), message.key(), message.value(), headers
        )

    def _own_lineage(self, message: Message, headers: Headers, row: Any) -> Lineage:
        key, value = message.key(), message.value()
        origin = Origin(
            topic=message.topic(),
            topic_id=self.topic_ids.get(message.topic()),
            partition=message.partition(),
            offset=message.offset(),
            leader_epoch=message.leader_epoch(),
            timestamp_ms=message.timestamp()[1],
            key=key,
            key_fingerprints=fingerprints_in(key, row.key),
            value_fingerprints=fingerprints_in(value, row.value),
        )
        return Lineage((origin, *origins_in(headers)) if headers else (origin,))
