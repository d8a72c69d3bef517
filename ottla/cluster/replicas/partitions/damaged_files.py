"""The files for which a disk has returned errors or wrong data since the broker started.

Damage is repaired within moments, but the disk that caused it stays. This record lets ``ottla
doctor`` and an alert name that disk afterwards.
"""

from pathlib import Path
from typing import Final

from ottla.common.runtime.logging import Event, Severity, emit

READ_FAILED: Final = Event("storage.read_failed", Severity.ERROR)

FILES_MAX: Final = 1_000
"""Further files are neither counted nor logged: by then the disk has clearly failed."""


class DamagedFiles:
    """Records the files for which a disk returned errors or wrong data. Any thread may use it."""

    def __init__(self) -> None:
        self._paths: set[Path] = set()
        self.latest = ""
        """Describes the latest damage, with its file."""

    def __len__(self) -> int:
        return len(self._paths)

    def add(self, path: Path, description: str) -> bool:
        """Record damage; return whether it is the first in that file."""
        self.latest = description
        is_new = path not in self._paths and len(self._paths) < FILES_MAX
        if is_new:
            self._paths.add(path)
        return is_new

    def read_failed(self, path: Path, reason: str) -> None:
        """Record that the medium failed a read, and log it once per file."""
        if self.add(path, f"reading {path} failed ({reason})"):
            emit(READ_FAILED, path=path, reason=reason)
