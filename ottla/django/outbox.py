"""Sends tasks from a table, so that a task exists if and only if its transaction has committed.

A process claims a row with a conditional update, sends the task, and deletes the row. Normally that
is the process which has enqueued the task. Rows that it leaves behind become due for any other.

If a sender dies after its claim, nobody knows whether the task is in the queue, so it is sent
again. Each *copy* has a number in a header, and workers run only the copy that starts first. They
agree on it through the row, which is therefore kept, without its value, if there are several
copies. A worker that starts the only copy deletes the row, so that no second one is sent.
"""

# ruff: noqa: ANN401 -- Django has no types

import logging
import time
from collections.abc import Callable, Iterable
from typing import Any, Final

from django.apps import apps
from django.db import DatabaseError, connections, router

from ottla.client.results import is_outage
from ottla.common.record.schedule_headers import DELAY_MAX_DAYS
from ottla.model.errors import InvalidConfigError, OttlaError

_log = logging.getLogger("ottla.django")

type Header = tuple[str, bytes]
type Send = Callable[[Any, Header], None]
"""Sends the task of a row, with the header that identifies this copy."""

HEAD_START_MS: Final = 1_000
"""For this time, a new row is left to the process that has written it."""

CLAIM_MS: Final = 10_000
"""After this time, a sender counts as dead. If it is only slow, the queue gets a second copy."""

REJECTED_PAUSE_MS: Final = 60_000
"""The wait after an error that needs an operator, such as a missing right."""

_SENT_KEPT_MS: Final = (DELAY_MAX_DAYS + 30) * 86_400_000
"""How long the row of a task with several copies is kept: longer than they can be scheduled."""

_HEADER: Final = "ottla.outbox"


class Outbox:
    """The table in one database."""

    def __init__(self, database: str) -> None:
        self._database = database
        self._rows = model().objects.using(database)

    def add(self, task_id: str, backend: str, queue_name: str, value: bytes) -> Any:
        """Store a task in the current transaction, and return its row."""
        names = {"id": task_id, "backend": backend, "queue_name": queue_name}
        try:
            return self._rows.create(**names, value=value, due_ms=_now_ms() + HEAD_START_MS)
        except DatabaseError as error:
            error.add_note(
                "A task that is enqueued in a transaction is stored in the table ottla_outbox. If "
                f"that is missing, run 'manage.py migrate --database {self._database}'."
            )
            raise

    def send(self, row: Any, send: Send) -> bool:
        """Send a row's task, unless another process does. Return false in an outage."""
        copy, unsent = row.sent_copies + 1, self._rows.filter(id=row.id, value__isnull=False)
        if not unsent.filter(sent_copies=copy - 1).update(
            sent_copies=copy, due_ms=_now_ms() + CLAIM_MS
        ):
            return True
        try:
            send(row, (_HEADER, f"{copy}:{self._database}".encode()))
        except OttlaError as error:
            unsent.filter(sent_copies=copy).update(
                sent_copies=copy if getattr(error, "may_be_stored", False) else copy - 1,
                due_ms=_now_ms() + (0 if is_outage(error) else REJECTED_PAUSE_MS),
                error=str(error),
            )
            level = logging.WARNING if is_outage(error) else logging.ERROR
            _log.log(level, "task %s waits in the table ottla_outbox: %s", row.id, error)
            return not is_outage(error)
        self._mark_sent(row.id)
        return True

    def due(self, backend: str, limit: int) -> Iterable[Any]:
        """Yield the rows that other processes have left behind, and delete expired ones."""
        due = self._rows.filter(backend=backend, due_ms__lte=_now_ms())
        for task_id in list(due.order_by("due_ms").values_list("id", flat=True)[:limit]):
            if (row := due.filter(id=task_id).first()) and row.value is None:
                row.delete()
            elif row:
                yield row

    def unsent(self, task_id: str, backend: str) -> Any:
        """Return the row of a task that may not be in its queue yet; ``None`` if there is none."""
        return self._rows.filter(id=task_id, backend=backend, value__isnull=False).first()

    def start(self, task_id: str, copy: int) -> bool:
        """Return whether this copy of a task is the one that runs."""
        row = self._rows.filter(id=task_id)
        if not row.exists():
            return True
        row.filter(started_copy=0).update(started_copy=copy)
        self._mark_sent(task_id)
        return row.values_list("started_copy", flat=True).first() in {None, copy}

    def _mark_sent(self, task_id: str) -> None:
        row = self._rows.filter(id=task_id)
        if not row.filter(sent_copies__lte=1).delete()[0]:
            row.update(value=None, error="", due_ms=_now_ms() + _SENT_KEPT_MS)


def is_duplicate(task_id: str, headers: Iterable[tuple[str, bytes | None]]) -> bool:
    """Return whether a job repeats a task that has started from another record."""
    copy, _, database = (dict(headers).get(_HEADER) or b"").decode(errors="replace").partition(":")
    if not copy.isdecimal() or database not in connections or not has_outbox(database):
        return False  # A worker may have other databases than the sender.
    return not Outbox(database).start(task_id, int(copy))


def unsent_row(task_id: str, backend: str) -> Any:
    """Return the row of a task that waits in any database; ``None`` if there is none."""
    databases = filter(has_outbox, connections) if apps.is_installed("ottla.django") else ()
    return next(filter(None, (Outbox(each).unsent(task_id, backend) for each in databases)), None)


def model() -> Any:
    """Return the model, which cannot be imported while Django loads this package."""
    if not apps.is_installed("ottla.django"):
        raise InvalidConfigError(
            "a task that is enqueued in a transaction needs the table ottla_outbox; add "
            "'ottla.django' to INSTALLED_APPS, and run 'manage.py migrate'"
        )
    return apps.get_model("ottla", "OutboxTask")


_databases_with_table: Final[set[str]] = set()


def has_outbox(database: str) -> bool:
    """Return whether a database has the table. Until it has, each call asks the database."""
    if database not in _databases_with_table and may_have_outbox(database):
        tables = connections[database].introspection.table_names()
        if "ottla_outbox" in tables:
            _databases_with_table.add(database)
    return database in _databases_with_table


def may_have_outbox(database: str) -> bool:
    """Return whether ``migrate`` creates the table in a database."""
    is_configured = connections.settings[database]["ENGINE"] != "django.db.backends.dummy"
    return is_configured and bool(router.allow_migrate_model(database, model()))


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
