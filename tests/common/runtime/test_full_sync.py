"""A full sync falls back to ``fsync`` only if the file system does not support it."""

import errno
import os

import pytest

from ottla.common.runtime.posix import sync_fully

CLOSED = 1 << 20
"""Not a descriptor, so ``fsync`` fails with ``EBADF`` if it is called."""


def failing_with(number):
    def full_sync(_descriptor):
        raise OSError(number, os.strerror(number))

    return full_sync


@pytest.mark.parametrize("number", [errno.ENOTSUP, errno.ENOTTY, errno.EINVAL])
def test_fsync_is_used_if_a_full_sync_is_unsupported(number):
    with pytest.raises(OSError, match=os.strerror(errno.EBADF)):
        sync_fully(CLOSED, failing_with(number))


@pytest.mark.parametrize("number", [errno.EIO, errno.ENOSPC])
def test_failed_full_sync_is_not_hidden_by_fsync(number):
    with pytest.raises(OSError, match=os.strerror(number)):
        sync_fully(CLOSED, failing_with(number))
