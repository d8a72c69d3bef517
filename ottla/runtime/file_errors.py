"""Classifies file system errors as transient or fatal.

========================  ==========================  ===========================================
what the system says      means                       then
========================  ==========================  ===========================================
``ENOSPC``, ``EDQUOT``    no room                     nothing was written; there may be room later
``EMFILE``, ``ENFILE``    no descriptor for a file    nothing was done; there may be one later
anything else             the disk fails              what it holds is not known
any of a failed *sync*    records may be lost that    no later sync reports it
                          were in the page cache
========================  ==========================  ===========================================
"""

from __future__ import annotations

import errno
from collections.abc import Callable
from typing import Final

NO_ROOM: Final = frozenset({errno.ENOSPC, errno.EDQUOT})
NO_DESCRIPTOR: Final = frozenset({errno.EMFILE, errno.ENFILE})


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


def passes(error: OSError) -> bool:
    """Whether the same may succeed later, and nothing was done."""
    return error.errno in NO_DESCRIPTOR or (
        error.errno in NO_ROOM and not isinstance(error, SyncFailedError)
    )
