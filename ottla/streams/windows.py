"""Time windows that close when all partitions are past them, and in no other way.

Quix Streams closes a window at the first later record of its key, so one partition's backlog closes
the windows that the others still have records for. Here it only aggregates: it is given an endless
grace, and :class:`WindowStage` has it expire the windows that are behind the watermark.

A record is late only if its key has had a window closed that it belongs to or precedes. Any other
old record is counted, and holds the watermark back in case more follow: see ``history.py``.
"""

import hashlib
import json
import sys
import time
from collections.abc import Iterable
from contextvars import ContextVar
from functools import partial
from itertools import islice
from typing import Any, Final

import msgspec
from quixstreams.context import message_context
from quixstreams.core.stream.exceptions import InvalidOperation
from quixstreams.dataframe.windows.session import SessionWindow
from quixstreams.dataframe.windows.sliding import SlidingWindow
from quixstreams.dataframe.windows.time_based import FixedTimeWindow, TimeWindow
from quixstreams.models.serializers import BytesDeserializer

from ottla.streams.history import History
from ottla.streams.lineage import Lineage, tracing
from ottla.streams.progress import Watermark
from ottla.streams.set_aside import SetAside
from ottla.streams.stages import OWN_STATE, UNDER_WAY_MS, Stage, input_partition, now_ms
from ottla.streams.traced_state import tracer_of

closing_window: Final[ContextVar[str]] = ContextVar("closing_window", default="")
"""While a final result is passed on: a name for its window and key."""

_NEVER_MS: Final = sys.maxsize

_WINDOWS_PER_STEP: Final = 200
"""So many windows of a key are closed before the deadline of the turn is checked again."""

Results = Iterable[tuple[Any, dict[str, Any]]]


class _Fixed:
    """Tumbling and hopping windows. A key's expiry checkpoint is its last closed window's start."""

    def __init__(self, window: FixedTimeWindow) -> None:
        self.window = window
        self.length_ms: int = window._duration_ms
        """How far a record's timestamp can be after the start of a new window that has it."""

    def end_ms(self, start_ms: int, end_ms: int) -> int:  # noqa: ARG002
        """Return the first timestamp that cannot change a window."""
        return end_ms

    def first_window(self, timestamp_ms: int) -> tuple[int, int]:
        """Return the start and end of the earliest window that a record opens."""
        step_ms = self.window._step_ms or self.length_ms
        start_ms = (timestamp_ms - self.length_ms) // step_ms * step_ms + step_ms
        return start_ms, start_ms + self.length_ms

    def grace_for_late(self, state: Any, timestamp_ms: int) -> int | None:
        """Return the grace with which a late record reaches only its open windows, if any."""
        closed_ms: int = state.get_expiry_checkpoint()
        if timestamp_ms < closed_ms + (self.window._step_ms or self.length_ms):
            return None
        latest_ms: int = max(timestamp_ms, state.get_latest_timestamp())
        return latest_ms - self.length_ms - closed_ms

    def expire(self, key: Any, state: Any, start_ms: int, end_ms: int) -> Results:  # noqa: ARG002
        """Close a key's windows up to this one."""
        return list(self.window.expire_by_key(key, state, start_ms, self.window.collect))

    def forget(self, state: Any, passed_ms: int) -> None:
        """Delete what closed windows have left, given that records have passed a timestamp."""


class _Sliding(_Fixed):
    """A window ends at each record, inclusively. New windows are computed from closed ones."""

    def end_ms(self, start_ms: int, end_ms: int) -> int:  # noqa: ARG002
        return end_ms + 1

    def first_window(self, timestamp_ms: int) -> tuple[int, int]:
        return timestamp_ms - self.length_ms, timestamp_ms

    def grace_for_late(self, state: Any, timestamp_ms: int) -> None:  # noqa: ARG002
        return None

    def expire(self, key: Any, state: Any, start_ms: int, end_ms: int) -> Results:  # noqa: ARG002
        return list(self.window._expired_windows(key, state, start_ms, self.window.collect))

    def forget(self, state: Any, passed_ms: int) -> None:
        closed_ms = passed_ms - self.length_ms - 1
        if next(state.iter_windows(start_to_ms=closed_ms - self.length_ms), None):
            state.delete_windows(closed_ms - self.length_ms, delete_values=False)
            state.delete_from_collection(closed_ms)
            state.set_expiry_checkpoint(max(closed_ms, state.get_expiry_checkpoint()))


class _Sessions(_Fixed):
    """A key's expiry checkpoint is the last timestamp that would extend a closed session."""

    def __init__(self, window: SessionWindow) -> None:
        self.window = window
        self.length_ms = 0
        self._gap_ms: int = window._inactivity_gap_ms

    def end_ms(self, start_ms: int, end_ms: int) -> int:  # noqa: ARG002
        return end_ms + self._gap_ms

    def first_window(self, timestamp_ms: int) -> tuple[int, int]:
        return timestamp_ms, timestamp_ms + 1

    def grace_for_late(self, state: Any, timestamp_ms: int) -> None:  # noqa: ARG002
        return None

    def expire(self, key: Any, state: Any, start_ms: int, end_ms: int) -> Results:
        results: Results = self.window.expire_by_key(key, state, end_ms, self.window.collect)
        state.set_expiry_checkpoint(self.end_ms(start_ms, end_ms) - 1)
        return results


class _Memory(msgspec.Struct):
    history: History = msgspec.field(default_factory=History)
    opens_ms: int = 0
    """Nothing closes before this time, by which a replay that is under way has shown itself."""
    newest_ms: int = 0
    """The highest timestamp that was read."""
    due_ms: int = 0
    """No open window ends before this."""
    session_ms: int = 0
    """No open session starts before this."""
    prefixes: list[bytes] = []
    """The keys that are still to be searched for due windows."""
    has_bytes_keys: bool | None = None


class WindowStage(Stage[_Memory]):
    """Stands in the stream for a time window of Quix Streams."""

    def __init__(self, window: TimeWindow, *, is_final: bool) -> None:
        if window.collect and not is_final:
            raise InvalidOperation("a window that collects values has no current(); use final()")
        super().__init__(window._dataframe, window.name)
        window.register_store()
        self._window = window
        self._is_final = is_final
        self._kind: _Fixed
        match window:
            case SessionWindow():
                self._kind = _Sessions(window)
            case SlidingWindow():
                self._kind = _Sliding(window)
            case _:
                self._kind = _Fixed(window)
        self._has_sessions = isinstance(window, SessionWindow)
        self._grace_ms: int = window._grace_ms
        self._on_late, window._on_late = window._on_late, lambda *_: False
        self._late = SetAside("late", self.frame, window.name)

    def receive(self, value: Any, key: Any, timestamp_ms: int, headers: Any) -> None:
        """Add a record to its open windows, and set it aside if it has a closed one."""
        if key is None:
            self._late.add(value, key, timestamp_ms, headers, "it has no key; use group_by")
            return
        transaction, memory, kind = self._transaction(), self._memory(), self._kind
        state = transaction.as_state(key)
        start_ms, end_ms = kind.first_window(timestamp_ms)
        closed_ms = state.get_expiry_checkpoint()
        grace_ms: int | None = _NEVER_MS
        if closed_ms is not None and start_ms <= closed_ms:
            self._report_late(value, key, timestamp_ms, headers)
            if (grace_ms := kind.grace_for_late(state, timestamp_ms)) is None:
                return
        else:
            is_overdue = timestamp_ms < self.watermark.timestamp_ms - self._grace_ms
            memory.history.observe(input_partition(), timestamp_ms, now_ms(), is_overdue=is_overdue)
        memory.newest_ms = max(memory.newest_ms, timestamp_ms)
        self._note_open(memory, start_ms, end_ms)
        if memory.has_bytes_keys is not isinstance(key, bytes):
            memory.has_bytes_keys = isinstance(key, bytes)
            transaction.set(b"has bytes keys", memory.has_bytes_keys, **OWN_STATE)
        self._window._grace_ms = grace_ms
        updated, triggered = self._window.process_window(
            value, key, timestamp_ms, headers, transaction
        )
        for _, result in list(triggered if self._is_final else updated):
            self._next(result, key, result["start"], None)

    def is_waiting(self) -> bool:
        """Return whether the time of a window is over, but its result is not yet passed on."""
        passed_ms = now_ms() - self._grace_ms
        return self._is_final and any(
            each.prefixes or each.due_ms <= passed_ms for each in self._memories.values()
        )

    def _new_memory(self) -> _Memory:
        return _Memory()

    def _report_late(self, value: Any, key: Any, timestamp_ms: int, headers: Any) -> None:
        reason = "its window has closed; raise grace_ms if senders can be late"
        self._late.add(value, key, timestamp_ms, headers, reason)
        if self._on_late is not None:
            at = message_context()
            late_by_ms = max(0, self.watermark.timestamp_ms - self._grace_ms - timestamp_ms)
            window = (*self._kind.first_window(timestamp_ms), self._window.name)
            place = (at.topic, at.partition, at.offset)
            self._on_late(value, key, timestamp_ms, late_by_ms, *window, *place)

    def _note_open(self, memory: _Memory, start_ms: int, end_ms: int) -> None:
        memory.due_ms = min(memory.due_ms, self._kind.end_ms(start_ms, end_ms))
        memory.session_ms = min(memory.session_ms, start_ms)

    def _pass_on_due(self, memory: _Memory, deadline_s: float) -> Watermark | None:
        memory.has_bytes_keys = None  # in case its checkpoint was dropped
        memory.opens_ms = memory.opens_ms or now_ms() + UNDER_WAY_MS
        until_ms = self.watermark.until_ms
        if until_ms < memory.opens_ms:
            return Watermark(0, until_ms)
        passed_ms = memory.history.limit(self.watermark.timestamp_ms, until_ms) - self._grace_ms
        # Without later records, the clock alone is no reason to reject updates or to forget.
        overtaken_ms = min(passed_ms, memory.newest_ms - self._grace_ms)
        due_ms = passed_ms if self._is_final or self._has_sessions else overtaken_ms
        transaction = self._transaction()
        if not memory.prefixes and memory.due_ms <= due_ms:
            memory.prefixes = list(transaction.iter_prefixes())
            memory.due_ms = memory.session_ms = _NEVER_MS
        while memory.prefixes:
            if time.monotonic() > deadline_s:
                return None
            prefix = memory.prefixes[-1]
            with tracing(partial(_lineage_of_results, transaction, prefix)):
                if self._close_some(memory, prefix, due_ms):
                    self._kind.forget(transaction.as_state(prefix), overtaken_ms)
                    memory.prefixes.pop()
        if self._is_final:
            passed_ms = min(passed_ms, memory.due_ms - 1)
        results_ms = passed_ms - self._kind.length_ms
        if self._has_sessions:
            results_ms = min(results_ms, memory.session_ms)
        return Watermark(results_ms, until_ms)

    def _close_some(self, memory: _Memory, prefix: bytes, due_ms: int) -> bool:
        """Close due windows of a key; return whether none is left."""
        transaction = self._transaction()
        state = transaction.as_state(prefix)
        closed_ms = state.get_expiry_checkpoint()
        windows = state.iter_windows(0 if closed_ms is None else closed_ms + 1)
        bounds = [each for each, _, _ in islice(windows, _WINDOWS_PER_STEP)]
        due = [each for each in bounds if self._kind.end_ms(*each) <= due_ms]
        if len(due) < len(bounds):
            self._note_open(memory, *bounds[len(due)])
        if due:
            key = transaction.key_from_prefix(prefix, b"" if self._has_bytes_keys() else "")
            for _, result in self._kind.expire(key, state, *due[-1]):
                if self._is_final:
                    self._pass_on_final(result, key)
        return len(due) < _WINDOWS_PER_STEP

    def _pass_on_final(self, result: dict[str, Any], key: object) -> None:
        owner = [self.frame.stream_id, self._window.name, key]
        digest = hashlib.sha256(json.dumps(owner, sort_keys=True, default=repr).encode())
        token = closing_window.set(f"{result['start']}-{result['end']}-{digest.hexdigest()[:32]}")
        try:
            self._pass_on(result, key, result["start"], None)
        finally:
            closing_window.reset(token)

    def _has_bytes_keys(self) -> bool:
        """A store that has had no record since 0.7.0 does not say, so its topic decides."""
        is_grouped = "--groupby--" in self.frame.stream_id
        is_bytes = isinstance(self.frame.topics[0]._key_deserializer, BytesDeserializer)
        default = is_bytes and not is_grouped
        return bool(self._transaction().get(b"has bytes keys", default=default, **OWN_STATE))


def _lineage_of_results(transaction: Any, prefix: bytes) -> Lineage:
    return tracer_of(transaction).lineage_of_key(prefix) or Lineage()
