"""Checks the headers that an application gives a record."""

from collections.abc import Iterable, Mapping
from typing import Any

from ottla.common.record.builder import Headers


def checked_headers(headers: object) -> Headers:
    """Return headers as the builder takes them; :exc:`TypeError` if they are anything else.

    A mistake found later, when the batch is built, would fail the whole batch.
    """
    checked: list[tuple[str, bytes | None]] = []
    for pair in _pairs(headers):
        if isinstance(pair, str):
            raise TypeError(f"header {pair!r} has no value; pass pairs of a name and a value")
        name, content = pair
        if not isinstance(name, str) or not (content is None or isinstance(content, (bytes, str))):
            raise TypeError(
                f"header {name!r} is {type(content).__name__}; a header's name must be str, and "
                "its value bytes, str or None"
            )
        checked.append((name, content.encode() if isinstance(content, str) else content))
    return checked


def _pairs(headers: object) -> Iterable[Any]:
    if isinstance(headers, (list, tuple)):  # Checks against the abstract classes are slow.
        return headers
    if isinstance(headers, (dict, Mapping)):
        return headers.items()
    if not isinstance(headers, Iterable) or isinstance(headers, (str, bytes)):
        raise TypeError(f"headers are {type(headers).__name__}; pass pairs of a name and a value")
    return headers
