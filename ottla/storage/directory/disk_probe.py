"""A small synced write, which shows how fast a data directory's disk is."""

from __future__ import annotations

from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from ottla.runtime.files import FileSystem

PROBE_FILE: Final = ".disk-probe"
"""Its content means nothing. It is overwritten, like the journal, so that no metadata is synced."""

_CONTENT: Final = bytes(512)


def probe_disk(directory: Path, *, file_system: FileSystem) -> None:
    """Write and sync a sector. A disk that is full or has failed is reported by other writers."""
    with suppress(OSError), closing(file_system.open(directory / PROBE_FILE, create=True)) as file:
        if file.size < len(_CONTENT):
            file.append([_CONTENT])
        file.overwrite(0, [_CONTENT])
