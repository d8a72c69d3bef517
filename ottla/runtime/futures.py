"""Futures whose exception may never be retrieved.

A task that waits for a future may be cancelled just as the future fails, which is common when a
broker stops. The event loop then warns that the exception was never retrieved, although nothing is
wrong: the waiting task has ended.
"""

from __future__ import annotations

import asyncio
from typing import Any, TypeVar

F = TypeVar("F", bound="asyncio.Future[Any]")


def may_go_unretrieved(future: F) -> F:
    """Have no warning logged if ``future`` fails and no task waits for it; return it."""
    future.add_done_callback(_retrieve)
    return future


def drop_tracebacks(error: BaseException) -> None:
    """Free the frames of an error that has been reported, and of its causes.

    A frame that refers to the failed task or future closes a cycle, which keeps the request in
    memory until the next full garbage collection.
    """
    pending = [error]
    while pending:
        error = pending.pop()
        pending += {error.__cause__, error.__context__} - {None}  # type: ignore[arg-type]
        error.__traceback__ = error.__cause__ = error.__context__ = None


def _retrieve(future: asyncio.Future[Any]) -> None:
    if not future.cancelled():
        future.exception()
