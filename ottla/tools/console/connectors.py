"""Connectors of Kafka Connect: their state and errors; pause, resume and restart.

A worker has no users. So the console shows connectors to users that may describe the cluster, and
changes them for those that may alter it.
"""

import asyncio
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.model.errors import InvalidRequestError, SecurityDisabledError
from ottla.tools.connect.errors import ConnectError, WorkerUnavailableError
from ottla.tools.connect.problems import all_warnings, progress_of, state_of
from ottla.tools.connect.reports import all_reports, report
from ottla.tools.connect.secrets import redact, secrets_directory
from ottla.tools.connect.worker_client import WorkerClient
from ottla.tools.console.forms import Question
from ottla.tools.console.page import Page, address

ANSWER_TIMEOUT_MS: Final = 5_000
"""A page that shows nothing for longer looks broken."""

REBALANCE_TIMEOUT_MS: Final = 3_000

ACTIONS: Final[Mapping[str, tuple[Callable[[WorkerClient, str], None], str]]] = {
    "pause": (WorkerClient.pause_connector, "was paused"),
    "resume": (WorkerClient.resume, "was resumed"),
    "restart": (WorkerClient.restart_all, "was restarted"),
}


class NoWorkerError(InvalidRequestError):
    """No worker of Kafka Connect responds."""


async def connectors_page(page: Page) -> Response:
    """List connectors, or show the one that the address names."""
    if name := page.request.query_params.get("name"):  # a name that a path cannot hold
        return await _connector_page(page, name)
    await (await page.admin()).describe_quorum()  # needs the same right
    try:
        reports = await _asked(
            page, lambda worker: all_reports(worker, secrets_directory(os.environ))
        )
    except NoWorkerError:
        reports = None
    return await page.render(
        "connectors.html",
        reports=reports,
        all_warnings=all_warnings,
        progress_of=progress_of,
        state_of=state_of,
        worker=redact(page.clients.connect_worker),
    )


async def connector_page(page: Page) -> Response:
    """Show a connector with its tasks and settings, without secrets."""
    return await _connector_page(page, page.path("connector"))


async def _connector_page(page: Page, name: str) -> Response:
    await (await page.admin()).describe_quorum()
    folder = secrets_directory(os.environ)
    found = await _asked(page, lambda worker: report(worker, worker.status(name), folder))
    return await page.render(
        "connector.html",
        connector=found.status,
        warnings=all_warnings(found),
        snapshot=found.snapshot,
        progress=progress_of(found),
        slot=found.slot,
        config=sorted(found.config.items()),
    )


async def change_connector(page: Page) -> Response:
    """Pause, resume or restart a connector."""
    form = await page.form()
    name, action = form.get("name", ""), form.get("action", "")
    if action not in ACTIONS:
        raise InvalidRequestError(f"action is {action!r}; use one of {', '.join(ACTIONS)}")
    await _check_may_alter(await page.admin())
    act, done = ACTIONS[action]
    state = (await _asked(page, lambda worker: worker.status(name))).connector.state
    says, back = [f"The connector {name} is {state.lower()}."], address("connectors", name)
    await page.confirm(Question(f"{action.capitalize()} {name}", says, [name, state], back))
    await _asked(page, lambda worker: act(worker, name))
    return page.go_to("connectors", name, done=f"The connector {name} {done}.")


async def _check_may_alter(admin: Admin) -> None:
    """Raise :exc:`AccessDeniedError` unless the user may alter the cluster."""
    with suppress(SecurityDisabledError):  # everybody may
        await admin.create_acls([])  # changes nothing, and needs that right


async def _asked[T](page: Page, ask: Callable[[WorkerClient], T]) -> T:
    """Ask the worker, in a thread: its client blocks."""
    worker = WorkerClient(
        page.clients.connect_worker,
        answer_timeout_ms=ANSWER_TIMEOUT_MS,
        rebalance_timeout_ms=REBALANCE_TIMEOUT_MS,
    )
    try:
        return await asyncio.to_thread(ask, worker)
    except WorkerUnavailableError as error:
        raise NoWorkerError(str(error)) from error
    except ConnectError as error:
        raise InvalidRequestError(str(error)) from error
