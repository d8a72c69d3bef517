"""What the Kafka server counts, for ``/metrics``."""

from typing import Final

from ottla.common.metrics.counters import CounterSeries, HistogramSeries
from ottla.common.metrics.registry import OK, BrokerMetrics
from ottla.model.errors import ERRORS_BY_CODE

METHOD_PREFIX: Final = "kafka."
"""Precedes the name of an API in the label ``method``, which also has gRPC's methods."""


class ApiInstruments:
    """The counters of one kind of request."""

    __slots__ = ("_method", "_metrics", "_ok", "_seconds")

    def __init__(self, metrics: BrokerMetrics, name: str) -> None:
        self._method = METHOD_PREFIX + name
        self._metrics = metrics
        # Created at first use, because most APIs are never called.
        self._ok: CounterSeries | None = None
        self._seconds: HistogramSeries | None = None

    def finished(self, error_code: int, seconds: float) -> None:
        """Count a response; ``error_code`` is that of the response as a whole."""
        if self._ok is None or self._seconds is None:
            self._ok = self._metrics.requests.labels(self._method, OK)
            self._seconds = self._metrics.request_seconds.labels(self._method)
        if error_code:
            self.failed(error_name(error_code))
        else:
            self._ok.value += 1
        self._seconds.observe(seconds)

    def failed(self, error: str) -> None:
        """Count a request that failed with the error of this name."""
        self._metrics.requests.labels(self._method, error).inc()

    def throttled(self, seconds: float) -> None:
        """Count the time for which a client is throttled after a request."""
        self._metrics.kafka.throttled_seconds.labels(self._method).inc(seconds)


class KafkaInstruments:
    """The counters of all listeners."""

    def __init__(self, metrics: BrokerMetrics) -> None:
        self._metrics = metrics
        self.received = metrics.kafka.received_bytes.inc
        self.sent = metrics.kafka.sent_bytes.inc

    def api(self, name: str) -> ApiInstruments:
        """Return the counters of one kind of request; the caller keeps them."""
        return ApiInstruments(self._metrics, name)

    def connections_changed(self, listener: str, count: int) -> None:
        """Record how many connections are open at a listener."""
        self._metrics.kafka.connections.labels(listener).set(count)
        # Created early, because Prometheus sees no increase in a new series.
        self._metrics.kafka.refused_connections.labels(listener)

    def connection_refused(self, listener: str) -> None:
        """Count a connection that was closed at once because of a limit."""
        self._metrics.kafka.refused_connections.labels(listener).inc()


def error_name(code: int) -> str:
    """Return Kafka's name of an error code, or its number if Ottla has no class for it."""
    kind = ERRORS_BY_CODE.get(code)
    return str(code) if kind is None else kind.name
