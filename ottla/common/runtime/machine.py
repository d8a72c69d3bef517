"""Facts about the machine or container that the process runs on, for operators.

They are read from the Linux kernel's in-memory files; on other systems most are unknown.
"""

import os
import time
from collections.abc import Iterator
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Final

from ottla.common.compiled import is_compiled
from ottla.common.runtime.memory import memory_limit_bytes
from ottla.common.runtime.posix import open_files_limit
from ottla.model.administration import Machine

_PROC: Final = Path("/proc")

_BLOCK_BYTES: Final = 512
"""The unit of ``st_blocks``."""


def describe_machine(data: Path, *, proc: Path = _PROC) -> Machine:
    """Describe this machine, and the disk that ``data`` is on."""
    memory = _memory(proc)
    disk = _disk(data)
    available_bytes = memory.get("MemAvailable", 0)
    inodes, free_inodes = disk_inodes(data)
    return Machine(
        now_ms=time.time_ns() // 1_000_000,
        machine_id=_machine_id(proc),
        open_files=_open_files(proc),
        open_files_max=open_files_limit(),
        memory_bytes=memory_limit_bytes(),
        available_memory_bytes=available_bytes,
        swap_bytes=memory.get("SwapTotal", 0),
        used_swap_bytes=memory.get("SwapTotal", 0) - memory.get("SwapFree", 0),
        disk=disk,
        file_system=_file_system(disk, proc),
        disk_reserved_bytes=_reserved_bytes(data),
        disk_inodes=inodes,
        free_disk_inodes=free_inodes,
        is_interpreted=not is_compiled(),
    )


def disk_inodes(data: Path) -> tuple[int, int]:
    """Return the total and the free inodes of a disk; 0 each if it has no limit, or has failed."""
    try:
        status = os.statvfs(data)
    except OSError:
        return 0, 0
    # A file system without a limit may report the largest unsigned number.
    return (status.f_files, status.f_favail) if 0 < status.f_files < 2**63 else (0, 0)


def allocated_files(directory: Path) -> Iterator[tuple[str, int]]:
    """Yield the name and the space, as ``du`` counts it, of each file that stays long enough."""
    for parent, _, names in os.walk(directory):
        for name in (".", *names):
            with suppress(OSError):
                yield name, os.lstat(f"{parent}/{name}").st_blocks * _BLOCK_BYTES


def _reserved_bytes(data: Path) -> int:
    try:
        status = os.statvfs(data)
    except OSError:
        return 0
    return max(0, status.f_bfree - status.f_bavail) * status.f_frsize


def _machine_id(proc: Path) -> str:
    """Return what all processes of one kernel have in common, containers included.

    A digest: the number itself belongs to the machine's owner.
    """
    try:
        boot_id = (proc / "sys/kernel/random/boot_id").read_bytes()
    except OSError:
        return ""
    return sha256(b"ottla" + boot_id).hexdigest()[:16]


def _open_files(proc: Path) -> int:
    try:
        # Linux 6.2 gives the count as the size; a listing takes milliseconds.
        counted = (proc / "self/fd").stat().st_size if proc == _PROC else 0
        return counted or len(os.listdir(proc / "self/fd"))  # noqa: PTH208 -- names alone
    except OSError:
        return 0


def _memory(proc: Path) -> dict[str, int]:
    """Return the kernel's figures in bytes."""
    try:
        lines = (proc / "meminfo").read_text().splitlines()
    except OSError:
        return {}
    parts = (line.replace(":", " ").split() for line in lines)
    return {name: int(count) * 1024 for name, count, *unit in parts if unit == ["kB"]}


def _disk(data: Path) -> str:
    """Return the number of the device, as the kernel writes it."""
    try:
        device = data.stat().st_dev
    except OSError:
        return ""
    return f"{os.major(device)}:{os.minor(device)}"


def _file_system(disk: str, proc: Path) -> str:
    """Return the type of the file system on a disk, such as ``ext4``."""
    try:
        lines = (proc / "self/mountinfo").read_text().splitlines()
    except OSError:
        return ""
    for line in lines:
        mount, _, about = line.partition(" - ")
        if mount.split()[2:3] == [disk]:
            return about.split()[0]
    return ""
