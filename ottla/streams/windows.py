"""Windows that close when their time has passed, even if no further record arrives.

Quix Streams closes a window when a later record with the same key arrives. :class:`WindowCloser`
also closes it when :class:`~ottla.streams.progress.Progress` shows that no more records can arrive:
it has Quix end the due windows in the open transaction, and forwards them.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Final

from quixstreams.context import copy_context, set_message_context
from quixstreams.core.stream import TransformFunction, VoidExecutor
from quixstreams.dataframe import StreamingDataFrame
from quixstreams.dataframe.windows.session import SessionWindow
from quixstreams.dataframe.windows.sliding import SlidingWindow
from quixstreams.dataframe.windows.time_based import FixedTimeWindow
from quixstreams.models.messagecontext import MessageContext
from quixstreams.models.serializers import BytesDeserializer

UNDER_WAY_MS: Final = 5_000
"""So long after its timestamp may a record arrive: its producer gathers a batch, or tries again
because a broker has died. What comes later needs the window's ``grace_ms``."""

closing_window: Final[ContextVar[str]] = ContextVar("closing_window", default="")
"""While a result is passed on: a name for its window and key, the same whatever closed it."""


def times_of(window: FixedTimeWindow | SessionWindow) -> tuple[int, int]:
    """Return how long after its start a window closes, and how often to look for those that do.

    Of a session, the start is its last record.
    """
    match window:
        case SessionWindow():
            return 2 * window._inactivity_gap_ms + window._grace_ms, window._inactivity_gap_ms
        case FixedTimeWindow() if not isinstance(window, SlidingWindow):
            return window._duration_ms + window._grace_ms, window._step_ms or window._duration_ms
    raise TypeError(
        "app.final() takes tumbling, hopping and session windows; for others, use .final() of the "
        "window"
    )


class WindowCloser(TransformFunction):
    """Stands in the stream for the function that ``window.final()`` has put there."""

    def __init__(
        self,
        window: FixedTimeWindow | SessionWindow,
        frame: StreamingDataFrame,
        until_ms: Callable[[], int],
    ) -> None:
        super().__init__(frame.stream.func.func, expand=True)
        self._window = window
        self._frame = frame
        self._until_ms = until_ms
        self._looked_until_ms = 0
        self._closed: dict[Any, int | None] = {}
        """Of each partition's state, the last turn in which it had no window left to close."""
        self._unconfirmed: dict[Any, object] = {}
        """Of each partition's state, the checkpoint in which windows were last closed. If a sink
        is unavailable, that checkpoint is dropped and the windows are open again."""
        self._length_ms, self._turn_ms = times_of(window)

    def get_executor(self, *child_executors: VoidExecutor) -> VoidExecutor:
        """Remember what comes after the window."""
        self._next = self._resolve_branching(*child_executors)
        return super().get_executor(self._pass_on)

    def _pass_on(
        self, result: dict[str, Any], key: object, timestamp_ms: int, headers: object
    ) -> None:
        owner = [self._frame.stream_id, self._window.name, key]
        digest = hashlib.sha256(json.dumps(owner, sort_keys=True, default=repr).encode())
        token = closing_window.set(f"{result['start']}-{result['end']}-{digest.hexdigest()[:32]}")
        try:
            self._next(result, key, timestamp_ms, headers)
        finally:
            closing_window.reset(token)

    def close_what_is_due(self) -> None:
        """Close windows; called again and again between two records."""
        until_ms = self._until_ms() - UNDER_WAY_MS
        if until_ms <= self._looked_until_ms:
            return
        context = self._frame.processing_context
        if context.state_manager.recovery_required:
            return
        self._looked_until_ms = until_ms
        store = context.state_manager.get_store(self._frame.stream_id, self._window.name)
        turn = (until_ms - self._length_ms) // self._turn_ms
        closed = {state: self._closed.get(state) for state in store.partitions.values()}
        unconfirmed = {}
        for partition, state in store.partitions.items():
            if closed[state] == turn:
                continue
            checkpoint = context.checkpoint
            if self._unconfirmed.get(state) is checkpoint or copy_context().run(
                self._close, partition, until_ms
            ):
                unconfirmed[state] = checkpoint
            else:
                closed[state] = turn
        self._closed, self._unconfirmed = closed, unconfirmed

    def _close(self, partition: int, until_ms: int) -> bool:
        """Close the windows of a partition that are due; return whether there were any."""
        has_closed = False
        frame, window = self._frame, self._window
        set_message_context(MessageContext(frame.topics[0].name, partition, offset=0, size=0))
        transaction = frame.processing_context.checkpoint.get_store_transaction(
            stream_id=frame.stream_id, partition=partition, store_name=window.name
        )
        for prefix in list(transaction.iter_prefixes()):
            state = transaction.as_state(prefix)
            key = transaction.key_from_prefix(prefix, self._some_key())
            due = list(window.expire_by_key(key, state, until_ms - self._length_ms, window.collect))
            if due:
                has_closed = True
                # The key's time goes on, so that a record that comes later is seen to be late.
                state.update_window(until_ms, until_ms + 1, None, timestamp_ms=until_ms)
                state.delete_window(until_ms, until_ms + 1)
            for _, result in due:
                self._pass_on(result, key, result["start"], None)
        return has_closed

    def _some_key(self) -> bytes | str:
        """Return a key of the type that this stream has: bytes, or anything else."""
        is_grouped = "--groupby--" in self._frame.stream_id
        deserializer = self._frame.topics[0]._key_deserializer
        return b"" if isinstance(deserializer, BytesDeserializer) and not is_grouped else ""
