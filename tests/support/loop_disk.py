"""A real file system on a loop device, which a test can fill, damage, or cut the power of.

The power cut is the shutdown ioctl of ext4 and xfs, without a flush of their journal. From then on
nothing reaches the image, so the next mount finds only what was synced or written back. It does not
model a drive that loses or reorders the writes in its own cache.
"""

import errno
import fcntl
import mmap
import os
import shutil
import struct
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final, Self

import pytest

from tests.support.polling import wait_until

MIB: Final = 2**20
FILE_SYSTEMS: Final = ("ext4", "xfs")

_MAKE: Final = {"ext4": ("-q", "-m0", "-b4096"), "xfs": ("-q",), "btrfs": ("-q",)}
"""Options of mkfs. Brokers run as root here, so ext4 must not keep blocks for root."""
_IMAGE_BYTES_MIN: Final = {"ext4": 32 * MIB, "xfs": 300 * MIB, "btrfs": 128 * MIB}
_OVERHEAD_BYTES: Final = {"ext4": 32 * MIB, "xfs": 128 * MIB, "btrfs": 128 * MIB}
"""More than the journal and the tables take, besides a quarter of the image."""

_SHUTDOWN: Final = 0x8004587D
"""``EXT4_IOC_SHUTDOWN`` and ``XFS_IOC_GOINGDOWN``."""
_NO_LOG_FLUSH: Final = 2

_COMMAND_TIMEOUT_S: Final = 60


class LoopDisk:
    """A file system at ``directory`` with about ``free_bytes`` available; a context manager.

    Its image is a sparse file beside the directory. The test is skipped, with the reason, where
    the machine cannot provide one.
    """

    def __init__(self, directory: Path, kind: str = "ext4", *, free_bytes: int = 100 * MIB) -> None:
        self.directory = directory
        self.kind = kind
        self._image = directory.with_name(f"{directory.name}.img")
        self._initial_free_bytes = free_bytes

    def __enter__(self) -> Self:
        _skip_unless_available(self.kind)
        size = self._initial_free_bytes * 4 // 3 + _OVERHEAD_BYTES[self.kind]
        self.directory.mkdir(parents=True)
        with ExitStack() as undo:
            with self._image.open("xb") as image:
                undo.push(self)
                image.truncate(max(size, _IMAGE_BYTES_MIN[self.kind]))
            _run(f"mkfs.{self.kind}", *_MAKE[self.kind], self._image)
            self._mount()
            if self.kind != "btrfs":  # it updates its free space too late for that
                self._occupy("ballast", self._initial_free_bytes)
            undo.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        # Lazily, for a process that a failed test has left. The loop device detaches itself.
        if self._is_mounted():
            _run("umount", "--lazy", self.directory)
        self._image.unlink()

    @property
    def free_bytes(self) -> int:
        """The space that files can still get."""
        return shutil.disk_usage(self.directory).free

    def fill(self, *, leave_bytes: int = 0) -> None:
        """Take the free space with a file, as another program would."""
        self._occupy("filler", leave_bytes)

    def clear(self) -> None:
        """Delete the file that :meth:`fill` wrote, so that no power cut brings it back."""
        (self.directory / "filler").unlink()
        _run("sync", self.directory)

    def flip_bit(self, file: Path, content: bytes) -> None:
        """Flip a bit of ``content``, a unique part of ``file``, beneath the file system."""
        _run("sync", "--file-system", self.directory)
        with self._image.open("r+b") as image, mmap.mmap(image.fileno(), 0) as medium:
            position = medium.find(content)
            assert position >= 0, f"{self._image} does not have that part of {file}"
            while position >= 0:  # the journal may have it too
                medium[position] ^= 1
                position = medium.find(content, position)
        with file.open("rb") as cached:
            os.posix_fadvise(cached.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def cut_power(self) -> None:
        """Let nothing more reach the disk. Kill its users next, then call :meth:`restore_power`."""
        descriptor = os.open(self.directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            # The descriptor is checked, not the path, so that no other file system can be hit.
            if not self._is_own(os.fstat(descriptor).st_dev):
                raise RuntimeError(f"{self.directory} is not a mount of {self._image}")
            fcntl.ioctl(descriptor, _SHUTDOWN, struct.pack("I", _NO_LOG_FLUSH))
        finally:
            os.close(descriptor)

    def restore_power(self) -> None:
        """Mount the disk again, as a machine does when it boots."""
        self.unmount()
        # While another namespace has a copy of the mount, mounting returns the dead file system.
        wait_until(
            lambda: not subprocess.check_output(["losetup", "--associated", self._image]),
            f"another mount namespace, created during this test, keeps {self.directory} mounted",
        )
        self._mount()

    def unmount(self) -> None:
        """Unmount the disk once its users, such as a killed broker's children, have exited."""
        command = ["umount", self.directory]
        wait_until(
            lambda: not subprocess.run(command, check=False, capture_output=True).returncode,
            f"{self.directory} is still in use",
        )

    def _mount(self) -> None:
        _run("mount", "-t", self.kind, "-o", "loop", self._image, self.directory)

    def _is_mounted(self) -> bool:
        """Ask the kernel's table, because ``stat`` fails on an xfs that was shut down."""
        mounts = Path("/proc/self/mounts").read_text().splitlines()
        return any(line.split()[1] == str(self.directory.resolve()) for line in mounts)

    def _is_own(self, device: int) -> bool:
        """Whether ``device`` is a loop device over this disk's image."""
        backing = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
        return backing.exists() and backing.read_text().rstrip("\n") == str(self._image.resolve())

    def _occupy(self, name: str, leave_bytes: int) -> None:
        with (self.directory / name).open("ab") as file:
            step = self.free_bytes - leave_bytes
            while step > 0:
                try:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, step)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    step = step // 2 if step > 4096 else 0  # the extents need blocks too
                step = min(step, self.free_bytes - leave_bytes)
        _run("sync", "--file-system", self.directory)


@contextmanager
def broker_disks(
    directory: Path, kind: str, *, count: int = 3, free_bytes: int = 100 * MIB
) -> Iterator[list[LoopDisk]]:
    """Mount a disk for each broker of a cluster whose ``data_directory`` is ``directory``."""
    with ExitStack() as stack:
        yield [
            stack.enter_context(LoopDisk(directory / f"broker-{n}", kind, free_bytes=free_bytes))
            for n in range(count)
        ]


def _skip_unless_available(kind: str) -> None:
    if os.geteuid() != 0:
        pytest.skip("only root can mount a loop device")
    if not shutil.which(f"mkfs.{kind}"):
        pytest.skip(f"mkfs.{kind} is not installed")
    if subprocess.run(["losetup", "--find"], check=False, capture_output=True).returncode:
        pytest.skip("this machine has no free loop device")
    if kind not in Path("/proc/filesystems").read_text().split() and not _has_module(kind):
        pytest.skip(f"the kernel does not support {kind}")


def _has_module(name: str) -> bool:
    return any(Path("/lib/modules", os.uname().release).glob(f"kernel/fs/{name}/{name}.ko*"))


def _run(*command: str | Path) -> None:
    done = subprocess.run(
        command, check=False, capture_output=True, text=True, timeout=_COMMAND_TIMEOUT_S
    )
    assert not done.returncode, f"{command} exited with {done.returncode}: {done.stderr}"
