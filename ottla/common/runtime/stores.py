"""Opens the object store at a location. Opening makes no request and starts no thread."""

from pathlib import Path

from ottla.common.runtime.bucket_store import BucketStore
from ottla.common.runtime.directory_store import DirectoryStore
from ottla.common.runtime.objects import BlockingStore, ObjectStore
from ottla.common.runtime.posix import PosixFileSystem
from ottla.common.runtime.read_only import ReadOnlyFileSystem
from ottla.common.runtime.threaded_store import ThreadedStore
from ottla.model.store_location import parse_location


def open_store(location: str | Path) -> ObjectStore:
    """Return the store in a directory or at a bucket's URL, for an event loop."""
    return ThreadedStore(open_blocking_store(location))


def open_blocking_store(location: str | Path, *, read_only: bool = False) -> BlockingStore:
    """Return the same for threads. With ``read_only``, a directory needs no write permission."""
    parsed = location if isinstance(location, Path) else parse_location(location)
    if isinstance(parsed, Path):
        return DirectoryStore(parsed, ReadOnlyFileSystem() if read_only else PosixFileSystem())
    return BucketStore(parsed)
