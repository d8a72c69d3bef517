"""A process says what the kernel knows of its machine, and nothing where no such kernel is."""

import os
import shutil
from pathlib import Path

from ottla.common.runtime.machine import describe_machine
from ottla.common.runtime.posix import PosixFileSystem

MEMINFO = """MemTotal:       16000 kB
MemAvailable:    9000 kB
SwapTotal:       2000 kB
SwapFree:         500 kB
HugePages_Total:    0
"""


def kernel(tmp_path: Path) -> Path:
    """Files as Linux shows them, of a process with three open files."""
    proc = tmp_path / "proc"
    (proc / "self/fd").mkdir(parents=True)
    for number in range(3):
        (proc / "self/fd" / str(number)).touch()
    (proc / "sys/kernel/random").mkdir(parents=True)
    (proc / "sys/kernel/random/boot_id").write_text("0b1c\n")
    (proc / "meminfo").write_text(MEMINFO)
    device = tmp_path.stat().st_dev
    disk = f"{os.major(device)}:{os.minor(device)}"
    (proc / "self/mountinfo").write_text(
        f"21 1 0:99 / /proc rw - proc proc rw\n22 1 {disk} / / rw shared:1 - xfs /dev/sda1 rw\n"
    )
    return proc


def test_figures_are_the_kernel_s(tmp_path: Path) -> None:
    machine = describe_machine(tmp_path, proc=kernel(tmp_path))

    assert machine.open_files == 3
    assert machine.available_memory_bytes == 9000 * 1024
    assert machine.used_swap_bytes == 1500 * 1024
    assert machine.file_system == "xfs"


def test_total_bytes_are_the_size_of_the_file_system_with_its_reserved_space(tmp_path):
    status = os.statvfs(tmp_path)
    reserved_bytes = (status.f_bfree - status.f_bavail) * status.f_frsize

    assert PosixFileSystem().usable_bytes(tmp_path)[1] == shutil.disk_usage(tmp_path).total
    assert abs(describe_machine(tmp_path).disk_reserved_bytes - reserved_bytes) < 2**30


def test_machine_s_id_is_not_the_kernel_s_number(tmp_path: Path) -> None:
    machine = describe_machine(tmp_path, proc=kernel(tmp_path))

    assert machine.machine_id
    assert "0b1c" not in machine.machine_id


def test_without_such_a_kernel_most_is_unknown(tmp_path: Path) -> None:
    machine = describe_machine(tmp_path / "gone", proc=tmp_path / "nothing")

    assert (machine.machine_id, machine.open_files, machine.disk) == ("", 0, "")
    assert machine.now_ms
