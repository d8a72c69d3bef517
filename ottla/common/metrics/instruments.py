"""What the broker counts: per batch and per request, never per record.

Services hold an :class:`Instruments` and know nothing of Prometheus. Each partition keeps the
:class:`TopicInstruments` of its topic, so an append costs a few increments and no lookup.
"""

from ottla.common.metrics.counters import CounterSeries, HistogramSeries
from ottla.common.metrics.registry import OK, BrokerMetrics


class _Transferred:
    """Bytes of all topics together."""

    __slots__ = ("fetched", "produced")

    def __init__(self) -> None:
        self.produced = 0
        self.fetched = 0


class TopicInstruments:
    """The counters of one topic."""

    __slots__ = ("_all", "_batches", "_fetched", "_records", "_size", "producers")

    def __init__(self, metrics: BrokerMetrics, name: str, transferred: _Transferred) -> None:
        self._all = transferred
        self.producers = metrics.producers
        self._batches = metrics.produced_batches.labels(name)
        self._records = metrics.produced_records.labels(name)
        self._size = metrics.produced_bytes.labels(name)
        self._fetched = metrics.fetched_bytes.labels(name)

    def appended(self, *, batches: int, records: int, size_bytes: int) -> None:
        """Count a producer's batches that this leader has appended."""
        self._batches.value += batches
        self._records.value += records
        self._size.value += size_bytes
        self._all.produced += size_bytes

    def fetched(self, size_bytes: int) -> None:
        """Count bytes of batches that are sent to a consumer."""
        self._fetched.inc(size_bytes)
        self._all.fetched += size_bytes


class Instruments:
    """The counters of one broker."""

    def __init__(self, metrics: BrokerMetrics) -> None:
        self._metrics = metrics
        self.load = metrics.load.describe
        self.producers = metrics.producers
        self._transferred = _Transferred()
        self._of_requests: dict[tuple[str, str], tuple[CounterSeries, HistogramSeries]] = {}

    def transferred(self) -> tuple[int, int]:
        """Return the bytes that producers have written and that consumers have read here."""
        return self._transferred.produced, self._transferred.fetched

    def topic(self, name: str) -> TopicInstruments:
        """Return the counters of a topic, for its partitions to keep."""
        return TopicInstruments(self._metrics, name, self._transferred)

    def forget_topic(self, name: str) -> None:
        """Drop the counters of a deleted topic."""
        self._metrics.forget_topic(name)

    def request_finished(self, method: str, *, seconds: float, error: str = OK) -> None:
        """Count a request. ``seconds`` excludes waiting that the client asked for."""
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
        """Count a stream as open."""
        self._metrics.open_streams.labels(method).inc()

    def stream_closed(self, method: str, *, error: str = OK) -> None:
        """Count a stream as a finished request."""
        self._metrics.open_streams.labels(method).dec()
        self._metrics.requests.labels(method, error).inc()

    def flush_round_finished(self, *, logs: int, seconds: float) -> None:
        """Count a round that made ``logs`` logs durable, through the journal or by syncing them."""
        self._metrics.flushed_logs.inc(logs)
        self._metrics.flush_seconds.observe(seconds)

    def round_overlapped(self) -> None:
        """Count a round that a follower was sent while rounds overlap, and it had another."""
        self._metrics.overlapping_rounds.inc()

    def journal_written(self, size_bytes: int) -> None:
        """Count a round's entry in the journal."""
        self._metrics.load.round_written(size_bytes)

    def archive_downloaded(self, size_bytes: int) -> None:
        """Count a chunk that was downloaded for readers."""
        self._metrics.archive.downloaded_bytes.inc(size_bytes)

    def archive_read_failed(self) -> None:
        """Count a failure to read an object of the archive."""
        self._metrics.archive.read_failures.inc()

    def key_index_rebuilding(self) -> None:
        """Count a key index that was discarded."""
        self._metrics.key_index.rebuilds.inc()

    def compaction_planned(self, *, dirty_ratio: float, cleanable_bytes: int) -> None:
        """Record the highest dirty ratio of the logs that are due, and the dirty bytes of all."""
        self._metrics.compaction.dirty_ratio.set(dirty_ratio)
        self._metrics.compaction.cleanable_bytes.set(cleanable_bytes)

    def compaction_finished(
        self, *, read_bytes: int, removed_bytes: int, seconds: float, now_ms: int
    ) -> None:
        """Count the compaction of a log that had ``read_bytes``."""
        self._metrics.compaction.logs.inc()
        self._metrics.compaction.read_bytes.inc(read_bytes)
        self._metrics.compaction.removed_bytes.inc(removed_bytes)
        self._metrics.compaction.seconds.inc(seconds)
        self._metrics.compaction.finished_at.set(now_ms / 1000)
