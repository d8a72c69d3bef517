"""``ottla connect snapshot``: requests a snapshot, and shows its progress until it has finished."""

import os
import time
import uuid
from collections.abc import Callable, Sequence
from typing import Final

from rich.markup import escape

from ottla.cli.connect.run import explained
from ottla.cli.output import printable, say
from ottla.cli.status_line import StatusLine
from ottla.tools.connect import postgres
from ottla.tools.connect.errors import ConnectError, UnknownConnectorError
from ottla.tools.connect.reports import report
from ottla.tools.connect.secrets import secrets_directory
from ottla.tools.connect.snapshots import (
    REQUEST,
    Snapshot,
    predates_progress,
    snapshot_in,
    with_request,
)
from ottla.tools.connect.tasks import RUNNING, ConnectorStatus
from ottla.tools.connect.worker_client import WorkerClient

_LOOK_EVERY_S: Final = 1.0
_STANDSTILL_MAX_S: Final = 120.0
"""Long enough for a killed worker or a failed task to be restarted."""

_CONTINUES: Final = "the snapshot continues whenever the connector runs"


class _Line(StatusLine):
    first_text = "starting the snapshot"


def request(url: str, name: str, tables: Sequence[str], *, wait: bool) -> None:
    """Have a connector copy these tables again, or all of them."""
    _start(url, name, tables)
    if wait:
        await_end(url, name)
    else:
        print(f"{name} has started the snapshot; 'ottla connect list' shows its progress")


def take(url: str, name: str, tables: Sequence[str]) -> None:
    """Have a connector copy these tables again, and wait for that without printing a result."""
    _start(url, name, tables)
    _follow(WorkerClient(url), name, lambda now: now.is_finished)


def _start(url: str, name: str, tables: Sequence[str]) -> None:
    client, request_id = WorkerClient(url), uuid.uuid4().hex
    with explained():
        config = client.config(name)
        if config.get("connector.class") != postgres.CLASS:
            raise ConnectError(
                f"connector {name} does not use Ottla's plugin for PostgreSQL; only one that was "
                "added, or replaced, with --from postgres://... takes snapshots"
            )
        found = report(client, client.status(name), secrets_directory(os.environ))
        if standstill := standstill_of(found.status):
            raise ConnectError(f"{standstill}; a snapshot needs a running connector")
        latest = snapshot_in(client.offsets(name))
        if latest is not None and latest.is_initial and not latest.is_finished:
            # A request restarts the task, and with it the initial snapshot.
            say(f"waiting for the initial snapshot of {name}, which is {printable(str(latest))}")
            _follow(client, name, lambda now: now.is_finished, "no other snapshot was requested")
            config = client.config(name)
        config = with_request(config, request_id, tables)
        problems = client.check_snapshot(name, config)
        if problems is None:
            problems = ["the worker has no plugin that takes snapshots; upgrade and restart it"]
        if problems:
            raise ConnectError(f"{'; '.join(problems)}; nothing was changed")
        client.configure(name, config)

        def is_accepted(now: Snapshot) -> bool:
            if now.request != request_id and client.config(name).get(REQUEST) != request_id:
                raise ConnectError(f"another command changed {name} at the same time; retry")
            return now.request == request_id

        _follow(client, name, is_accepted)


def await_end(url: str, name: str) -> None:
    """Wait until the latest snapshot has finished, and print its result."""
    client = WorkerClient(url)
    with explained():
        if predates_progress(client.offsets(name)):
            print(f"the snapshot of {name} finished with an earlier version of Ottla")
            return
        snapshot = _follow(client, name, lambda now: now.is_finished)
        if snapshot.failure:
            raise ConnectError(f"the snapshot of {name} {snapshot}")
        warnings = report(client, client.status(name), secrets_directory(os.environ)).warnings
    print(f"the snapshot of {name} {snapshot}")
    for warning in warnings:
        say(f"warning: {printable(warning)}")


def _follow(
    client: WorkerClient,
    name: str,
    is_reached: Callable[[Snapshot], bool],
    otherwise: str = _CONTINUES,
) -> Snapshot:
    """Show the progress until it meets a condition, for as long as the connector runs."""
    ran_at_s = time.monotonic()
    try:
        with _Line() as line:
            while True:
                snapshot, standstill = _look(client, name)
                if snapshot is not None and is_reached(snapshot):
                    return snapshot
                if not standstill:
                    ran_at_s = time.monotonic()
                elif time.monotonic() - ran_at_s > _STANDSTILL_MAX_S:
                    raise ConnectError(f"{standstill}; {otherwise}")
                if snapshot is not None and not snapshot.is_finished:
                    line.update(escape(printable(standstill or f"snapshot {snapshot}")))
                time.sleep(_LOOK_EVERY_S)
    except KeyboardInterrupt:
        say(otherwise)
        raise


def _look(client: WorkerClient, name: str) -> tuple[Snapshot | None, str]:
    """Return the progress, and the reason if it cannot advance."""
    try:
        found = report(client, client.status(name), secrets_directory(os.environ))
    except UnknownConnectorError:
        raise
    except ConnectError as error:
        return None, str(error)
    standstill = standstill_of(found.status) or (found.slot.error if found.slot else "")
    if found.snapshot is None:
        return None, standstill or f"connector {name} reports no snapshot"
    return found.snapshot, standstill


def standstill_of(status: ConnectorStatus) -> str:
    """Return why a connector does not run; nothing if it does."""
    if status.reason:
        return f"connector {status.name} has failed: {status.reason}"
    return "" if status.state == RUNNING else f"connector {status.name} is {status.state.lower()}"
