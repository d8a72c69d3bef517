"""A sink that loses nothing while its destination is unavailable, and minimizes duplicates.

Quix Streams collects records in a sink and flushes it before each commit. If the destination is
unavailable, the sink raises ``SinkBackpressureError``: nothing is committed, and the application
pauses, stays in its group, and rereads the same records later. Records that were delivered are not
sent twice, even if it was another sink of the application that failed::

    flush: a b c d      a, b arrive; then the destination is down; pause of 1, 2, 4 ... 60 s
    flush: a b c d e    sends c, d, e

Only this process knows what was sent. If it is killed between a delivery and its commit, its
successor sends those records again, with the same :attr:`Record.id`.
"""

import json
import logging
import time
from abc import abstractmethod
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final, Protocol

from quixstreams.sinks import BatchingSink, SinkBackpressureError, SinkBatch

from ottla.common.runtime.backoff import backoff_delay_ms
from ottla.streams.windows import closing_window

SINK_FLUSH_TIMEOUT_MS: Final = 5_000
"""How long a sink may write what it has collected since the last commit; the rest follows after the
next poll. Even with one more request, this is well below the timeout of the waiting transaction.
"""

SINK_RETRY_DELAY_MIN_MS: Final = 1_000
"""The delay before a sink retries after a first failure: long enough for the destination to
restart.
"""

SINK_RETRY_DELAY_MAX_MS: Final = 60_000
"""The longest delay between a sink's retries. One request per minute costs neither side anything.
"""

SINK_RETRY_AFTER_MAX_MS: Final = 3_600_000
"""The longest pause that a sink's destination can request. Rate limits are per hour at most."""

SINK_AWAY_TIMEOUT_MS: Final = 24 * 3_600_000
"""How long a sink retries an unavailable destination: longer than an overnight outage waits for
repair. Then the application exits; the records are still in their topic.
"""

_log: Final = logging.getLogger(__name__)

type _Context = tuple[str, Any]
"""The :attr:`Record.window` and :attr:`Record.source` of a value."""


class SinkUnavailableError(Exception):
    """The destination takes nothing now, and may do so later."""

    def __init__(self, *arguments: object, retry_after_s: float = 0.0) -> None:
        """``retry_after_s``: the destination has asked for a pause of at least this length."""
        super().__init__(*arguments)
        self.retry_after_s = retry_after_s


class RejectedError(Exception):
    """The destination will never take this record."""


@dataclass(frozen=True, slots=True)
class Record:
    """One value for the destination."""

    topic: str
    partition: int
    offset: int
    part: int
    """0, and 1, 2 ... for others that the application made of the same record."""
    timestamp_ms: int
    key: Any
    value: Any
    window: str = ""
    """For a result of ``app.final()``, which no single record causes: its window and key."""
    headers: Any = None
    source: Any = field(default=None, repr=False, compare=False)
    """What a dead letter for it needs."""

    @property
    def id(self) -> str:
        """The same whenever this record is read."""
        place = f"{self.topic}-{self.partition}-{self.window or self.offset}"
        return f"{place}-{self.part}" if self.part else place


OnRefused = Callable[[Record, str], None]
"""Takes a record that the destination refuses for ever, and its reason."""


class DeadLetters(Protocol):
    """Where an application puts what its sinks refuse (:mod:`ottla.streams.dead_letters`)."""

    def source(self) -> object:
        """Return the :attr:`Record.source` of the value that a sink gets now."""

    def count_success(self, reader: object) -> None:
        """Note that a sink has stored a record."""

    def accepts(self, sink: object, record: Record, reason: str) -> bool:
        """Return whether a refused record may be set aside."""

    def add(self, record: Record, reason: str) -> None:
        """Write the letter of a refused record, in the open transaction."""


def fields_of_key(key: object) -> object:
    """Return a key as a mapping if it is the text of a JSON object, otherwise as it is."""
    if isinstance(key, bytes | str):
        with suppress(ValueError, RecursionError):
            if isinstance(fields := json.loads(key), dict):
                return fields
    return key


class RetryingSink(BatchingSink):
    """Base of sinks that send to a service."""

    def __init__(
        self,
        name: str,
        *,
        on_refused: OnRefused | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """``name`` is for the log. Without ``on_refused``, a refused record is a dead letter."""
        super().__init__()
        self._name = name
        self._on_refused = on_refused
        self._clock = clock
        self._flush_until_s = 0.0
        self._contexts: dict[tuple[str, int], list[_Context]] = {}
        """By partition, one for each item that was gathered."""
        self._letters: DeadLetters | None = None
        self._refusals: dict[str, str] = {}
        """The reasons for those of the sent records that are dead letters, by id. A letter is part
        of a transaction, so it is written again whenever its record is read again."""
        self._sent: dict[tuple[str, int], dict[str, tuple[int | None, int]]] = {}
        """By partition and id: what was sent and may be read again. Each has its offset, unless it
        is a window's result, and its timestamp, because a topic may be deleted and created anew."""
        self._neighbours: Sequence[object] = ()
        self._failures = 0
        self._away_since_s = 0.0

    @abstractmethod
    def send(self, records: Sequence[Record]) -> Iterator[Record]:
        """Send records in their order; yield each when the destination has it or was refused it.

        Raises :exc:`SinkUnavailableError`.
        """

    def set_neighbours(self, sinks: Sequence[object]) -> None:
        """Take all sinks that are flushed for the same commit."""
        self._neighbours = [each for each in sinks if each is not self]

    def set_dead_letters(self, letters: DeadLetters) -> None:
        """Take the place for the records that the destination refuses."""
        self._letters = letters if self._on_refused is None else None

    def _unsent(self) -> list[Record]:
        """Return what was gathered of all partitions, and has not been sent."""
        return [
            record
            for place, batch in self._batches.items()
            for record in _records(batch, self._contexts.get(place, []))
            if self._sent.get(place, {}).get(record.id) != _mark(record)
        ]

    def _mark_sent(self, records: Sequence[Record]) -> None:
        for record in records:
            self._sent.setdefault((record.topic, record.partition), {})[record.id] = _mark(record)

    def refused(self, record: Record, reason: str) -> None:
        """Pass on a record that the destination refuses for ever."""
        if self._letters is not None and self._letters.accepts(self, record, reason):
            self._refusals[record.id] = f"{self._name} rejected it: {reason}"
            return
        if self._on_refused is None:
            raise RejectedError(
                f"{self._name} rejected record {record.id}: {reason}; fix the value before it "
                "reaches the sink, or give the sink an on_refused(record, reason) callback that "
                "handles such records"
            )
        self._on_refused(record, reason)

    def add(  # noqa: PLR0917 -- Quix Streams' interface
        self,
        value: object,
        key: object,
        timestamp: int,
        headers: object,
        topic: str,
        partition: int,
        offset: int,
    ) -> None:
        """Gather a value for the next flush."""
        super().add(value, key, timestamp, headers, topic, partition, offset)
        context = closing_window.get(), self._letters and self._letters.source()
        self._contexts.setdefault((topic, partition), []).append(context)

    def on_paused(self) -> None:
        """Drop what was gathered: it is read again."""
        super().on_paused()
        self._contexts.clear()

    def flush(self) -> None:
        """Send what was gathered; see the module for what happens if that fails."""
        self._flush_until_s = self._clock() + SINK_FLUSH_TIMEOUT_MS / 1000
        try:
            super().flush()
        except SinkUnavailableError as error:
            raise SinkBackpressureError(self._pause_s(error)) from error
        finally:
            self._contexts.clear()
        self._failures = 0

    def write(self, batch: SinkBatch) -> None:
        """Send what was gathered of one partition."""
        sent = self._sent.setdefault((batch.topic, batch.partition), {})
        records = list(_records(batch, self._contexts.get((batch.topic, batch.partition), [])))
        first_offset = next((record.offset for record in records if not record.window), -1)
        results = {record.id for record in records if record.window}
        for name, (offset, _) in list(sent.items()):
            # After a pause, the same windows close again together.
            if (results and name not in results) if offset is None else offset < first_offset:
                del sent[name]
                self._refusals.pop(name, None)
        waiting = [record for record in records if sent.get(record.id) != _mark(record)]
        for record in waiting if self._refusals else ():
            self._refusals.pop(record.id, None)
        for number, record in enumerate(self.send(waiting), 1):
            sent[record.id] = _mark(record)
            if self._letters is not None and not (self._refusals and record.id in self._refusals):
                self._letters.count_success(self)
            if number < len(waiting) and self._clock() > self._flush_until_s:
                raise SinkBackpressureError(0)
        for record in records if self._refusals else ():
            if self._letters is not None and record.id in self._refusals:
                self._letters.add(record, self._refusals[record.id])

    def _pause_s(self, error: SinkUnavailableError) -> float:
        """Return how long to wait after this failure, or give up."""
        now_s = self._clock()
        if not self._failures:
            self._away_since_s = now_s
        elif now_s - self._away_since_s > SINK_AWAY_TIMEOUT_MS / 1000:
            raise error
        pause_ms = backoff_delay_ms(
            self._failures, SINK_RETRY_DELAY_MIN_MS, SINK_RETRY_DELAY_MAX_MS
        )
        pause_ms = max(pause_ms, int(min(error.retry_after_s * 1000, SINK_RETRY_AFTER_MAX_MS)))
        self._failures += 1
        _log.warning("%s is unavailable, retrying in %g s: %s", self._name, pause_ms / 1000, error)
        return pause_ms / 1000


def _records(batch: SinkBatch, contexts: Sequence[_Context]) -> Iterator[Record]:
    parts: Counter[str | int] = Counter()
    for item, (window, source) in zip(batch, contexts or [("", None)] * batch.size, strict=True):
        origin = window or item.offset
        place = (batch.topic, batch.partition, item.offset, parts[origin])
        yield Record(*place, item.timestamp, item.key, item.value, window, item.headers, source)
        parts[origin] += 1


def _mark(record: Record) -> tuple[int | None, int]:
    return None if record.window else record.offset, record.timestamp_ms
