"""What commands and the console show of connectors: state, warnings and settings, no secrets.

A warning says how a copy differs from its source although the connector may be running. A task for
PostgreSQL stores its warnings among its offsets; for another cluster, the worker compares the
topics when it is asked.
"""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from ottla.model.replacing import replace
from ottla.tools.connect import loaders, mirror, postgres, secrets
from ottla.tools.connect.errors import ConnectError, UnaddressableNameError, UnknownConnectorError
from ottla.tools.connect.positions import Commit
from ottla.tools.connect.snapshots import Snapshot, snapshot_in
from ottla.tools.connect.table_warnings import warnings_in
from ottla.tools.connect.tasks import ConnectorStatus
from ottla.tools.connect.worker_client import WorkerClient

_AT_ONCE: Final = 8
"""Connectors that are asked about in parallel: an unavailable source takes seconds."""

_CHECK_TIMEOUT_MS: Final = 5_000
"""Longer than the worker waits for a database, and shorter than Prometheus waits for a scrape."""


@dataclass(frozen=True, slots=True)
class Report:
    """One connector."""

    status: ConnectorStatus
    warnings: Sequence[str]
    config: Mapping[str, str]
    snapshot: Snapshot | None = None
    slot: postgres.Slot | None = None
    commits: Sequence[Commit] = ()
    loads: loaders.Loads | None = None


def all_reports(
    client: WorkerClient, folder: Path, *, compares_topics: bool = True
) -> list[Report]:
    """Return a report per connector, by name; ``folder`` holds the secrets.

    Comparing the topics of another cluster is too slow for checks that repeat.
    """

    def unless_removed(status: ConnectorStatus) -> Report | None:
        try:
            return report(client, status, folder, compares_topics=compares_topics)
        except UnknownConnectorError:
            return None

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        return [each for each in pool.map(unless_removed, client.statuses()) if each is not None]


def reports_for_checks(url: str, folder: Path) -> list[Report] | None:
    """Return the reports for health checks and metrics; ``None`` if the worker does not respond."""
    client = WorkerClient(
        url, answer_timeout_ms=_CHECK_TIMEOUT_MS, rebalance_timeout_ms=_CHECK_TIMEOUT_MS
    )
    try:
        return all_reports(client, folder, compares_topics=False)
    except ConnectError:
        return None


def report(
    client: WorkerClient, status: ConnectorStatus, folder: Path, *, compares_topics: bool = True
) -> Report:
    """Return the report of the connector that has this status."""
    name = status.name
    warnings: list[str] = []
    try:
        config = client.config(name)
    except UnaddressableNameError as error:
        config, warnings = client.listed(name)["info"]["config"], [str(error)]
    declared = client.password_keys(config.get("connector.class", ""))
    known = [*secrets.values_in(config, declared), *secrets.stored_values(folder)]

    def redacted(text: str) -> str:
        return secrets.redact(text, known)

    snapshot = slot = loads = None
    commits: list[Commit] = []
    try:
        if postgres.reads_postgres(config):
            slot = _slot(client, name, config)
        if config.get("connector.class") == postgres.CLASS:
            offsets = client.offsets(name)
            warnings, snapshot = warnings_in(offsets), snapshot_in(offsets)
        elif loaders.is_loader(config):
            loads = _loads(client, name, redacted)
        elif mirror.copies_groups(config):
            commits = client.commits(name)
        elif compares_topics and mirror.copies_records(config):
            found = client.differences(name)
            warnings = (
                ["this worker cannot compare the topics' settings"] if found is None else found
            )
    except ConnectError as error:
        warnings.append(f"cannot compare it with its source: {error}")
    if snapshot is not None:
        snapshot = replace(
            snapshot, phase=redacted(snapshot.phase), failure=redacted(snapshot.failure)
        )
    connector, *tasks = (replace(part, reason=redacted(part.reason)) for part in status.parts)
    return Report(
        replace(status, connector=connector, tasks=tasks),
        list(map(redacted, warnings)),
        secrets.hide(config, declared),
        snapshot,
        None if slot is None else replace(slot, error=redacted(slot.error)),
        commits,
        loads,
    )


def _loads(client: WorkerClient, name: str, redacted: Callable[[str], str]) -> loaders.Loads:
    loads = msgspec.convert(client.loads(name) or {}, loaders.Loads)
    stopped = {topic: redacted(reason) for topic, reason in loads.stopped.items()}
    return replace(loads, stopped=stopped, error=redacted(loads.error))


def _slot(client: WorkerClient, name: str, config: Mapping[str, str]) -> postgres.Slot | None:
    found = client.slot(name)
    if found is None:
        return None
    found["warning_bytes"] = postgres.wal_warning_bytes(config)
    return msgspec.convert(found, postgres.Slot)
