"""The Prometheus metrics of ``ottla connect up``. Each scrape asks the worker."""

from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Final

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from ottla.tools.connect.problems import FAILURES, Problem, problems_of
from ottla.tools.connect.reports import Report, reports_for_checks

_OF_CONNECTORS: Final[Mapping[str, tuple[str, Callable[[Report], int | None]]]] = {
    "ottla_connect_is_failing": (
        "Whether the connector has failed, lost its database or slot, or stopped loading a table",
        lambda each: not FAILURES.isdisjoint(problems_of(each)),
    ),
    "ottla_connect_dead_letters": (
        "Records that the loader has set aside, and that are neither resent nor discarded",
        lambda each: each.loads.dead_letters if each.loads else None,
    ),
    "ottla_connect_retained_wal_bytes": (
        "Write-ahead log that PostgreSQL retains for the connector",
        lambda each: each.slot.retained_bytes if each.slot else None,
    ),
    "ottla_connect_is_retaining_too_much_wal": (
        "Whether the retained WAL exceeds ottla.wal.warning.bytes or half of PostgreSQL's limit",
        lambda each: Problem.WAL_RETAINED in problems_of(each),
    ),
    "ottla_connect_warnings": (
        "Warnings that a topic of the connector differs from its table",
        lambda each: len(each.warnings),
    ),
    "ottla_connect_is_snapshot_running": (
        "Whether the connector has an unfinished snapshot",
        lambda each: not each.snapshot.is_finished if each.snapshot else None,
    ),
    "ottla_connect_snapshot_rows": (
        "Rows that the connector's latest snapshot has copied",
        lambda each: each.snapshot.rows if each.snapshot else None,
    ),
}


class ConnectMetrics(Collector):
    """The metrics of the worker at ``url``, whose secrets are in ``folder``."""

    def __init__(self, url: str, folder: Path) -> None:
        self._url = url
        self._folder = folder

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield the current values."""
        reports = reports_for_checks(self._url, self._folder)
        yield GaugeMetricFamily(
            "ottla_connect_is_worker_up",
            "Whether the Kafka Connect worker responds",
            value=reports is not None,
        )
        for name, (description, value_of) in _OF_CONNECTORS.items():
            family = GaugeMetricFamily(name, description, labels=["connector"])
            for report in reports or ():
                if (value := value_of(report)) is not None:
                    family.add_metric([report.status.name], value)
            yield family
