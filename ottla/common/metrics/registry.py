"""What a broker counts and measures, for Prometheus.

Two kinds of metric:

* *Events* are counted where they happen, in :mod:`~ottla.common.metrics.counters`. Hot paths keep
  their series (``metrics.produced_bytes.labels("web")``), so that they look it up once, not per
  batch.
* *States* (ends of logs, free space) are not tracked but asked for at each scrape:
  :meth:`BrokerMetrics.render` calls the function given as ``sampler``.

Names end with their unit, in base units (seconds, bytes), as Prometheus asks for. Events are
counted by topic; only states, which exist per partition anyway, are exported by partition.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from importlib import import_module
from typing import Final

from ottla.common.metrics.counters import Counter, Gauge, Histogram, Registry
from ottla.common.metrics.load import LoadMeter
from ottla.common.metrics.producers import ProducerMeter
from ottla.common.metrics.samples import BrokerSample

LATENCY_BUCKETS_SECONDS: Final = (
    0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, 30,
)  # fmt: skip
"""The latency buckets range from a batch's write to the page cache to a produce timeout."""

SAMPLING_MAX_S: Final = 4
"""The time after which a saturated broker leaves the states out of a scrape. Otherwise the scrape
would time out, and the broker would appear to be down.
"""

OK: Final = "NONE"
"""The ``error`` label of a request that succeeded: Kafka's name for no error."""


Sampler = Callable[[], Awaitable[BrokerSample]]


class KafkaMetrics:
    """The metrics of the Kafka server."""

    def __init__(self, registry: Registry) -> None:
        self.connections = Gauge(
            "ottla_kafka_connections",
            "Open connections on a Kafka listener.",
            ["listener"],
            registry=registry,
        )
        self.refused_connections = Counter(
            "ottla_kafka_refused_connections_total",
            "Connections that a Kafka listener rejected because of a connection limit.",
            ["listener"],
            registry=registry,
        )
        self.received_bytes = Counter(
            "ottla_kafka_received_bytes_total",
            "Bytes received on Kafka's listeners.",
            registry=registry,
        ).labels()
        self.sent_bytes = Counter(
            "ottla_kafka_sent_bytes_total",
            "Bytes of responses on Kafka's listeners.",
            registry=registry,
        ).labels()
        self.throttled_seconds = Counter(
            "ottla_kafka_throttled_seconds_total",
            "Time for which Kafka connections were throttled, by the request that caused it.",
            ["method"],
            registry=registry,
        )


class CompactionMetrics:
    """The metrics of compaction."""

    def __init__(self, registry: Registry) -> None:
        self.dirty_ratio = Gauge(
            "ottla_compaction_dirty_ratio",
            "Highest dirty ratio of the logs that are due for compaction; 0 if none is due.",
            registry=registry,
        ).labels()
        self.cleanable_bytes = Gauge(
            "ottla_compaction_cleanable_bytes",
            "Bytes in closed segments of compacted topics that have not been compacted yet.",
            registry=registry,
        ).labels()
        self.finished_at = Gauge(
            "ottla_compaction_finished_timestamp_seconds",
            "Unix time of the last compaction; 0 if there was none since the broker started.",
            registry=registry,
        ).labels()
        self.logs = Counter(
            "ottla_compacted_logs_total", "Logs that were compacted.", registry=registry
        ).labels()
        self.read_bytes = Counter(
            "ottla_compaction_read_bytes_total",
            "Bytes that the compacted logs had before compaction.",
            registry=registry,
        ).labels()
        self.removed_bytes = Counter(
            "ottla_compaction_removed_bytes_total",
            "Bytes removed by compaction.",
            registry=registry,
        ).labels()
        self.seconds = Counter(
            "ottla_compaction_seconds_total", "Time spent compacting logs.", registry=registry
        ).labels()


class ArchiveMetrics:
    """The metrics of reading the archive."""

    def __init__(self, registry: Registry) -> None:
        self.downloaded_bytes = Counter(
            "ottla_archive_downloaded_bytes_total",
            "Bytes that were downloaded from the archive for readers.",
            registry=registry,
        ).labels()
        self.read_failures = Counter(
            "ottla_archive_read_failures_total",
            "Failed reads of the archive: an object is missing or damaged, or the store failed.",
            registry=registry,
        ).labels()


class KeyIndexMetrics:
    """The counters of key indexes."""

    def __init__(self, registry: Registry) -> None:
        self.rebuilds = Counter(
            "ottla_key_index_rebuilds_total",
            "Key indexes that were rebuilt because they were damaged or did not match their logs.",
            registry=registry,
        ).labels()


class BrokerMetrics:
    """All figures of one broker, in a registry of its own: two brokers may share a process."""

    def __init__(self, *, version: str, node_id: int, shows_names: bool = True) -> None:
        """Create the metrics. Without ``shows_names``, the page names no topic and no group."""
        self._registry: Registry = []
        self._shows_names = shows_names
        self._sampler: Sampler | None = None
        registry = self._registry
        self.requests = Counter(
            "ottla_requests_total",
            "Finished requests, by method and Kafka error name (NONE means success). "
            "Methods of the Kafka protocol have the prefix kafka., as in kafka.Produce.",
            ["method", "error"],
            registry=registry,
        )
        self.request_seconds = Histogram(
            "ottla_request_seconds",
            "Time from request to response, excluding waits that the client asked for.",
            ["method"],
            buckets=LATENCY_BUCKETS_SECONDS,
            registry=registry,
        )
        self.open_streams = Gauge(
            "ottla_open_streams", "Open gRPC streams.", ["method"], registry=registry
        )
        per_topic = partial(Counter, labels=["topic"], registry=registry)
        self.produced_batches = per_topic(
            "ottla_produced_batches_total", "Record batches appended by producers."
        )
        self.produced_records = per_topic(
            "ottla_produced_records_total", "Records appended by producers."
        )
        self.produced_bytes = per_topic(
            "ottla_produced_bytes_total", "Bytes appended by producers, as stored."
        )
        self.fetched_bytes = per_topic(
            "ottla_fetched_bytes_total", "Bytes of batches sent to consumers."
        )
        self._add_rounds(registry)
        self.certificate_ends = Gauge(
            "ottla_certificate_end_timestamp_seconds",
            "Unix time at which the certificate in a file expires.",
            ["file"],
            registry=registry,
        )
        self.is_ready = Gauge(
            "ottla_broker_is_ready",
            "1 if the broker is ready for clients; otherwise /readyz gives the reason.",
            registry=registry,
        ).labels()
        self.key_index = KeyIndexMetrics(registry)
        self.load = LoadMeter(registry)
        self.producers = ProducerMeter(registry)
        self.archive = ArchiveMetrics(registry)
        self.compaction = CompactionMetrics(registry)
        self.kafka = KafkaMetrics(registry)
        self._add_info(version=version, node_id=node_id)

    def _add_rounds(self, registry: Registry) -> None:
        self.flush_seconds = Histogram(
            "ottla_flush_seconds",
            "Time to make one round of appends durable: a journal write, or syncs of logs.",
            buckets=LATENCY_BUCKETS_SECONDS,
            registry=registry,
        ).labels()
        self.flushed_logs = Counter(
            "ottla_flushed_logs_total",
            "Logs made durable, counted once per round.",
            registry=registry,
        ).labels()
        self.overlapping_rounds = Counter(
            "ottla_overlapping_rounds_total",
            "Rounds sent to a follower before it acknowledged the previous one, because links or "
            "disks are slow.",
            registry=registry,
        ).labels()

    def _add_info(self, *, version: str, node_id: int) -> None:
        about = "Always 1; the labels give the node id and version of the broker."
        info = Gauge("ottla_broker_info", about, ["node_id", "version"], registry=self._registry)
        info.labels(str(node_id), version).set(1)

    def sample_with(self, sampler: Sampler) -> None:
        """Ask ``sampler`` for the state from now on; it bounds its own waits."""
        self._sampler = sampler

    def forget_topic(self, topic: str) -> None:
        """Drop the figures of a topic that was deleted. Children kept elsewhere count on unseen."""
        for family in (
            self.produced_batches,
            self.produced_records,
            self.produced_bytes,
            self.fetched_bytes,
        ):
            family.remove(topic)

    async def render(self, *, with_names: bool = False) -> bytes:
        """Sample the state, and return everything in Prometheus' text format.

        ``with_names`` shows the names of topics and groups even if other readers do not see them.
        """
        exposition = await asyncio.to_thread(import_module, "ottla.common.metrics.exposition")
        sample = None
        if self._sampler is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout(SAMPLING_MAX_S if self.load.is_saturated else None):
                    sample = await self._sampler()
        shows_names = with_names or self._shows_names
        return bytes(await exposition.page(self._registry, sample, shows_names=shows_names))
