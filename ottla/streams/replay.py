"""Withholds the results that precede the time from which an application is reprocessed.

The application reads its input from the beginning to rebuild its state. A result is withheld only
if it was written before, and if no later result can depend on the order of reading:

* The result of an input record before the chosen offset, until a later record has changed the same
  state. Records of a repartition topic arrive in any order, so their results are all written.
* The final result of a window that had been closed, and that ends before the time. That
  lasts until the windows up to there are closed again, because history may be sent later.
"""

# ruff: noqa: ANN401, SLF001 -- Quix Streams has no public hooks for this

from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from typing import Any, Final

from confluent_kafka import TopicPartition
from quixstreams import Application
from quixstreams.context import message_context

from ottla.model.stream_checkpoints import Checkpoints, Position
from ottla.streams.windows import closing_window

_is_old_record: Final = ContextVar("is_old_record", default=False)
"""Quix Streams processes each record in a new context, so this needs no reset."""


class Replay:
    """Stands between an application and its output topics and sinks."""

    def __init__(self) -> None:
        self.closed: dict[Position, int] = {}
        """Up to which end this instance has closed the windows of all keys."""
        self._closing: dict[Position, int] = {}
        """The same for some keys; closing them all can take several checkpoints."""
        self._withheld: dict[str, int] = {}
        self._old_until: dict[tuple[str, int], int] = {}
        """The assigned partitions whose results are still withheld, and up to which offset."""
        self._neighbours: dict[str, set[str]] = {}
        """Of each topic, the topics with which it may share state, including itself."""
        self._old_window = ""

    def attach(self, application: Application) -> None:
        """Watch the records that an application reads, and filter what it writes."""
        registry, producer = application._dataframe_registry, application._producer
        for topic in registry.consumer_topics:
            streams = map(registry.get_topics_for_stream_id, registry.get_stream_ids(topic.name))
            self._neighbours[topic.name] = {topic.name}.union(*streams)
        repartitions = application._topic_manager.repartition_topics
        compose_all, produce_row = registry.compose_all, producer.produce_row

        def compose(**options: Any) -> dict[str, Callable[..., None]]:
            return {name: self._watching(each) for name, each in compose_all(**options).items()}

        def produce(*, topic: Any, **row: Any) -> None:
            if not self._withholds() or topic.name in repartitions:
                produce_row(topic=topic, **row)

        registry.compose_all, producer.produce_row = compose, produce
        for sink in application._sink_manager.sinks:
            sink.add = self._filtering(sink.add)

    def resume(self, checkpoints: Checkpoints, committed: Sequence[TopicPartition]) -> None:
        """Take the assigned partitions."""
        withheld = checkpoints.reprocessing.withheld
        self._withheld, self._closing = dict(withheld), {}
        self._forget_passed(checkpoints.positions)
        self._old_until = {
            (each.topic, each.partition): until
            for each in committed
            if (until := withheld.get(Position("read", each.topic, each.partition).key))
        }
        for each in committed:
            if each.offset > withheld.get(Position("read", each.topic, each.partition).key, 0):
                self._end(each.topic, each.partition)

    def on_window(self, name: str, result: Mapping[str, Any]) -> None:
        """Take the final result of a window, before it is passed on."""
        position, end_ms = Position("closed", name, message_context().partition), result["end"]
        self._closing[position] = max(end_ms, self._closing.get(position, 0))
        is_old = position.key in self._withheld and end_ms <= self._withheld[position.key]
        self._old_window = closing_window.get() if is_old else ""

    def on_all_windows_closed(self) -> None:
        """Note that no key has a window left that is due."""
        self.closed |= self._closing
        self._forget_passed(self._closing)

    def _forget_passed(self, positions: Mapping[Position, int]) -> None:
        for position, value in positions.items():
            if value >= self._withheld.get(position.key, 0):
                self._withheld.pop(position.key, None)

    def _watching(self, process: Callable[..., None]) -> Callable[..., None]:
        def watch(*record: Any) -> None:
            if self._old_until:
                at = message_context()
                if at.offset < self._old_until.get((at.topic, at.partition), 0):
                    _is_old_record.set(True)
                else:
                    self._end(at.topic, at.partition)
            process(*record)

        return watch

    def _filtering(self, add: Callable[..., None]) -> Callable[..., None]:
        def add_unless_withheld(*arguments: Any, **record: Any) -> None:
            if not self._withholds():
                add(*arguments, **record)

        return add_unless_withheld

    def _end(self, topic: str, partition: int) -> None:
        for neighbour in self._neighbours[topic]:
            self._old_until.pop((neighbour, partition), None)

    def _withholds(self) -> bool:
        window = closing_window.get()
        return window == self._old_window if window else _is_old_record.get()
