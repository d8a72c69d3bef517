"""Collects what is lost of one value while it is written, such as NaN or microseconds.

Conversions are built once and shared by threads, so the collection is a context variable. Where
nothing collects them, a loss is a mismatch.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from ottla.schemas.codec.base import SchemaMismatchError

_collected: Final[ContextVar[dict[str, str] | None]] = ContextVar("losses", default=None)


@contextmanager
def tolerating_losses() -> Iterator[dict[str, str]]:
    """Yield the dictionary that receives the first loss of each field."""
    losses: dict[str, str] = {}
    token = _collected.set(losses)
    try:
        yield losses
    finally:
        _collected.reset(token)


def lose(field: str, reason: str) -> None:
    """Record a loss, or raise :exc:`SchemaMismatchError`. ``reason`` is logged: omit the value."""
    if (losses := _collected.get()) is None:
        raise SchemaMismatchError(reason, field)
    losses.setdefault(field, reason)


def are_losses_tolerated() -> bool:
    """Return whether :func:`lose` would record a loss."""
    return _collected.get() is not None


def has_losses() -> bool:
    """Return whether anything of the current value was lost."""
    return bool(_collected.get())


def path_to(parent: str, name: object) -> str:
    """Return the path of a field. All items of a list have the list's path."""
    return f"{parent}.{name!s:.100}" if parent else f"{name!s:.100}"
