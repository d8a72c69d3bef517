"""Classifies file system errors as transient or fatal.

======================  =========================  ========================================
error                   meaning                    consequence
======================  =========================  ========================================
``ENOSPC``, ``EDQUOT``  no free space              nothing was written; a retry may succeed
``EMFILE``, ``ENFILE``  no free file descriptor    nothing was done; a retry may succeed
``EIO`` of a read, or   a bad sector               the file is damaged
of a write to a block
that cannot be read
any other               the disk has failed        its contents are unknown
any error of a *sync*   records in the page cache  no later sync reports it
                        may be lost
======================  =========================  ========================================
"""

import errno
from collections.abc import Callable
from typing import Final

NO_ROOM: Final = frozenset({errno.ENOSPC, errno.EDQUOT})
NO_DESCRIPTOR: Final = frozenset({errno.EMFILE, errno.ENFILE})

_MEDIUM_ERRORS: Final = frozenset(
    getattr(errno, name)
    for name in ("EIO", "ENODATA", "EBADMSG", "EUCLEAN", "EBADE")
    if hasattr(errno, name)
)
"""The numbers of ``EIO``, a drive's medium error, and checksum errors of ext4, XFS and ZFS."""


class SyncFailedError(OSError):
    """What reached the disk is not known, whatever ``errno`` is."""


def synced(sync: Callable[[], None]) -> None:
    """Call ``sync``, and mark its errors as failures to sync."""
    try:
        sync()
    except OSError as error:
        if error.errno in NO_DESCRIPTOR:  # it was not tried
            raise
        raise SyncFailedError(error.errno, error.strerror) from error


def is_medium_error(error: OSError) -> bool:
    """Whether the disk may have been unable to read; a write, too, can fail for that reason."""
    return error.errno in _MEDIUM_ERRORS


def passes(error: OSError) -> bool:
    """Whether the same may succeed later, and nothing was done."""
    return error.errno in NO_DESCRIPTOR or (
        error.errno in NO_ROOM and not isinstance(error, SyncFailedError)
    )
