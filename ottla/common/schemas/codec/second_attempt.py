"""Writes the keys and values that the exact conversion has rejected, if they keep their meaning.

Ordinary values never come here, so they pay nothing for it. The values of numpy and pandas become
Python's and are tried again. Then the format's tolerant writer decides.
"""

from contextlib import suppress

from ottla.common.schemas.codec.base import DecodingLimitError, Write
from ottla.common.schemas.codec.numpy_values import without_numpy


def write_again(value: object, error: Exception, exact: Write, tolerant: Write) -> bytes:
    """Return the bytes of a value for which ``exact`` has raised ``error``, or raise."""
    if isinstance(error, DecodingLimitError | RecursionError):
        raise error
    if (plain := without_numpy(value)) is not value:
        with suppress(Exception):
            return exact(plain)
    return tolerant(plain)
