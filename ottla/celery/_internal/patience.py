"""Decides who waits out an outage: a worker with Ottla's result backend, and nobody else.

Celery stores any error after a task's return as the task's failure. So a worker waits, both to
store results and to send the tasks that follow. The options' timeouts are meant for senders.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final

from celery._state import get_current_worker_task

from ottla.celery._internal import worker_hooks
from ottla.client.errors import DeliveryTimeoutError
from ottla.model.errors import OttlaError, OutcomeUnknownError, StorageError

_is_finishing: Final = ContextVar("is_finishing", default=False)


def running_task() -> Any:  # noqa: ANN401 -- Celery has no types
    """Return the task that a worker runs in this thread or greenlet, or ``None``."""
    task = get_current_worker_task()
    return None if task is None or task.request.is_eager else task


def is_in_worker() -> bool:
    """Return whether the caller is a task, or a worker's main process."""
    return worker_hooks.is_worker() or running_task() is not None


@contextmanager
def finishing() -> Iterator[None]:
    """Mark the steps after the end of a task, which only a worker's end may interrupt."""
    token = _is_finishing.set(is_in_worker())
    try:
        yield
    finally:
        _is_finishing.reset(token)


def is_finishing() -> bool:
    """Return whether a worker is inside :func:`finishing`."""
    return _is_finishing.get()


def waits_to_send() -> bool:
    """Return whether a publication outlasts an outage."""
    task = running_task()
    return is_finishing() or (task is not None and worker_hooks.is_ours(task.backend))


def lacks_space(error: OttlaError) -> bool:
    """Return whether a write has timed out because a disk rejects it."""
    return isinstance(error, StorageError) or isinstance(error.__cause__, StorageError)


def gives_up(error: OttlaError) -> bool:
    """A worker's loop waits only for outages, because it may be what frees a full disk."""
    from celery.worker import state  # noqa: PLC0415 -- only workers load it

    if _is_set(state.should_terminate):
        return True
    is_outage = error.retriable or isinstance(error, OutcomeUnknownError | DeliveryTimeoutError)
    may_wait = is_outage and not lacks_space(error) and not _is_set(state.should_stop)
    return running_task() is None and not may_wait


def _is_set(exit_code: object) -> bool:
    return exit_code is not None and exit_code is not False
