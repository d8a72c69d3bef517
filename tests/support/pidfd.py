"""Linux's handle of a process. Some builds of Python, such as conda's, lack ``os.pidfd_open``."""

import ctypes
import os

_SYS_PIDFD_OPEN = 434


def pidfd_open(pid):
    """Return a descriptor that becomes readable when the process ends."""
    descriptor = ctypes.CDLL(None, use_errno=True).syscall(_SYS_PIDFD_OPEN, pid, 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor
