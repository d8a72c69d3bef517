"""What the broker counts, in the words of those who count: per batch and request, never per record.

The services hold an :class:`Instruments` and know nothing of Prometheus. A topic's counters are
looked up once and kept by its partitions (:class:`TopicInstruments`), so that an append pays
for three increments and no lookup.
"""

from __future__ import annotations

from typing import Protocol

from ottla.metrics.registry import OK, BrokerMetrics
from ottla.metrics.tallies import Distribution, Tally


class TopicInstruments(Protocol):
    """The counters of one topic."""

    def appended(self, *, batches: int, records: int, size_bytes: int) -> None:
        """A producer's batches are in the log of this leader."""

    def fetched(self, size_bytes: int) -> None:
        """Bytes of batches are on their way to a consumer."""


class Instruments(Protocol):
    """The counters of one broker."""

    def topic(self, name: str) -> TopicInstruments:
        """Return the counters of a topic, for its partitions to keep."""

    def forget_topic(self, name: str) -> None:
        """The topic was deleted."""

    def transferred(self) -> tuple[int, int]:
        """Return the bytes that producers have written here, and those that consumers have read."""

    def request_finished(self, method: str, *, seconds: float, error: str = OK) -> None:
        """A request was answered. ``seconds`` leaves out waiting that the client asked for."""

    def stream_opened(self, method: str) -> None:
        """A stream began."""

    def stream_closed(self, method: str, *, error: str = OK) -> None:
        """A stream ended, well or not."""

    def flush_round_finished(self, *, logs: int, seconds: float) -> None:
        """``logs`` logs were synced, one after another, in ``seconds``."""

    def compaction_planned(self, *, dirty_ratio: float, cleanable_bytes: int) -> None:
        """Logs were looked at: the largest ratio of those that are due, the bytes of all."""

    def compaction_finished(
        self, *, read_bytes: int, removed_bytes: int, seconds: float, now_ms: int
    ) -> None:
        """A log of ``read_bytes`` has become smaller."""


class _Transferred:
    """Bytes of all topics together."""

    __slots__ = ("fetched", "produced")

    def __init__(self) -> None:
        self.produced = 0
        self.fetched = 0


class MetricsOfTopic:
    """Counters of one topic, for ``/metrics``."""

    __slots__ = ("_all", "_batches", "_fetched", "_records", "_size")

    def __init__(self, metrics: BrokerMetrics, name: str, transferred: _Transferred) -> None:
        self._all = transferred
        self._batches = metrics.produced_batches.labels(name)
        self._records = metrics.produced_records.labels(name)
        self._size = metrics.produced_bytes.labels(name)
        self._fetched = metrics.fetched_bytes.labels(name)

    def appended(self, *, batches: int, records: int, size_bytes: int) -> None:
        """See :class:`TopicInstruments`."""
        self._batches.value += batches
        self._records.value += records
        self._size.value += size_bytes
        self._all.produced += size_bytes

    def fetched(self, size_bytes: int) -> None:
        """See :class:`TopicInstruments`."""
        self._fetched.inc(size_bytes)
        self._all.fetched += size_bytes


class MetricsInstruments:
    """Counters of one broker, for ``/metrics``."""

    def __init__(self, metrics: BrokerMetrics) -> None:
        self._metrics = metrics
        self._transferred = _Transferred()
        self._of_requests: dict[tuple[str, str], tuple[Tally, Distribution]] = {}

    def transferred(self) -> tuple[int, int]:
        """See :class:`Instruments`."""
        return self._transferred.produced, self._transferred.fetched

    def topic(self, name: str) -> TopicInstruments:
        """See :class:`Instruments`."""
        return MetricsOfTopic(self._metrics, name, self._transferred)

    def forget_topic(self, name: str) -> None:
        """See :class:`Instruments`."""
        self._metrics.forget_topic(name)

    def request_finished(self, method: str, *, seconds: float, error: str = OK) -> None:
        """See :class:`Instruments`."""
        kept = self._of_requests.get((method, error))
        if kept is None:
            kept = self._of_requests[method, error] = (
                self._metrics.requests.labels(method, error),
                self._metrics.request_seconds.labels(method),
            )
        count, times = kept
        count.inc()
        times.observe(seconds)

    def stream_opened(self, method: str) -> None:
        """See :class:`Instruments`."""
        self._metrics.open_streams.labels(method).inc()

    def stream_closed(self, method: str, *, error: str = OK) -> None:
        """See :class:`Instruments`."""
        self._metrics.open_streams.labels(method).dec()
        self._metrics.requests.labels(method, error).inc()

    def flush_round_finished(self, *, logs: int, seconds: float) -> None:
        """See :class:`Instruments`."""
        self._metrics.flushed_logs.inc(logs)
        self._metrics.flush_seconds.observe(seconds)

    def compaction_planned(self, *, dirty_ratio: float, cleanable_bytes: int) -> None:
        """See :class:`Instruments`."""
        self._metrics.compaction.dirty_ratio.set(dirty_ratio)
        self._metrics.compaction.cleanable_bytes.set(cleanable_bytes)

    def compaction_finished(
        self, *, read_bytes: int, removed_bytes: int, seconds: float, now_ms: int
    ) -> None:
        """See :class:`Instruments`."""
        self._metrics.compaction.logs.inc()
        self._metrics.compaction.read_bytes.inc(read_bytes)
        self._metrics.compaction.removed_bytes.inc(removed_bytes)
        self._metrics.compaction.seconds.inc(seconds)
        self._metrics.compaction.finished_at.set(now_ms / 1000)
