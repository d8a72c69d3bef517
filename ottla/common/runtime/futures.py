"""Futures whose exception may never be retrieved.

A task that waits for a future may be cancelled just as the future fails, which is common when a
broker stops. The event loop then warns that the exception was never retrieved, although nothing is
wrong: the waiting task has ended.
"""

import asyncio
from typing import Any


def may_go_unretrieved[F: "asyncio.Future[Any]"](future: F) -> F:
    """Have no warning logged if ``future`` fails and no task waits for it; return it."""
    future.add_done_callback(_retrieve)
    return future


def shield[T](work: asyncio.Future[T]) -> asyncio.Future[T]:
    """Return a future with the outcome of ``work``; cancelling it does not cancel ``work``.

    On Python 3.14, :func:`asyncio.shield` logs an error if the work fails after one waiter was
    cancelled, even if another waiter handles the failure or it may go unretrieved.
    """
    if work.done():
        return work
    waiter: asyncio.Future[T] = work.get_loop().create_future()

    def pass_on(_work: object) -> None:
        if waiter.done():
            _retrieve(work)
        elif work.cancelled():
            waiter.cancel()
        elif (error := work.exception()) is None:
            waiter.set_result(work.result())
        else:
            waiter.set_exception(error)

    work.add_done_callback(pass_on)
    waiter.add_done_callback(lambda _waiter: work.remove_done_callback(pass_on))
    return waiter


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
