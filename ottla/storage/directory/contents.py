"""Measures what takes the space in a data directory, for ``ottla doctor``.

Anything that a broker did not create is left out, and so shows as the difference to the used space
of the disk.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

from ottla.model.administration import DirectoryContents
from ottla.storage.directory.partition_directories import (
    is_deleted_directory,
    is_kept_directory,
    parse_partition_directory,
)
from ottla.storage.directory.partition_metadata import FILE_NAME as PARTITION_METADATA_FILE
from ottla.storage.format import DELETED_SUFFIX

CACHE_DIRECTORY: Final = "archive-cache"

FilesIn = Callable[[Path], Iterable[tuple[str, int]]]
"""Yields the name and the allocated bytes of everything in a directory, at any depth."""


def measure_contents(directory: Path, files_in: FilesIn) -> DirectoryContents:
    """Add up the files of a running broker. Waits for the disk; raises :exc:`OSError`."""
    sizes: Counter[str] = Counter()
    files = 0
    for path in directory.iterdir():
        if kind := _kind(path):
            for name, size_bytes in files_in(path):
                is_deleted = kind == "own" and name.endswith(DELETED_SUFFIX)
                sizes["deleted" if is_deleted else kind] += size_bytes
                files += 1
    return DirectoryContents(
        live_bytes=sizes["own"],
        deleted_bytes=sizes["deleted"],
        kept_bytes=sizes["kept"],
        archive_cache_bytes=sizes["cache"],
        files=files,
    )


def _kind(path: Path) -> str:
    """Return what an entry of the data directory holds; empty if it is small or not a broker's."""
    name = path.name
    if is_deleted_directory(name):
        return "deleted"
    if is_kept_directory(name):
        return "kept"
    if name == CACHE_DIRECTORY:
        return "cache"
    with suppress(PermissionError):
        if parse_partition_directory(name) and (path / PARTITION_METADATA_FILE).exists():
            return "own"
    return "own" if name.partition(".")[0] in {"metadata", "journal"} else ""
