"""Runs the checks of ``ottla doctor`` for the overview, and adds failed connectors.

The checks read all topics and groups, so their result is cached per user. They run again when the
user loads the page, when brokers or replicas change, and otherwise at a pace set by their cost.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Hashable, Sequence
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.connect.errors import ConnectError
from ottla.connect.reports import report
from ottla.connect.secrets import redact, secrets_directory
from ottla.connect.tasks import FAILED
from ottla.connect.worker_client import PORT_DEFAULT, WorkerClient
from ottla.console.group_rows import GroupRow, group_row, sorted_rows
from ottla.console.pace import topics_pause_ms
from ottla.health.checks import examine
from ottla.health.collect import Collector
from ottla.health.facts import Facts
from ottla.health.finding import Finding, Severity
from ottla.health.group_watch import WATCH_MS, GroupWatch
from ottla.model.errors import OttlaError

FRESH_S: Final = 1.0
"""A page load reuses a result that is younger."""

WAIT_S: Final = 4.0
"""After this time a page is sent with the last result, and says that checks are running."""

WORKER_TIMEOUT_MS: Final = 2_000
FAILED_CONNECTORS_MAX: Final = 20

_DEFAULT_WORKER: Final = f"http://127.0.0.1:{PORT_DEFAULT}"


class Result(NamedTuple):
    """One run of the checks."""

    at_ms: int
    findings: Sequence[Finding]
    """The most serious first."""
    unseen: Sequence[str]
    groups: Sequence[GroupRow]
    """Those that need attention first."""


class Checkup:
    """The checks of one user."""

    def __init__(self, admin: Admin, watch: GroupWatch, connect_worker: str) -> None:
        self._admin = admin
        self._watch = watch
        self._connect_worker = connect_worker
        self._result: Result | None = None
        self._state: Hashable = None
        self._finished_s = self._due_s = 0.0
        self._running: asyncio.Task[None] | None = None

    async def result(self, state: Hashable, *, is_refresh: bool) -> tuple[Result | None, bool]:
        """Return the latest result, and whether it is outdated while the checks still run.

        A change of ``state`` outdates a result.
        """
        now_s = time.monotonic()
        is_outdated = state != self._state or (
            not is_refresh and now_s > self._finished_s + FRESH_S
        )
        if (is_outdated or now_s >= self._due_s) and (not self._running or self._running.done()):
            self._running = asyncio.create_task(self._run(state))
        if not is_outdated or self._running is None:
            return self._result, False
        running = self._running
        await asyncio.wait((running,), timeout=WAIT_S)
        return self._result, not running.done() or state != self._state

    async def _run(self, state: Hashable) -> None:
        began_s = time.process_time()
        collector = Collector(self._admin, watch=self._watch)
        try:
            facts = await collector.collect()
        except OttlaError:  # the page's own requests report the same error
            self._state = None
            return
        findings = [*examine(facts), *await self._connectors(facts)]
        pause_ms = topics_pause_ms(time.process_time() - began_s)
        if self._result is None and any(seen.needs_second_look for _, seen in collector.groups):
            pause_ms = WATCH_MS  # soon tells a stuck group from a slow one
        self._result = Result(
            facts.now_ms,
            sorted(findings, key=lambda each: each.severity),
            facts.unseen,
            sorted_rows([group_row(lag, seen, facts.now_ms) for lag, seen in collector.groups]),
        )
        self._state, self._finished_s = state, time.monotonic()
        self._due_s = self._finished_s + pause_ms / 1000

    async def _connectors(self, facts: Facts) -> Sequence[Finding]:
        """Ask the worker if one is configured, or if a worker has used this cluster."""
        is_configured = self._connect_worker not in ("", _DEFAULT_WORKER)
        is_used = any(group.protocol_type == "connect" for group in facts.groups)
        # Seeing connectors takes the same right as describing the quorum.
        if facts.quorum is None or not (is_configured or is_used):
            return ()
        try:
            return await asyncio.to_thread(_failed_connectors, self._connect_worker)
        except ConnectError:
            return [
                Finding(
                    severity=Severity.WARNING if is_configured else Severity.NOTE,
                    check="connectors",
                    problem=f"The Kafka Connect worker at {redact(self._connect_worker)} does not "
                    "respond, so connectors were not checked.",
                    remedy="Start the worker, or set http.console.connect.worker to its address.",
                )
            ]


def _failed_connectors(url: str) -> list[Finding]:
    worker = WorkerClient(
        url, answer_timeout_ms=WORKER_TIMEOUT_MS, rebalance_timeout_ms=WORKER_TIMEOUT_MS
    )
    failed = [each for each in worker.statuses() if each.state == FAILED][:FAILED_CONNECTORS_MAX]
    return [
        Finding(
            severity=Severity.ERROR,
            check="connectors",
            problem=f"Connector {each.name} has failed: "
            f"{report(worker, each, secrets_directory(os.environ)).status.reason}",
            remedy="Fix the cause, then restart the connector.",
            connector=each.name,
        )
        for each in failed
    ]
