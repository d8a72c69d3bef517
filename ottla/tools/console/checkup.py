"""Runs the checks of ``ottla doctor`` for the overview, and for long lists of groups and queues.

The checks read all topics and groups, so their result is cached per user. They run again when the
user loads the page, when brokers or replicas change, and otherwise at a pace set by their cost.
"""

import asyncio
import time
from collections.abc import Hashable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.model.errors import OttlaError
from ottla.tools.console.group_rows import GroupRow, group_row, sorted_rows
from ottla.tools.console.pace import topics_pause_ms
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from ottla.tools.health.finding import Finding
from ottla.tools.health.group_watch import WATCH_MS, GroupWatch

FRESH_S: Final = 1.0
"""A page load reuses a result that is younger."""

WAIT_S: Final = 4.0
"""The time after which a page is sent with the last result, saying that checks are running."""


class Result(NamedTuple):
    """One run of the checks."""

    at_ms: int
    findings: Sequence[Finding]
    """The findings, the most serious first."""
    unseen: Sequence[str]
    groups: Sequence[GroupRow]
    """The rows of the groups, starting with those that need attention."""
    group_errors: Mapping[str, OttlaError]
    """Why the other groups were not measured."""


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

    async def latest(self, *, is_refresh: bool) -> Result | None:
        """Return a result for a page that does not watch the brokers."""
        return (await self.result(self._state, is_refresh=is_refresh))[0]

    async def _run(self, state: Hashable) -> None:
        began_s = time.process_time()
        collector = Collector(self._admin, watch=self._watch, connect_worker=self._connect_worker)
        try:
            facts = await collector.collect()
        except OttlaError:  # the page's own requests report the same error
            self._state = None
            return
        findings = examine(facts)
        pause_ms = topics_pause_ms(time.process_time() - began_s)
        if self._result is None and any(seen.needs_second_look for _, seen in collector.groups):
            pause_ms = WATCH_MS  # soon tells a stuck group from a slow one
        self._result = Result(
            facts.now_ms,
            findings,
            facts.unseen,
            sorted_rows([group_row(lag, seen, facts.now_ms) for lag, seen in collector.groups]),
            collector.group_errors,
        )
        self._state, self._finished_s = state, time.monotonic()
        self._due_s = self._finished_s + pause_ms / 1000
