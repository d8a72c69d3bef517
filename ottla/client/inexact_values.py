"""Sends the keys and values that the exact conversion has rejected, and logs what they lose.

Ordinary values never come here, so they pay nothing for it. The values of numpy and pandas become
Python's and are tried again. Then, without ``strict_values``, the format's tolerant writer decides.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Final

from ottla.schemas.codec.base import DecodingLimitError, Write
from ottla.schemas.codec.losses import tolerating_losses
from ottla.schemas.codec.numpy_values import without_numpy

SOURCES_MAX: Final = 1_000
FIELDS_MAX: Final = 100
"""Bound the warnings, and their memory: a dictionary may have new keys in every record."""

_log = logging.getLogger("ottla.values")
_warned: Final[dict[str, set[str]]] = {}


def write_again(
    value: object, error: Exception, source: str, exact: Write, tolerant: Write | None
) -> bytes:
    """Return the bytes of a value for which ``exact`` has raised ``error``, or raise."""
    if isinstance(error, DecodingLimitError | RecursionError):
        raise error
    if tolerant is None:
        if (plain := without_numpy(value)) is value:
            raise error
        return exact(plain)
    with logging_losses(source):
        if (plain := without_numpy(value)) is not value:
            with suppress(Exception):
                return exact(plain)
        return tolerant(plain)


@contextmanager
def logging_losses(source: str) -> Iterator[None]:
    """Tolerate losses, and unless the block fails, warn once per field of a class or subject."""
    with tolerating_losses() as losses:
        yield
    warn_once(source, losses)


def warn_once(source: str, losses: Mapping[str, str]) -> None:
    """Log the reason for each field, unless that was done. The whole value has the field ``""``."""
    if not losses or (source not in _warned and len(_warned) >= SOURCES_MAX):
        return
    warned = _warned.setdefault(source, set())
    for field, reason in losses.items():
        if field not in warned and len(warned) < FIELDS_MAX:
            warned.add(field)
            _log.warning(
                "%s: %s. %s; strict_values (--strict-values) rejects such values",
                f"field {field!r} of {source}" if field else source,
                reason,
                "This is logged once" if len(warned) < FIELDS_MAX else "No more fields are logged",
            )
