"""``ottla connect load``: adds a loader, and waits until it has caught up."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from typing import Final

from rich.markup import escape

from ottla.cli.connect.run import add, check_database, explained, refuse_remote_secrets
from ottla.cli.connect.snapshot import await_end
from ottla.cli.output import printable, say
from ottla.cli.status_line import StatusLine
from ottla.connect import loaders
from ottla.connect.errors import ClusterUnavailableError, ConnectError
from ottla.connect.problems import FAILURES, problems_of
from ottla.connect.reports import report
from ottla.connect.secrets import secrets_directory, values_in
from ottla.connect.tasks import RUNNING
from ottla.connect.worker_client import WorkerClient
from ottla.model.wording import named

_LOOK_EVERY_S: Final = 1.0
_STANDSTILL_MAX_S: Final = 20.0
"""Long enough for a few retries."""

_CONTINUES: Final = "loading continues whenever that is possible"


class _Line(StatusLine):
    first_text = "loading"


def config_of(
    destination: str, *, schema: str = "", key: Sequence[str] = (), registry: str = ""
) -> dict[str, str]:
    """Return the settings of a loader, without its topics."""
    with explained():
        return loaders.destination_config(
            destination, os.environ, schema=schema, key=key, registry=registry
        )


def tables_of(url: str, connector: str, config: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that make a loader load the tables of an existing connector."""
    with explained():
        return loaders.tables_config(connector, WorkerClient(url).config(connector), config)


def name_beside(connector: str) -> str:
    """Return the name of the loader that is added together with a connector."""
    return f"{connector}-load"


def beside(url: str, connector: str, source: Mapping[str, str], destination: str) -> dict[str, str]:
    """Return the checked settings of a loader for a connector that is about to be added."""
    config, client = config_of(destination), WorkerClient(url)
    with explained(known := values_in(config)):
        config |= loaders.tables_config(connector, source, config)
        refuse_remote_secrets(client, known)
        check_database(client, name_beside(connector), config)
    return config


def add_loader(
    url: str, name: str, config: Mapping[str, str], *, replace: bool, wait: bool
) -> None:
    """Add a loader. It may wait for the connector's snapshot, and then for the loader."""
    add(url, name, config, replace=replace)
    if wait:
        if connector := config.get(loaders.CONNECTOR):
            await_end(url, connector)
        _await_loaded(url, name)


def _await_loaded(url: str, name: str) -> None:
    """Wait for the records that the topics have now."""
    client = WorkerClient(url)
    ends: dict[str, int] = {}
    ran_at_s = time.monotonic()
    try:
        with explained(), _Line() as line:
            while True:
                try:
                    standstill = _standstill(client, name)
                    if not (ends := client.unloaded(name, ends)) and not standstill:
                        break
                except ClusterUnavailableError as error:
                    standstill = str(error)
                if not standstill:
                    ran_at_s = time.monotonic()
                elif time.monotonic() - ran_at_s > _STANDSTILL_MAX_S:
                    raise ConnectError(standstill)
                topics = sorted({each.rpartition("-")[0] for each in ends})
                line.update(escape(printable(standstill or f"loading {named(topics)}")))
                time.sleep(_LOOK_EVERY_S)
    except KeyboardInterrupt:
        say(_CONTINUES)
        raise
    print(f"{name} has loaded its topics, and follows their changes")


def _standstill(client: WorkerClient, name: str) -> str:
    """Return why the loader cannot catch up; nothing if it can."""
    found = report(client, client.status(name), secrets_directory(os.environ))
    problems = [text for kind, text in problems_of(found).items() if kind in FAILURES]
    if not problems and found.status.state != RUNNING:
        problems = [f"is {found.status.state.lower()}"]
    return f"{name} {problems[0]}" if problems else ""
