"""The names of columns and tables, also for fields and topics whose own PostgreSQL cannot have."""

from collections.abc import Container
from hashlib import sha256
from typing import Final

NAME_BYTES_MAX: Final = 63
"""PostgreSQL would truncate a longer name."""

_SYSTEM_COLUMNS: Final = frozenset({"tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"})
_HASH_CHARACTERS: Final = 8


def quoted(name: str) -> str:
    """Return a name for a statement."""
    return '"' + name.replace('"', '""') + '"'


def column_name(field: str, reserved: Container[str] = ()) -> str:
    """Return the name of a field's column. ``reserved`` are those of the loader's own columns."""
    return _with_hash(field) if field in _SYSTEM_COLUMNS or field in reserved else legal_name(field)


def legal_name(name: str) -> str:
    """Return the name itself if a table or a schema can have it."""
    is_legal = 0 < len(name.encode()) <= NAME_BYTES_MAX and "\0" not in name
    return name if is_legal else _with_hash(name)


def _with_hash(name: str) -> str:
    """The hash keeps names apart that begin alike."""
    suffix = f"_{sha256(name.encode()).hexdigest()[:_HASH_CHARACTERS]}"
    start = name.replace("\0", "").encode()[: NAME_BYTES_MAX - len(suffix)]
    return start.decode(errors="ignore") + suffix
