"""A small synced write, which shows how fast a data directory's disk is."""

from contextlib import closing
from pathlib import Path
from typing import Final

from ottla.common.runtime.files import FileSystem

PROBE_FILE: Final = ".disk-probe"
"""Its content means nothing. It is overwritten, like the journal, so that no metadata is synced."""

_CONTENT: Final = bytes(512)


class DiskProbe:
    """Used by one thread."""

    def __init__(self, directory: Path, *, file_system: FileSystem) -> None:
        self._path = directory / PROBE_FILE
        self._file_system = file_system
        self._exists = False

    def write(self) -> None:
        """Write and sync a sector. Other writers report a disk that is full or has failed."""
        try:
            if not (self._exists and self._overwrite()):
                self._file_system.replace(self._path, _CONTENT)
        except OSError:
            self._exists = False
        else:
            self._exists = True

    def _overwrite(self) -> bool:
        with closing(self._file_system.open(self._path)) as file:
            if is_whole := file.size >= len(_CONTENT):
                file.overwrite(0, [_CONTENT])
            return is_whole
