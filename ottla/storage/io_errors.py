"""Errors for callers and the operator when a log could not be written or read."""

import errno
from pathlib import Path

from ottla.common.runtime.file_errors import NO_DESCRIPTOR, passes
from ottla.model.errors import (
    DiskFullError,
    OutOfDescriptorsError,
    StorageError,
    TransientStorageError,
)


def storage_error(doing: str, directory: Path, error: OSError) -> StorageError:
    """Return the error for the caller and the operator; ``doing`` names the object."""
    if not passes(error):
        return StorageError(
            f"{doing} failed: the disk that holds {directory} failed ({error}); check the disk, "
            "then restart the broker"
        )
    if error.errno in NO_DESCRIPTOR:
        return out_of_descriptors(doing, error)
    return DiskFullError(
        f"{doing} failed: the disk that holds {directory} is full; free some space, and writes "
        f"resume automatically ({error.strerror})"
    )


def out_of_descriptors(doing: str, error: OSError) -> TransientStorageError:
    """Say that too many files are open, in the process or on the machine."""
    if error.errno == errno.ENFILE:
        advice = "too many open files on this machine; raise `fs.file-max`"
    else:
        advice = (
            "too many open files in the broker; raise its limit (`ulimit -n`, or `LimitNOFILE` in "
            "systemd) and restart it, or use fewer partitions or connections"
        )
    return OutOfDescriptorsError(f"{doing} failed: {advice}")
