"""The errors of parsing and comparing schemas."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from ottla.model.errors import RefusedError, RetriableError

_QUOTED_CHARACTERS_MAX: Final = 300
"""How much of a schema, or of a library's message about it, an error repeats."""

VALIDATION_ERRORS: Final = (re.error, OverflowError, ValueError)
"""What validating by a valid JSON schema raises if Python cannot evaluate a pattern or a number."""


class InvalidSchemaError(RefusedError):
    """A schema cannot be parsed, or its references cannot be resolved."""

    name = "INVALID_SCHEMA"


class SchemaLimitError(InvalidSchemaError):
    """A schema exceeds a limit on size, depth, references, time or memory."""


class SchemaLibraryMissingError(RefusedError):
    """The extra ``ottla[schemas]`` is not installed."""

    name, status = "SCHEMA_LIBRARY_MISSING", "FAILED_PRECONDITION"


class SchemaCheckerUnavailableError(RetriableError):
    """The process that checks schemas is overloaded, or could not be started."""

    name = "SCHEMA_CHECKER_UNAVAILABLE"


def abbreviated(text: str) -> str:
    """Return ``text``, truncated to fit into an error message."""
    return text if len(text) <= _QUOTED_CHARACTERS_MAX else f"{text[:_QUOTED_CHARACTERS_MAX]}..."


@contextmanager
def refusing_deep_recursion() -> Iterator[None]:
    """Reject schemas that are shallow as text, but whose types form too long a chain."""
    try:
        yield
    except RecursionError:
        raise SchemaLimitError(
            "the schema's types are nested too deeply; use fewer levels of nested types"
        ) from None


@contextmanager
def in_reference(name: str) -> Iterator[None]:
    """Attribute an error to the referenced schema in which it occurs."""
    try:
        yield
    except InvalidSchemaError as error:
        raise type(error)(f"in the reference {name!r}: {error}") from None
