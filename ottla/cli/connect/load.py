"""``ottla connect load``: adds a loader, and waits until it has caught up."""

import os
import time
from collections.abc import Mapping, Sequence
from typing import Final

from rich.markup import escape

from ottla.cli.connect.run import add, check_database, explained, refuse_remote_secrets
from ottla.cli.connect.snapshot import await_end
from ottla.cli.output import printable, say
from ottla.cli.status_line import StatusLine
from ottla.model import replacing
from ottla.model.wording import counted, named
from ottla.tools.connect import loaders
from ottla.tools.connect.errors import ClusterUnavailableError, ConnectError
from ottla.tools.connect.problems import FAILURES, problems_of
from ottla.tools.connect.reports import report
from ottla.tools.connect.secrets import secrets_directory, values_in
from ottla.tools.connect.tasks import RUNNING
from ottla.tools.connect.worker_client import WorkerClient

_LOOK_EVERY_S: Final = 1.0
_STANDSTILL_MAX_S: Final = 20.0
"""Long enough for a few retries."""

_COPYING_MAX_S: Final = 60.0
"""A table without a key may be copied again all the time."""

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
        with explained():
            letters = await_loaded(url, name).dead_letters
        print(f"{name} has loaded its topics, and follows their changes")
        if letters:
            say(
                f"warning: it has {counted(letters, 'dead letter')}; 'ottla connect dead-letters "
                f"{name}' lists them"
            )


def await_loaded(url: str, name: str, topic: str = "") -> loaders.Loads:
    """Wait for the records that the loader's topics have now, or only those of one."""
    client = WorkerClient(url)
    ends: dict[str, int] = {}
    copying: list[str] = []
    is_first = True
    ran_at_s = loaded_at_s = time.monotonic()
    try:
        with _Line() as line:
            while True:
                try:
                    unloaded = client.unloaded(name, ends).items() if ends or is_first else ()
                    is_first = False
                    ends = {it: end for it, end in unloaded if topic in {"", _topic_of(it)}}
                    loads, standstill = _state(client, name, topic)
                    copying = [each for each in loads.copying if topic in {"", each}]
                    loaded_at_s = time.monotonic() if ends else loaded_at_s
                    is_copying = copying and time.monotonic() - loaded_at_s < _COPYING_MAX_S
                    if not (ends or is_copying or standstill):
                        break
                except ClusterUnavailableError as error:
                    standstill = str(error)
                if not standstill:
                    ran_at_s = time.monotonic()
                elif time.monotonic() - ran_at_s > _STANDSTILL_MAX_S:
                    raise ConnectError(standstill)
                topics = sorted({*map(_topic_of, ends), *copying})
                line.update(escape(printable(standstill or f"loading {named(topics)}")))
                time.sleep(_LOOK_EVERY_S)
    except KeyboardInterrupt:
        say(_CONTINUES)
        raise
    return loads


def _topic_of(partition: str) -> str:
    return partition.rpartition("-")[0]


def _state(client: WorkerClient, name: str, topic: str) -> tuple[loaders.Loads, str]:
    """Return a loader's state, and why it cannot catch up, if it cannot."""
    found = report(client, client.status(name), secrets_directory(os.environ))
    loads = found.loads or loaders.Loads()
    stopped = {it: why for it, why in loads.stopped.items() if topic in {"", it}}
    found = replacing.replace(found, loads=replacing.replace(loads, stopped=stopped))
    problems = [text for kind, text in problems_of(found).items() if kind in FAILURES]
    if not problems and found.status.state != RUNNING:
        problems = [f"is {found.status.state.lower()}"]
    return loads, f"{name} {problems[0]}" if problems else ""
