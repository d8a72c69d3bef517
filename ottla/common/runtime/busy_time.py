"""How long a request keeps the event loop busy, without the time in which it waits."""

import time
from collections.abc import Awaitable, Callable, Generator
from types import coroutine
from typing import Any


@coroutine
def measured[T](awaitable: Awaitable[T], spend: Callable[[float], None]) -> Generator[Any, Any, T]:
    """Await something; ``spend`` gets the microseconds of each of its steps."""
    steps = awaitable if isinstance(awaitable, Generator) else awaitable.__await__()
    error: BaseException | None = None
    while True:
        began_s = time.perf_counter()
        try:
            waits_for = next(steps) if error is None else steps.throw(error)
        except StopIteration as end:
            result: T = end.value
            return result
        finally:
            spend((time.perf_counter() - began_s) * 1_000_000)
        try:
            yield waits_for
            error = None
        except GeneratorExit:
            steps.close()
            raise
        except BaseException as thrown:  # noqa: BLE001 -- it is the awaited's, as with ``await``
            error = thrown
