"""The errors of :mod:`ottla.tables` that the client does not have."""

from collections.abc import Sequence

from ottla.client.errors import DeserializationError
from ottla.model.errors import OttlaError


class TableError(OttlaError):
    """A read or a query is invalid, or cannot give a complete result."""

    name = "TABLE_ERROR"


def raise_doubts(doubts: Sequence[str]) -> None:
    """Raise :exc:`TableError` if anything may make a result wrong. Each doubt names its remedy."""
    if doubts:
        raise TableError("\n".join(doubts))


class ColumnMismatchError(DeserializationError):
    """A valid record has a field that the columns lack, or a value that its column cannot hold."""

    name = "COLUMN_MISMATCH"

    is_learnable = False
    """Whether inferring the columns from this record too would make it fit."""
