"""The file that marks a data directory's broker as always requiring inter-broker authentication.

Versions before 0.3.0 did not write it, and ignore it. A new directory gets it before it joins a
cluster; see :mod:`ottla.broker.broker_authentication`.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from ottla.runtime.files import FileSystem

AUTHENTICATION_FILE: Final = "broker-authentication"

_EXPLANATION: Final = (
    b"While clients are restricted, this broker requires authentication of other brokers. "
    b"Do not remove this file.\n"
)


def is_marked(directory: Path, *, file_system: FileSystem) -> bool:
    """Return whether the directory has the file."""
    return file_system.exists(directory / AUTHENTICATION_FILE)


def mark(directory: Path, *, file_system: FileSystem) -> None:
    """Write the file durably, unless it exists. Raises :exc:`OSError`."""
    if not is_marked(directory, file_system=file_system):
        file_system.replace(directory / AUTHENTICATION_FILE, _EXPLANATION)
