"""The errors of parsing and comparing schemas."""

from __future__ import annotations

from ottla.model.errors import RefusedError, RetriableError


class InvalidSchemaError(RefusedError):
    """A schema cannot be parsed, or its references cannot be resolved."""


class SchemaLimitError(InvalidSchemaError):
    """A schema exceeds a limit on size, depth, references, time or memory."""


class SchemaLibraryMissingError(RefusedError):
    """The extra ``ottla[schemas]`` is not installed."""

    status = "FAILED_PRECONDITION"


class SchemaCheckerUnavailableError(RetriableError):
    """The process that checks schemas is overloaded, or could not be started."""
