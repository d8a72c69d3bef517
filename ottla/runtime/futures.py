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


def _retrieve(future: asyncio.Future[Any]) -> None:
    if not future.cancelled():
        future.exception()
