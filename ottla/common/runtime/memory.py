"""The process's memory limit and use, and how freed memory is retained.

A busy broker's requests and responses are short-lived buffers of a few hundred kilobytes to several
megabytes. glibc returns such a buffer to the kernel at once, so the next one starts with a page
fault for every 4 KiB. Retaining the pages reduces the kernel time of a 300 MB fetch from 0.6 s to
0.2 s; producing gains less.

With other C libraries, nothing is changed.
"""

import ctypes
import os
import resource
import threading
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Final

from ottla.model.memory_budget import MemoryBudget

_M_TRIM_THRESHOLD: Final = -1
_M_MMAP_THRESHOLD: Final = -3
_M_ARENA_MAX: Final = -8


def keep_freed_memory(library: object | None = None) -> bool:
    """Have this process keep as much freed memory for reuse as its budget allows.

    Returns whether the C library took the advice: this process's, unless another is given. Call it
    before the process starts threads.
    """
    if "CS_GNU_LIBC_VERSION" not in os.confstr_names:
        return False
    mallopt = getattr(library or ctypes.CDLL(None), "mallopt", None)
    if mallopt is None:
        return False  # musl knows the name above, and has no such function
    budget = memory_budget()
    # Each further heap reserves 64 MiB of addresses, and malloc_trim never returns its free end.
    mallopt(_M_ARENA_MAX, 1)
    return bool(
        mallopt(_M_TRIM_THRESHOLD, budget.kept_bytes)
        and mallopt(_M_MMAP_THRESHOLD, budget.mapped_bytes)
    )


def return_freed_memory() -> None:
    """Return all freed memory to the kernel, if the C library can; takes milliseconds."""
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    if trim is not None:
        trim(0)


@cache
def memory_budget() -> MemoryBudget:
    """Return the bounds of this process, by the limit that it had when first asked."""
    return MemoryBudget(memory_limit_bytes() // _Sharing.brokers)


class _Sharing:
    brokers = 1


def share_memory(brokers: int) -> None:
    """Have this process plan with its share of the limit. Call it before it uses its budget."""
    _Sharing.brokers = brokers
    memory_budget.cache_clear()


@cache
def decompression_slots() -> threading.Semaphore:
    """Return what a thread holds while it works on records that may be compressed."""
    return threading.Semaphore(memory_budget().decompressions)


def memory_used_bytes() -> int:
    """Return how much of its limit this process uses; 0 where that is unknown (outside Linux)."""
    try:
        with open("/proc/self/statm", "rb", buffering=0) as figures:  # noqa: PTH123 -- faster
            mapped, resident, of_files = map(int, figures.read(128).split()[:3])
    except OSError:
        return 0
    limits_addresses = resource.getrlimit(resource.RLIMIT_AS)[0] == memory_budget().limit_bytes
    return (mapped if limits_addresses else resident - of_files) * resource.getpagesize()


_new_bytearray: Final = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.c_void_p, ctypes.c_ssize_t)(
    ("PyByteArray_FromStringAndSize", ctypes.pythonapi)
)


def unfilled(size_bytes: int) -> bytearray:
    """Return a buffer with whatever the memory held: nothing of it may be read before it is filled.

    Zeroing what is about to be overwritten is 6 % of what a broker does for a large Produce.
    """
    buffer: bytearray = _new_bytearray(None, size_bytes)
    return buffer


_CONTROL_GROUPS: Final = Path("/sys/fs/cgroup")


def memory_limit_bytes(
    *, membership: Path = Path("/proc/self/cgroup"), groups: Path = _CONTROL_GROUPS
) -> int:
    """Return how much memory this process may use: of the machine, its container, ``ulimit -v``."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    address_space, _ = resource.getrlimit(resource.RLIMIT_AS)
    if address_space != resource.RLIM_INFINITY:
        limits.append(address_space)
    for path in _limit_files(membership, groups):
        try:
            limits.append(int(path.read_text()))
        except OSError, ValueError:
            continue  # there is no such group, or no limit ("max")
    return min(limits)


def _limit_files(membership: Path, groups: Path) -> Iterator[Path]:
    """Return the files that limit this process, of both versions of control groups."""
    yield groups / "memory.max"
    yield groups / "memory" / "memory.limit_in_bytes"
    try:
        lines = membership.read_text().splitlines()
    except OSError:
        return
    for line in lines:
        _, controllers, name = line.split(":", 2)
        group = groups / name.lstrip("/")
        while not controllers and group != groups:
            yield group / "memory.max"
            group = group.parent
