"""A worker's thread that sends the tasks which other processes have left in the ``outbox``."""

import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from django.db import connections

from ottla.django.outbox import Outbox, Send, has_outbox

_log = logging.getLogger("ottla.django")

LOOK_INTERVAL_S: Final = 1

_RETRY_INTERVAL_S: Final = 10
"""The wait for a database that fails, or has no table yet."""

_ROWS_AT_ONCE: Final = 1_000
_STOP_TIMEOUT_S: Final = 2


@contextmanager
def watching_outboxes(backend: str, send: Send) -> Iterator[None]:
    """Meanwhile, send a backend's tasks. Each database has a thread, so none blocks another."""
    stopping = threading.Event()
    threads = [
        threading.Thread(
            target=_watch,
            args=(database, backend, send, stopping),
            name="ottla-outbox",
            daemon=True,
        )
        for database in connections
    ]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stopping.set()
        for thread in threads:
            thread.join(_STOP_TIMEOUT_S)


def _watch(database: str, backend: str, send: Send, stopping: threading.Event) -> None:
    pause_s, last_error = 0, ""
    while not stopping.wait(pause_s):
        pause_s = _RETRY_INTERVAL_S
        try:
            if has_outbox(database):
                pause_s = _send_due(Outbox(database), backend, send, stopping)
            last_error = ""
        except Exception as error:  # noqa: BLE001 -- a driver or a router may raise anything
            if str(error) != last_error:
                _log.warning("tasks may wait in ottla_outbox of database %s: %s", database, error)
            last_error = str(error)
        if pause_s == _RETRY_INTERVAL_S:
            connections.close_all()
    connections.close_all()


def _send_due(outbox: Outbox, backend: str, send: Send, stopping: threading.Event) -> int:
    """Return how long to wait before the next look."""
    count = 0
    for row in outbox.due(backend, _ROWS_AT_ONCE):
        if stopping.is_set() or not outbox.send(row, send):
            break
        count += 1
    return 0 if count == _ROWS_AT_ONCE else LOOK_INTERVAL_S
