"""Marks a data directory's broker as always requiring inter-broker authentication.

The mark is a line in ``meta.properties``, without which no directory is used. A new directory has
it from its creation, so no restore, replaced disk or incomplete copy resembles a directory of an
earlier version; see :mod:`ottla.broker.broker_authentication`.

Versions 0.3.0 to 0.6.0 drop that line, and know only a separate file. So the file is written too,
and either counts.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from ottla.model.replacing import replace
from ottla.runtime.files import FileSystem
from ottla.storage.directory.checkpoints import MetaProperties
from ottla.storage.directory.copy_detection import stored_if_possible

AUTHENTICATION_FILE: Final = "broker-authentication"

_EXPLANATION: Final = (
    b"While clients are restricted, this broker requires authentication of other brokers. "
    b"Do not remove this file.\n"
)


def is_marked(directory: Path, meta: MetaProperties, *, file_system: FileSystem) -> bool:
    """Return whether the directory has the line or the file."""
    return meta.requires_authentication or file_system.exists(directory / AUTHENTICATION_FILE)


def mark(directory: Path, meta: MetaProperties, *, file_system: FileSystem) -> MetaProperties:
    """Write the file and the line durably, unless they exist. Raises :exc:`OSError`.

    If the disk has space only for the file, the line has to wait for the next start.
    """
    if not file_system.exists(directory / AUTHENTICATION_FILE):
        file_system.replace(directory / AUTHENTICATION_FILE, _EXPLANATION)
    if meta.requires_authentication:
        return meta
    marked = replace(meta, requires_authentication=True)
    return stored_if_possible(directory, meta, marked, file_system=file_system)
