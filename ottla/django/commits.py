"""Stores a task in the caller's database transaction, and sends it when that has committed.

A task may read any database, so it waits for every transaction that is open when it is enqueued.
Each gets a callback, and the last callback sends. Django drops the callback of a transaction or
savepoint that is rolled back, and the database drops the row. Several databases cannot commit
together, so their task is stored only after the last commit.

Connections belong to threads. ``aenqueue`` calls ``enqueue`` in the thread of the caller's queries.
"""

# ruff: noqa: ANN401 -- Django has no types

import logging
import time
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from django.db import Error as DatabaseError
from django.db import connections, router

from ottla.django.outbox import Outbox, Send, may_have_outbox, model

_log = logging.getLogger("ottla.django")

OUTAGE_PAUSE_S: Final = 5
"""After an outage was noticed, commits do not wait for the cluster for this long."""

_LEFT_BEHIND_MAX: Final = 20
"""Of other processes' tasks, a commit sends this many, so that its request stays quick."""

_LOOK_INTERVAL_S: Final = 1


class Commits:
    """Sends the tasks of one backend in one process after their commits. It is thread-safe."""

    def __init__(self) -> None:
        self._resume_s = self._next_look_s = 0.0

    def enqueue(self, add: Callable[[Outbox], Any], send: Send) -> bool:
        """Have a task stored with ``add``; return false if no transaction is open."""
        uncommitted, manual = _open_transactions()
        databases = uncommitted or manual
        is_atomic = len(databases) == 1 and may_have_outbox(min(databases))
        if not (uncommitted or is_atomic):
            return False
        outbox = Outbox(min(databases) if is_atomic else router.db_for_write(model()))
        row = add(outbox) if is_atomic else None

        def committed(alias: str) -> None:
            uncommitted.discard(alias)
            if not uncommitted:
                self._send(outbox, row or add(outbox), send)

        for alias in uncommitted:
            connections[alias].on_commit(partial(committed, alias))
        return True

    def _send(self, outbox: Outbox, row: Any, send: Send) -> None:
        """The task is safe, so no failure is raised to a caller whose transaction has committed."""
        if time.monotonic() < self._resume_s:
            return
        try:
            is_available = outbox.send(row, send)
            if is_available and time.monotonic() >= self._next_look_s:
                self._next_look_s = time.monotonic() + _LOOK_INTERVAL_S
                others = outbox.due(row.backend, _LEFT_BEHIND_MAX)
                is_available = all(outbox.send(each, send) for each in others)
        except DatabaseError as error:
            _log.warning("task %s may wait in the table ottla_outbox: %s", row.id, error)
            return
        if not is_available:
            self._resume_s = time.monotonic() + OUTAGE_PAUSE_S


def _open_transactions() -> tuple[set[str], set[str]]:
    """Return the databases in ``atomic`` blocks, and those whose commit runs no callbacks."""
    atomic, manual = set(), set()
    for database in connections.all(initialized_only=True):
        if database.in_atomic_block and database.commit_on_exit:
            atomic.add(database.alias)
        elif database.connection is not None and not database.autocommit:
            manual.add(database.alias)
    return atomic, manual
