"""Holds a task back until the caller's database transactions have committed.

A task may read any database, so it waits for every transaction that is open when it is enqueued.
Each gets a callback, and the last callback sends. Django drops the callback of a transaction or
savepoint that is rolled back, so that the task is never sent.

Connections belong to threads. ``aenqueue`` calls ``enqueue`` in the thread of the caller's queries.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from django.db import connections

from ottla.django.framework import base
from ottla.model.errors import OttlaError


def send_on_commit(send: Callable[[], None], result: base.TaskResult) -> None:
    """Call ``send`` after the last commit, or immediately outside of transactions."""
    uncommitted = _databases_in_transaction()

    def committed(alias: str) -> None:
        uncommitted.discard(alias)
        if uncommitted:
            return
        try:
            send()
        except OttlaError as error:
            error.add_note(
                f"The database transaction is committed, but sending its task "
                f"{result.task.module_path} (id {result.id}) failed. Its later tasks were not "
                "sent, and its later on_commit callbacks did not run."
            )
            raise

    if not uncommitted:
        send()
    for alias in uncommitted:
        connections[alias].on_commit(partial(committed, alias))


def _databases_in_transaction() -> set[str]:
    """Opens no connection. Omits manual transactions, whose commit runs no callbacks."""
    return {
        database.alias
        for database in connections.all(initialized_only=True)
        if database.in_atomic_block and database.commit_on_exit
    }
