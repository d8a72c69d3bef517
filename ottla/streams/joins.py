"""Joins whose results do not depend on which topic is read first.

An event waits in a queue, which is part of the state, until
:class:`~ottla.streams.progress.Progress` shows that the rows sent before it are processed.

:class:`TableJoin` reads events and rows from one repartition topic, so that those of a key meet
whatever the partition counts. It keeps the versions of each row, and gives an event the version of
its time.
"""

import json
import time
from functools import partial
from typing import Any

import msgspec
from quixstreams.context import copy_context, message_context, set_message_context
from quixstreams.dataframe import StreamingDataFrame
from quixstreams.models import TopicManager
from quixstreams.models.messagecontext import MessageContext
from quixstreams.state.serialization import encode_integer_pair

from ottla.streams.join_keys import JoinKey
from ottla.streams.lineage import Lineage, current_trace, tracing
from ottla.streams.old_rows import Sweep
from ottla.streams.progress import Watermark
from ottla.streams.set_aside import SetAside
from ottla.streams.stages import (
    OWN_STATE,
    UNDER_WAY_MS,
    Stage,
    header_list,
    input_partition,
    now_ms,
    set_input_partition,
)
from ottla.streams.stream_joins import joined_lineage
from ottla.streams.traced_state import OWN_FAMILY, tracer_of


class Packed(msgspec.Struct, array_like=True):
    """An event or a row on its way to a join."""

    value: bytes
    key: bytes
    timestamp_ms: int
    headers: list[tuple[str, Any]]
    input_partition: str
    join_key: JoinKey | None = None
    is_row: bool = False

    @classmethod
    def of(cls, value: object, key: object, timestamp_ms: int, headers: Any) -> Packed:
        """Pack the current record."""
        return cls(_pack(value), _pack(key), timestamp_ms, header_list(headers), input_partition())


class _Queued(msgspec.Struct, array_like=True):
    event: Packed
    due_ms: int
    topic: str
    offset: int


class _Memory(msgspec.Struct):
    is_empty: bool = False
    results: Watermark = Watermark()
    """How far events have left the queue."""
    next_results: tuple[int, Watermark] | None = None
    """A position in the queue, and what ``results`` becomes when the head reaches it."""
    sweep: Sweep = msgspec.field(default_factory=Sweep)


class EventQueue(Stage[_Memory]):
    """Delays events until everything that was sent before them is processed."""

    def __init__(self, frame: StreamingDataFrame, store_name: str) -> None:
        super().__init__(frame, store_name)
        frame.processing_context.state_manager.register_windowed_store(
            frame.stream_id, store_name, TopicManager.derive_topic_config(frame.topics)
        )
        self.tables: frozenset[str] = frozenset()
        """The topics whose first snapshot the events wait for."""

    def receive(self, value: Any, key: Any, timestamp_ms: int, headers: Any) -> None:
        """Queue an event."""
        with tracing(partial(current_trace().lineage_of, value)):
            self._append(Packed.of(value, key, timestamp_ms, headers))

    def is_waiting(self) -> bool:
        """Return whether events are queued, unless they wait for a snapshot."""
        has_tables = self.tables <= self.mark.tables or not self.mark.until_ms
        return has_tables and not all(each.is_empty for each in self._memories.values())

    def _new_memory(self) -> _Memory:
        return _Memory()

    def _append(self, event: Packed) -> None:
        transaction, context, read_ms = self._transaction(), message_context(), now_ms()
        due_ms = max(read_ms, min(read_ms, event.timestamp_ms) + UNDER_WAY_MS)
        queued = _Queued(event, due_ms, context.topic, context.offset)
        tail = transaction.get(b"tail", default=0, **OWN_STATE)
        transaction.set_bytes(b"%d" % tail, msgspec.msgpack.encode(queued), **OWN_STATE)
        transaction.set(b"tail", tail + 1, **OWN_STATE)
        self._memory().is_empty = False

    def _pass_on_due(self, memory: _Memory, deadline_s: float) -> Watermark | None:
        if not self.tables <= self.mark.tables:
            return Watermark()
        transaction = self._transaction()
        head = transaction.get(b"head", default=0, **OWN_STATE)
        tail = transaction.get(b"tail", default=0, **OWN_STATE)
        rows_ms = self.announced_by(self.row_stages).timestamp_ms
        while head < tail:
            if time.monotonic() > deadline_s:
                return None
            stored = transaction.get_bytes(b"%d" % head, **OWN_STATE)
            if stored is None:  # it was erased
                head += 1
                transaction.set(b"head", head, **OWN_STATE)
                continue
            queued = msgspec.msgpack.decode(stored, type=_Queued)
            if queued.due_ms > self.mark.until_ms:
                break
            if min(queued.event.timestamp_ms, queued.due_ms) >= rows_ms:
                break
            lineage = tracer_of(transaction).lineage_at((OWN_FAMILY, b"%d" % head)) or Lineage()
            transaction.delete(b"%d" % head, **OWN_STATE)
            head += 1
            transaction.set(b"head", head, **OWN_STATE)
            copy_context().run(self._resume, queued, lineage)
        memory.is_empty = head == tail
        if memory.is_empty:
            memory.results, memory.next_results = self.watermark, None
        elif memory.next_results is None:
            memory.next_results = (tail, self.watermark)
        elif head >= memory.next_results[0]:
            memory.results = memory.next_results[1]
            memory.next_results = (tail, self.watermark)
        return memory.results

    def _resume(self, queued: _Queued, lineage: Lineage) -> None:
        partition = message_context().partition
        set_message_context(MessageContext(queued.topic, partition, queued.offset, size=0))
        set_input_partition(queued.event.input_partition)
        with tracing(lambda: lineage):
            self._release(queued.event)

    def _release(self, event: Packed) -> None:
        self._pass_on(_unpack(event.value), _unpack(event.key), event.timestamp_ms, event.headers)


class TableJoin(EventQueue):
    """Pairs each event with its row. A version of a row is stored as a window of a millisecond."""

    def __init__(
        self, frame: StreamingDataFrame, unmatched: SetAside, kept_ms: int, *, is_left: bool
    ) -> None:
        """Keep a replaced version of a row for ``kept_ms``, for events that are older."""
        super().__init__(frame, "rows")
        self._kept_ms = kept_ms
        self._unmatched = unmatched
        self._is_left = is_left

    def receive(self, value: Any, key: Any, timestamp_ms: int, headers: Any) -> None:  # noqa: ARG002
        """Store a row, or queue an event."""
        packed = msgspec.msgpack.decode(value, type=Packed)
        if not packed.is_row:
            self._append(packed)
            return
        assert packed.join_key is not None
        transaction, columns = self._transaction(), packed.join_key.names
        if columns and sorted(columns) != sorted(self._columns()):
            transaction.set(b"columns", columns, **OWN_STATE)
        versions = transaction.as_state(packed.join_key.in_order_of(self._columns()))
        # The order of a row's changes counts, even if the clocks of their producers differ.
        since_ms = max(packed.timestamp_ms, versions.get_latest_timestamp())
        versions.update_window(since_ms, since_ms + 1, packed.value.decode(), since_ms)

    def _pass_on_due(self, memory: _Memory, deadline_s: float) -> Watermark | None:
        passed_ms, tombstone = memory.results.timestamp_ms, _pack(None).decode()
        memory.sweep.advance(self._transaction(), passed_ms, self._kept_ms, tombstone)
        return super()._pass_on_due(memory, deadline_s)

    def _columns(self) -> list[str]:
        columns: list[str] = self._transaction().get(b"columns", default=[], **OWN_STATE)
        return columns

    def _row_of(self, event: Packed) -> tuple[Any, bytes]:
        """Return the event's row, or ``None``, and the key under which that version is stored."""
        if event.join_key is None:
            return None, b""
        versions = self._transaction().as_state(event.join_key.in_order_of(self._columns()))
        current = versions.iter_windows(start_to_ms=event.timestamp_ms, backwards=True)
        found = next(current, None) or next(versions.iter_windows(), None)
        if found is None:
            return None, b""
        bounds, packed, prefix = found
        if bounds[0] < versions.get_latest_timestamp() <= event.timestamp_ms:
            return None, b""  # the latest version was erased, which makes no older one current
        return _unpack(packed.encode()), b"%s|%s" % (prefix, encode_integer_pair(*bounds))

    def _release(self, event: Packed) -> None:
        value, key = _unpack(event.value), _unpack(event.key)
        row, row_key = self._row_of(event)
        if row is None and not self._is_left:
            reason = "the table has no row with its key" if event.join_key else "it has no key"
            self._unmatched.add(value, key, event.timestamp_ms, event.headers, reason)
            return
        if row is None:
            self._unmatched.counter.inc()
        with tracing(joined_lineage(value, self._transaction(), None if row is None else row_key)):
            self._pass_on((value, row), key, event.timestamp_ms, event.headers)


def _pack(part: object) -> bytes:
    return b"b" + part if isinstance(part, bytes) else b"j" + json.dumps(part).encode()


def _unpack(packed: bytes) -> Any:
    return packed[1:] if packed.startswith(b"b") else json.loads(packed[1:])
