"""What commands and the console show of connectors: state, warnings and settings, no secrets.

A warning says how a copy differs from its source although the connector may be running. A task for
PostgreSQL stores its warnings among its offsets; for another cluster, the worker compares the
topics when it is asked.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ottla.connect import mirror, postgres, secrets
from ottla.connect.errors import ConnectError, UnknownConnectorError
from ottla.connect.tasks import ConnectorStatus
from ottla.connect.worker_client import WorkerClient
from ottla.model.replacing import replace

_AT_ONCE: Final = 8
"""Connectors that are asked about in parallel: an unavailable source takes seconds."""

_ADDED_EARLIER: Final = (
    "it was added by Ottla 0.2.0, so NULL arrives as the column's default and its tables are not "
    "checked; repeat its 'ottla connect add' with --replace"
)


@dataclass(frozen=True, slots=True)
class Report:
    """One connector."""

    status: ConnectorStatus
    warnings: Sequence[str]
    config: Mapping[str, str]


def all_reports(client: WorkerClient, folder: Path) -> list[Report]:
    """Return a report per connector, by name; ``folder`` holds the secrets."""

    def unless_removed(status: ConnectorStatus) -> Report | None:
        try:
            return report(client, status, folder)
        except UnknownConnectorError:
            return None

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        return [each for each in pool.map(unless_removed, client.statuses()) if each is not None]


def report(client: WorkerClient, status: ConnectorStatus, folder: Path) -> Report:
    """Return the report of the connector that has this status."""
    config = client.config(status.name)
    declared = client.password_keys(config.get("connector.class", ""))
    known = [*secrets.values_in(config, declared), *secrets.stored_values(folder)]
    connector, *tasks = (
        replace(part, reason=secrets.redact(part.reason, known)) for part in status.parts
    )
    return Report(
        replace(status, connector=connector, tasks=tasks),
        [secrets.redact(each, known) for each in _warnings(client, status.name, config)],
        secrets.hide(config, declared),
    )


def _warnings(client: WorkerClient, name: str, config: Mapping[str, str]) -> list[str]:
    try:
        if config.get("connector.class") == postgres.CLASS:
            return postgres.warnings_in(client.offsets(name))
        if mirror.copies_records(config):
            found = client.differences(name)
            return ["this worker cannot compare the topics' settings"] if found is None else found
    except ConnectError as error:
        return [f"cannot compare it with its source: {error}"]
    return [_ADDED_EARLIER] if postgres.is_from_earlier_version(config) else []
