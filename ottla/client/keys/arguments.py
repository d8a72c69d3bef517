"""Checks the arguments of ``Keys`` for the mistakes that would silently do something else."""

import operator
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from ottla.model.keys import ABSENT, OFFSET_MAX, REQUEST_KEY_BYTES_MAX

FOREVER_S: Final = 1e9
"""Thirty years, which every event loop's timers can express."""


def checked_offset(name: str, given: Any) -> int:  # noqa: ANN401 -- whatever was passed
    """Return an offset or ``ABSENT``; raise :exc:`TypeError` or :exc:`ValueError`."""
    remedy = "pass a record's offset, or ABSENT for a key that has no record"
    if isinstance(given, bool) or not hasattr(given, "__index__"):
        shown = given if isinstance(given, bool | None) else f"of type {type(given).__name__}"
        raise TypeError(f"{name} is {shown}; {remedy}")
    if not ABSENT <= (offset := operator.index(given)) <= OFFSET_MAX:
        raise ValueError(f"{name} is {offset}; {remedy}")
    return offset


def checked_list(name: str, given: object, remedy: str) -> list[Any]:
    """Return the items, unless this is one value that happens to be iterable."""
    is_value = isinstance(given, str | bytes | bytearray | memoryview | Mapping) or any(
        hasattr(type(given), mark) for mark in ("_fields", "model_fields")
    )
    if is_value or not isinstance(given, Iterable):
        raise TypeError(f"{name} is of type {type(given).__name__}; pass a list, or {remedy}")
    return list(given)


def checked_timeout_s(timeout: object) -> float:
    """Return the seconds of a wait. A negative number, such as the rest of a deadline, is 0."""
    if isinstance(timeout, bool) or not isinstance(timeout, int | float | None):
        raise TypeError(f"timeout is {timeout!r}; pass seconds, or None to wait without a limit")
    return FOREVER_S if timeout is None else min(max(0, timeout), FOREVER_S)


def in_requests(keys: Iterable[bytes], count_max: int) -> Iterator[list[bytes]]:
    """Divide keys into lists that each fit one request."""
    some: list[bytes] = []
    size_bytes = 0
    for key in keys:
        if some and (len(some) == count_max or size_bytes + len(key) > REQUEST_KEY_BYTES_MAX):
            yield some
            some, size_bytes = [], 0
        some.append(key)
        size_bytes += len(key)
    if some:
        yield some
