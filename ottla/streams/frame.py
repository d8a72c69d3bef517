"""Quix Streams' ``StreamingDataFrame``, with windows and joins that wait for all partitions."""

from contextlib import suppress
from datetime import timedelta
from functools import partial, wraps
from typing import Any, Final, Literal

import msgspec
from quixstreams import message_context
from quixstreams.dataframe import StreamingDataFrame
from quixstreams.dataframe.joins.join_asof import AsOfJoin
from quixstreams.dataframe.windows.time_based import TimeWindow
from quixstreams.models import Row, SerializationContext, SerializationError, Topic
from quixstreams.models.topics.utils import merge_headers

from ottla.common.record.key_hash import Placement, placement_for
from ottla.common.schemas.codec.framing import frame_of
from ottla.model.contract import MURMUR2
from ottla.model.errors import InvalidConfigError
from ottla.streams.join_keys import On, join_key, key_of_event
from ottla.streams.joins import EventQueue, Packed, TableJoin
from ottla.streams.lineage import current_trace
from ottla.streams.old_rows import SweepStage
from ottla.streams.set_aside import SetAside
from ottla.streams.stages import Stage, header_list, input_partition, now_ms, set_input_partition
from ottla.streams.stream_joins import LatestJoin, UnorderedIntervalJoin
from ottla.streams.texts import Shape
from ottla.streams.topics import compaction_lag_ms, has_rows
from ottla.streams.topology import Topology
from ottla.streams.traced_state import Kind
from ottla.streams.windows import WindowStage

_PARTITION_HEADER: Final = "ottla.origin"
_WEEK: Final = timedelta(days=7)


class Window:
    """A time window with its aggregation."""

    def __init__(self, window: TimeWindow) -> None:
        self._window = window

    def final(self) -> Frame:
        """Return one result per window, when all partitions are past its end and its grace."""
        return self._results(is_final=True)

    def current(self) -> Frame:
        """Return an updated result for each record."""
        return self._results(is_final=False)

    def _results(self, *, is_final: bool) -> Frame:
        frame: Frame = self._window._dataframe
        stage = WindowStage(self._window, is_final=is_final)
        results = frame._followed_by(stage)
        if is_final:
            results.update(partial(frame._topology.replay.on_window, stage.name))
        return results


class Frame(StreamingDataFrame):
    """What ``Application.dataframe`` returns."""

    def apply(self, func: Any, *, stateful: bool = False, **options: Any) -> Frame:
        """Replace each value by the result of a function."""
        func = _entering(func) if stateful else func
        frame: Frame = super().apply(func, stateful=stateful, **options)
        return frame

    def update(self, func: Any, *, stateful: bool = False, **options: Any) -> Frame:
        """Call a function with each value."""
        super().update(_entering(func) if stateful else func, stateful=stateful, **options)
        return self

    def filter(self, func: Any, *, stateful: bool = False, **options: Any) -> Frame:
        """Keep the values for which a function is true."""
        func = _entering(func) if stateful else func
        frame: Frame = super().filter(func, stateful=stateful, **options)
        return frame

    def tumbling_count_window(self, *arguments: Any, **settings: Any) -> Any:
        """Define windows of a number of records that follow each other."""
        return self._defined(super().tumbling_count_window(*arguments, **settings))

    def hopping_count_window(self, *arguments: Any, **settings: Any) -> Any:
        """Define windows of a number of records that overlap."""
        return self._defined(super().hopping_count_window(*arguments, **settings))

    def sliding_count_window(self, *arguments: Any, **settings: Any) -> Any:
        """Define a window of a number of records that ends at each record."""
        return self._defined(super().sliding_count_window(*arguments, **settings))

    def tumbling_window(self, *arguments: Any, **settings: Any) -> Any:
        """Define windows that follow each other."""
        return self._defined(super().tumbling_window(*arguments, **settings))

    def hopping_window(self, *arguments: Any, **settings: Any) -> Any:
        """Define windows that overlap."""
        return self._defined(super().hopping_window(*arguments, **settings))

    def sliding_window(self, *arguments: Any, **settings: Any) -> Any:
        """Define a window that ends at each record."""
        return self._defined(super().sliding_window(*arguments, **settings))

    def session_window(self, *arguments: Any, **settings: Any) -> Any:
        """Define windows that end at a gap between records."""
        return self._defined(super().session_window(*arguments, **settings))

    def join_table(
        self,
        table: Frame,
        on: On = None,
        *,
        how: Literal["inner", "left"] = "inner",
        on_merge: Any = "keep-left",
        name: str | None = None,
    ) -> Frame:
        """Add to each event the fields that its row had at the event's time.

        ``on`` is the field with the row's key, a list of fields, or a function of the event; by
        default, the event's key is used. An event without a row goes to the topic
        ``unmatched__GROUP``, unless ``how`` is ``"left"``. ``on_merge`` is as in ``join_asof``.
        ``name`` tells two joins of the same topics apart.
        """
        if not isinstance(table, Frame):
            raise TypeError(
                f"the table must be a dataframe, not {table!r}; pass app.dataframe(app.topic(NAME))"
            )
        merger = AsOfJoin(how, on_merge, _WEEK)._merger  # which checks the arguments
        manager, topology = self._topic_manager, self._topology
        step = name or f"join-{manager._format_nested_name(table.stream_id)}"
        formats = ("value_deserializer", "key_deserializer", "value_serializer", "key_serializer")
        topic = manager.repartition_topic(
            step,
            self.stream_id,
            config=manager.derive_topic_config(self.topics),
            **dict.fromkeys(formats, "bytes"),
        )
        if any(each.name == topic.name for each in self._registry.consumer_topics):
            raise InvalidConfigError(f"the join {step} already exists; specify another name")

        def pack_event(value: Any, key: Any, timestamp_ms: int, headers: Any) -> list[Packed]:
            found = key_of_event(value, self._decoded(key, headers) if on is None else key, on)
            if on is not None:
                key = None if found is None else found.as_record_key()
            event = Packed.of(value, key, timestamp_ms, headers)
            event.join_key = found
            return [event]

        def pack_row(value: Any, key: Any, timestamp_ms: int, headers: Any) -> list[Packed]:
            row = Packed.of(value, None, timestamp_ms, None)
            row.join_key, row.is_row = join_key(table._decoded(key, headers)), True
            return [row] if row.join_key else []

        self._send_to_join(topic, pack_event)
        table._send_to_join(topic, pack_row)
        both = self.__dataframe_clone__(topic)
        self._registry.register_root(both)
        kept_ms = compaction_lag_ms(table._inputs())
        stage = TableJoin(both, SetAside("unmatched", self, step), kept_ms, is_left=how == "left")
        stage.tables = frozenset(topology.inputs_of(table.topics))
        stage.row_stages = topology.stages_before(table.stream, table.topics)
        topology.tables |= stage.tables
        joined: Frame = both._followed_by(stage).apply(lambda pair: merger(*pair))
        return joined

    def join_asof(
        self,
        right: Frame,
        how: Literal["inner", "left"] = "inner",
        on_merge: Any = "raise",
        grace_ms: int | timedelta = _WEEK,
        name: str | None = None,
    ) -> Frame:
        """Join co-partitioned topics by equal keys; count the events without a match."""
        merger = AsOfJoin(how, on_merge, grace_ms)._merger  # which checks the arguments
        sizes = {it.name: it.broker_config.num_partitions for it in (*self.topics, *right.topics)}
        if len(set(sizes.values())) > 1:
            found = ", ".join(f"{topic} has {size}" for topic, size in sizes.items())
            raise InvalidConfigError(
                f"join_asof needs equal numbers of partitions, but {found}; use join_table"
            )
        step = name or f"join-{self._topic_manager._format_nested_name(right.stream_id)}"
        unmatched = SetAside("unmatched", self, step)
        reason = "no earlier record has the same key; for a captured table, use join_table"

        def merge(pair: tuple[Any, Any], key: Any, timestamp_ms: int, headers: Any) -> list[Any]:
            if pair[1] is None and how == "inner":
                unmatched.add(pair[0], key, timestamp_ms, headers, reason)
                return []
            if pair[1] is None:
                unmatched.counter.inc()
            return [merger(*pair)]

        left = self
        if not (self._is_read_in_order() and right._is_read_in_order()):
            queue = EventQueue(self.__dataframe_clone__(stream=self.stream), f"{step}-events")
            queue.row_stages = self._topology.stages_before(right.stream, right.topics)
            left = self._followed_by(queue)
        join = LatestJoin("left", lambda *pair: pair, grace_ms, name)
        pairs = join.join(left, right)
        right._sweep(join, left)
        joined: Frame = pairs.apply(merge, expand=True, metadata=True)
        return joined

    def join_interval(  # noqa: PLR0917 -- the signature of Quix Streams
        self,
        right: Frame,
        how: str = "inner",
        on_merge: Any = "raise",
        grace_ms: int | timedelta = _WEEK,
        name: str | None = None,
        backward_ms: int | timedelta = 0,
        forward_ms: int | timedelta = 0,
    ) -> Frame:
        """Pair the records of co-partitioned topics that have equal keys and close timestamps."""
        join = UnorderedIntervalJoin(how, on_merge, grace_ms, name, backward_ms, forward_ms)
        joined: Frame = join.join(self, right)
        reach_ms = max(join._backward_ms, join._forward_ms)
        self._sweep(join, right, reach_ms)
        right._sweep(join, self, reach_ms)
        return joined

    def group_by(self, *arguments: Any, **settings: Any) -> Frame:
        """Give the records another key."""
        grouped: Frame = super().group_by(*arguments, **settings)
        if grouped.topics != self.topics:
            grouped = grouped.set_headers(_take_input_partition)
        return grouped

    def to_topic(self, topic: Any, key: Any = None) -> Frame:
        """Write the records to a topic."""
        if isinstance(topic, Topic):
            self._topology.add_writer(topic, self.stream, self.topics)
        super().to_topic(topic, key)
        return self

    @property
    def _topology(self) -> Topology:
        topology: Topology = self._registry.topology
        return topology

    def _produce(self, topic: Topic, value: Any, key: Any, timestamp: int, headers: Any) -> None:
        if topic.is_repartition:
            headers = merge_headers(header_list(headers), {_PARTITION_HEADER: input_partition()})
            headers += current_trace().lineage_of(value).headers
        elif key is not None and (contracts := self._topology.contracts) is not None:
            key_hash = contracts.of(topic.name).key_hash
            if key_hash not in (None, MURMUR2):  # which is the hash of Quix Streams
                row = Row(value, key, timestamp, message_context(), headers)
                self._produce_by(placement_for(topic.name, key_hash), topic, row)
                return
        super()._produce(topic, value, key, timestamp, headers)

    def _produce_by(self, placement: Placement, topic: Topic, row: Row) -> None:
        partition = None
        with suppress(SerializationError):  # The producer passes it to on_producer_error.
            key = topic.row_serialize(row, row.key).key
            stored = key.encode() if isinstance(key, str) else key
            partition = placement(stored, topic.broker_config.num_partitions)
        self._producer.produce_row(
            row=row, topic=topic, partition=partition, timestamp=row.timestamp
        )

    def _followed_by(self, stage: Stage[Any]) -> Frame:
        self._topology.add_stage(stage)
        if isinstance(stage, EventQueue):
            self._topology.stores[self.stream_id, stage.store_name] = Kind.PACKED, Shape()
        frame: Frame = self.__dataframe_clone__(stream=self.stream.add_function(stage))
        return frame

    def _defined(self, definition: Any) -> Any:
        """Note what a window keeps, and make one that goes by time a :class:`Window`."""
        create = definition._create_window

        def create_window(**aggregation: Any) -> Any:
            window = create(**aggregation)
            shape = Shape.of_window(window)
            self._topology.stores[self.stream_id, window.name] = Kind.WINDOWS, shape
            if shape.has_texts:
                window.process_window = _entering(window.process_window, bool(shape.picked))
            return Window(window) if isinstance(window, TimeWindow) else window

        definition._create_window = create_window
        return definition

    def _inputs(self) -> list[Topic]:
        """Return the topics that feed this stream, and that the application does not write."""
        return [self._topic_manager.topics[name] for name in self._topology.inputs_of(self.topics)]

    def _sweep(self, join: Any, partners: Frame, reach_ms: int = 0) -> None:
        """Make a join forget the records of this stream that compaction removes from its input."""
        inputs = self._inputs()
        if any(map(has_rows, inputs)):
            kept_ms = compaction_lag_ms(inputs, join._grace_ms) + reach_ms
            frame = self.__dataframe_clone__(stream=self.stream)
            stage = SweepStage(frame, join._store_name, kept_ms)
            stage.row_stages = self._topology.stages_before(partners.stream, partners.topics)
            self._topology.add_stage(stage)

    def _is_read_in_order(self) -> bool:
        """Return whether the records come straight from input topics, which Quix merges by time."""
        is_direct = self._topology.inputs_of(self.topics) == {each.name for each in self.topics}
        return is_direct and not self._topology.stages_before(self.stream, self.topics)

    def _decoded(self, key: Any, headers: Any) -> Any:
        """Return a key as a value if it names a schema, and else as it is."""
        if isinstance(key, bytes) and frame_of(key, header_list(headers), "key") is not None:
            context = SerializationContext(self.topics[0].name, "key", headers)
            return self._topology.deserializer(key, context)
        return key

    def _send_to_join(self, topic: Topic, pack: Any) -> None:
        """Add a branch that writes with the time of day, so that retention spares old rows."""

        def send(value: Any, *metadata: Any) -> list[object]:
            for packed in pack(value, *metadata):
                key = packed.join_key.for_partitioning() if packed.join_key else None
                headers = current_trace().lineage_of(value).headers
                encoded = msgspec.msgpack.encode(packed)
                self._producer.produce(topic.name, encoded, key, headers, timestamp=now_ms())
            return []

        self.apply(send, expand=True, metadata=True)
        self._topology.add_writer(topic, self.stream, self.topics)


def _entering(step: Any, with_numbers: bool = False) -> Any:  # noqa: FBT001, FBT002
    """Make a step with state tell the record's trace which texts it receives."""

    @wraps(step)
    def enter(value: Any, *arguments: Any, **options: Any) -> Any:
        current_trace().enter(value, with_numbers=with_numbers)
        return step(value, *arguments, **options)

    return enter


def _take_input_partition(_value: Any, _key: Any, _timestamp_ms: int, headers: Any) -> list[Any]:
    for name, value in headers:
        if name == _PARTITION_HEADER:
            set_input_partition(value.decode())
    return [header for header in headers if header[0] != _PARTITION_HEADER]
