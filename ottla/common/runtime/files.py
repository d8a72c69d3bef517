"""The file system interface.

Everything that must survive a crash goes through :class:`FileSystem`, so that the same code runs on
a real disk (:mod:`ottla.common.runtime.posix`) and on a simulated one that loses unsynced data,
tears writes, fills up and fails (:mod:`simulation.machines.disk`). One conformance suite tests both
against this contract.

What survives a crash
---------------------
* The bytes of a file up to its length at the last :meth:`File.sync`, as they were then.
  Anything later may survive whole, in part, or not at all.
* A file's *name* only after :meth:`FileSystem.sync_directory` of its directory. The same
  holds for renames and removals: without it, either state may be found afterwards.

Errors are :class:`OSError` with their ``errno`` (``ENOSPC``, ``EIO``, ``ENOENT``...), as the
operating system gives them. After a failed :meth:`File.sync` nothing is known about what
reached the disk, and a second sync may wrongly report success: callers stop using the
file (PostgreSQL learned this the hard way in 2018).

Bad sectors
-----------
A bad sector makes its *block* unreadable. As on Linux, other calls fail with ``EIO`` too:

* :meth:`File.read_at` near that block, because the page cache is filled in pages of up to some
  megabytes. :meth:`File.read_direct` fails only for the block itself.
* A write or truncation that changes a part of the block, because it must read the rest. Writing the
  whole block makes the drive replace the sector.

All methods may block on the disk unless documented otherwise. Paths are absolute or
relative to the process; a simulated disk treats them as plain keys.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final, Protocol

Buffer = bytes | bytearray | memoryview

BLOCK_BYTES: Final = 4096
"""The unit in which a file is stored, and in which a bad sector makes it unreadable."""


class File(Protocol):
    """An open file: written at its end, read anywhere.

    Safe for one writer with any number of readers in other threads, because what is
    below ``size`` never changes except by :meth:`truncate` and :meth:`overwrite`.
    """

    @property
    def path(self) -> Path:
        """Where the file was opened; renaming does not change it."""

    @property
    def size(self) -> int:
        """Bytes in the file, known without asking the disk."""

    def append(self, buffers: Sequence[Buffer]) -> None:
        """Write the buffers one after another at the end, in as few system calls as possible.

        All or nothing as far as the caller can see: if it raises, ``size`` is as before and
        what did reach the file beyond it has been cut off, or will be overwritten.
        """

    def overwrite(self, position: int, buffers: Sequence[Buffer], *, sync: bool = True) -> None:
        """Write over bytes that the file has, and return once the new ones survive a crash.

        For a file without readers. After a crash or an error, each sector may be old, new or torn;
        the bytes outside the range are as they were. Without ``sync`` it returns at once, and that
        uncertainty lasts until the next :meth:`sync`.
        """

    def read_at(self, position: int, size: int) -> bytes:
        """Read up to ``size`` bytes at ``position``; fewer only at the end of the file."""

    def read_cached(self, position: int, size: int) -> bytes | None:
        """Like :meth:`read_at`, but ``None`` where that would have to wait for the disk."""

    def read_direct(self, position: int, size: int) -> bytes:
        """Like :meth:`read_at`, but read only the blocks of this range, without the page cache."""

    def erase_bad_block(self, position: int) -> bool:
        """Fill the block at ``position`` with zeros if it is unreadable; return whether it was.

        It can then be written again. The size does not change.
        """

    def drop_cached(self, end: int) -> None:
        """Advise that what lies before ``end`` need not stay in the page cache; never raises.

        What is not on the disk yet stays, but may begin to be written.
        """

    def sync(self) -> None:
        """Return once everything appended so far, and the size, survive a crash (fdatasync)."""

    def truncate(self, size: int) -> None:
        """Cut the file to ``size`` bytes, which must not exceed what it has. Not synced."""

    def close(self) -> None:
        """Give the descriptor back; later calls raise :class:`ValueError`. Does not sync."""


class DirectoryLock(Protocol):
    """Held until released or until the process dies."""

    def release(self) -> None:
        """Let another process take the directory."""


class FileSystem(Protocol):
    """A tree of files."""

    def open(self, path: Path, *, create: bool = False) -> File:
        """Open for reading and appending; with ``create``, make the file if it is missing."""

    def read(self, path: Path) -> bytes:
        """Read a whole small file."""

    def replace(self, path: Path, content: bytes) -> None:
        """Put ``content`` at ``path`` so that a crash leaves the old file or the new, whole.

        Writes beside it, syncs, renames over it, syncs the directory.
        """

    def exists(self, path: Path) -> bool:
        """Whether a file or directory is there."""

    def list(self, path: Path) -> Sequence[str]:
        """Names in a directory, sorted."""

    def make_directory(self, path: Path) -> None:
        """Make a directory and its parents; no error if it exists. Not synced."""

    def rename(self, source: Path, target: Path) -> None:
        """Rename a file or directory, replacing a file at ``target``. Not synced."""

    def remove(self, path: Path) -> None:
        """Remove a file, or a directory with everything in it. Not synced."""

    def sync_directory(self, path: Path) -> None:
        """Make creations, renames and removals in this directory survive a crash."""

    def lock(self, directory: Path) -> DirectoryLock:
        """Hold ``directory`` (a ``.lock`` file in it) against other processes.

        Raises :class:`BlockingIOError` if another process holds it.
        """

    def modified_ms(self, path: Path) -> int | None:
        """Return when the file was last written, in wall time; ``None`` if that is not known."""

    def identity(self, path: Path) -> str:
        """Return what distinguishes this file from its copies, the same as long as it exists."""

    def link_count(self, path: Path) -> int:
        """Return how many names the file has: more than one if someone made a hard link."""

    def usable_bytes(self, path: Path) -> tuple[int, int]:
        """Return (free for us, total) bytes of the disk that holds ``path``."""

    def release_preallocations(self, directory: Path) -> None:
        """On a nearly full disk, free the space beyond the ends of files that nobody writes to."""
