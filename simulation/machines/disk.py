"""An in-memory disk that keeps only what the file system interface guarantees.

Theory of operation
-------------------
Each file tracks its *stable* length: its length at the last sync, less anything truncated since.
Each directory keeps two sets of names, those that the program sees and those that are *durable*,
and an ordered list of the pending changes between them.

:meth:`SimulatedDisk.crash` uses the seed to decide what survives a power failure:

    content    [ stable ........ ][ not synced ............ ]
    kept       [ stable ........ ][ nothing | a part | all | torn: sectors whole, zeroed, garbled ]
               or the data that an unsynced truncation removed reappears

Of a directory's pending changes, it keeps none, the first few, all, or any subset that is possible
without the others. A rename is atomic: it never loses both names.

A bad sector behaves as on Linux. It fails every read of its *page* through the page cache, a direct
read of its block, and a write or truncation that changes only a part of that block.

Operations that change the disk are counted. ``crash_at_operation=N`` raises :exc:`SimulatedCrash`
before operation N or, depending on the seed, halfway through it. Every later operation raises too,
so that no ``finally`` block of the dying program reaches the disk. To cover every crash point, a
test runs once to get :attr:`~SimulatedDisk.operations`, and then once for each operation.

Rules for tests
---------------
1. After a crash, call :meth:`~SimulatedDisk.crash`. Earlier handles and locks are then invalid.
2. The root and the current directory exist and are durable. Any other file or directory must be
   created *and its parent synced*, or a crash removes it with all its contents.
"""

import errno
import os
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from random import Random
from threading import RLock
from typing import Final

from ottla.common.runtime.files import BLOCK_BYTES, Buffer
from simulation.machines.inodes import (
    PAGE_BYTES,
    Change,
    Directory,
    Entry,
    FileNode,
    Link,
    Move,
    Unlink,
)

CAPACITY_BYTES_DEFAULT: Final = 1 << 40
_LOCK_FILE_NAME: Final = ".lock"
_TEMPORARY_SUFFIX: Final = ".tmp"


class SimulatedCrash(BaseException):
    """The power failed. Not an :exc:`Exception`: no handler of the program may outlive it."""


@dataclass(slots=True)
class _Fault:
    """An error to be raised by the operations that match."""

    operation: str
    number: int
    name_suffix: str
    times: int


class SimulatedFile:
    """An open file of a simulated disk; see :class:`ottla.common.runtime.files.File`."""

    def __init__(self, disk: SimulatedDisk, path: Path, node: FileNode, incarnation: int) -> None:
        self._disk = disk
        self._path = path
        self._node = node
        self._incarnation = incarnation
        self._closed = False

    def __repr__(self) -> str:
        return f"SimulatedFile({self._path}, {self.size} bytes{', closed' * self._closed})"

    @property
    def path(self) -> Path:
        return self._path

    @property
    def size(self) -> int:
        return len(self._node.content)

    def append(self, buffers: Sequence[Buffer]) -> None:
        self._check_open()
        self._disk.append(self._path, self._node, b"".join(buffers))

    def overwrite(self, position: int, buffers: Sequence[Buffer], *, sync: bool = True) -> None:
        self._check_open()
        overwrite = self._disk.overwrite if sync else self._disk.overwrite_cached
        overwrite(self._path, self._node, position, b"".join(buffers))

    def read_at(self, position: int, size: int) -> bytes:
        assert position >= 0, position
        assert size >= 0, size
        self._check_open()
        return self._disk.read_node(self._path, self._node, position, size)

    def read_cached(self, position: int, size: int) -> bytes | None:
        assert position >= 0, position
        assert size >= 0, size
        self._check_open()
        if self._node.cold or position < self._node.dropped_to:
            return None
        return self._disk.read_node(self._path, self._node, position, size)

    def read_direct(self, position: int, size: int) -> bytes:
        self._check_open()
        return self._disk.read_node(self._path, self._node, position, size, BLOCK_BYTES)

    def erase_bad_block(self, position: int) -> bool:
        self._check_open()
        return self._disk.erase_bad_block(self._path, self._node, position)

    def drop_cached(self, end: int) -> None:
        self._node.dropped_to = max(self._node.dropped_to, min(end, self._node.stable))

    def sync(self) -> None:
        self._check_open()
        self._disk.sync(self._path, self._node)

    def truncate(self, size: int) -> None:
        assert 0 <= size <= self.size, f"{self} cannot be cut to {size} bytes"
        self._check_open()
        self._disk.truncate(self._path, self._node, size)

    def close(self) -> None:
        self._closed = True

    def _check_open(self) -> None:
        if self._closed:
            raise ValueError(f"{self._path} is closed")
        if self._incarnation != self._disk.incarnation:
            raise ValueError(f"{self._path} was opened before the crash")


class SimulatedDirectoryLock:
    """A held directory; see :class:`ottla.common.runtime.files.DirectoryLock`."""

    def __init__(self) -> None:
        self.is_held = True

    def release(self) -> None:
        self.is_held = False


@dataclass(eq=False)
class SimulatedDisk:
    """A tree of files that forgets; see :class:`ottla.common.runtime.files.FileSystem`."""

    seed: int
    crash_at_operation: int | None = None
    """Raise :exc:`SimulatedCrash` in the operation of this number, counted from 1."""
    capacity_bytes: int = CAPACITY_BYTES_DEFAULT
    """All files together; beyond it, writes raise ``ENOSPC``. May be changed at any time."""
    foreign_bytes: int = 0
    """How much of the capacity other programs' files take."""
    exhausted_by: Path | None = None
    """The last file that a write found no space for."""
    modified_at_ms: int | None = None
    """When all files were last written, as the file system reports it."""

    operations: int = 0
    """How many changing operations were begun."""
    counts: Counter[str] = field(default_factory=Counter)
    """The number of changing operations of each kind: append, overwrite, sync, truncate, create,
    make_directory, rename, remove, sync_directory. ``replace`` is create, append, sync, rename and
    sync_directory.
    """
    failed_reads: int = 0
    """How often a bad sector has failed a read, or a write that had to read it."""
    incarnation: int = 0
    """How many crashes there were."""

    def __post_init__(self) -> None:
        self._random = Random(self.seed)  # noqa: S311 - a seed must give the same again
        self._top = Directory()
        self._top.entries["/"] = self._top.durable["/"] = Directory()
        self._pending: list[Change] = []
        self._faults: list[_Fault] = []
        self._locks: dict[Directory, SimulatedDirectoryLock] = {}
        self._crashed = False
        self._files_made = 0
        self._mutex = RLock()

    # --- The port -------------------------------------------------------------------

    def open(self, path: Path, *, create: bool = False) -> SimulatedFile:
        with self._mutex:
            self._refuse_after_crash()
            parent = self._parent(path)
            entry = parent.entries.get(path.name)
            if entry is None and create:
                self._begin("create", path)
                self._files_made += 1
                entry = FileNode(self._files_made)
                self._change(Link(parent, path.name, entry))
            return SimulatedFile(self, path, _as_file(path, entry), self.incarnation)

    def read(self, path: Path) -> bytes:
        with self._mutex:
            self._refuse_after_crash()
            node = _as_file(path, self._find(path))
            return self.read_node(path, node, 0, len(node.content))

    def replace(self, path: Path, content: bytes) -> None:
        with self._mutex:
            temporary = path.with_name(path.name + _TEMPORARY_SUFFIX)
            try:
                file = self.open(temporary, create=True)
                if file.size:
                    file.truncate(0)
                file.append([content])
                file.sync()
                self.rename(temporary, path)
            except OSError:
                entry = self._find(temporary)
                if entry is not None:
                    self._change(Unlink(self._parent(path), temporary.name, entry))
                raise
            self.sync_directory(path.parent)

    def exists(self, path: Path) -> bool:
        with self._mutex:
            self._refuse_after_crash()
            return self._find(path) is not None

    def list(self, path: Path) -> Sequence[str]:
        with self._mutex:
            self._refuse_after_crash()
            return sorted(_as_directory(path, self._find(path)).entries)

    def make_directory(self, path: Path) -> None:
        with self._mutex:
            self._refuse_after_crash()
            directory = self._top
            for depth, name in enumerate(path.parts, start=1):
                entry = directory.entries.get(name)
                if entry is None:
                    self._begin("make_directory", path)
                    entry = Directory()
                    self._change(Link(directory, name, entry))
                if not isinstance(entry, Directory):
                    last = depth == len(path.parts)
                    raise _error(errno.EEXIST if last else errno.ENOTDIR, path)
                directory = entry

    def rename(self, source: Path, target: Path) -> None:
        with self._mutex:
            self._refuse_after_crash()
            source_parent, target_parent = self._parent(source), self._parent(target)
            entry = source_parent.entries.get(source.name)
            if entry is None:
                raise _error(errno.ENOENT, source)
            _check_replaceable(target, entry, target_parent.entries.get(target.name))
            self._begin("rename", source)
            self._change(Move(source_parent, source.name, target_parent, target.name, entry))

    def remove(self, path: Path) -> None:
        with self._mutex:
            self._refuse_after_crash()
            parent = self._parent(path)
            entry = parent.entries.get(path.name)
            if entry is None:
                raise _error(errno.ENOENT, path)
            if isinstance(entry, Directory):
                for name in sorted(entry.entries):
                    self.remove(path / name)
            self._begin("remove", path)
            self._change(Unlink(parent, path.name, entry))

    def remove_if_empty(self, directory: Path) -> bool:
        """Remove a directory atomically if it is empty, and return whether it was."""
        with self._mutex:
            is_empty = self.exists(directory) and not self.list(directory)
            if is_empty:
                self.remove(directory)
            return is_empty

    def sync_directory(self, path: Path) -> None:
        with self._mutex:
            self._refuse_after_crash()
            directory = _as_directory(path, self._find(path))
            needed = _changes_needed(self._pending, directory)
            self._begin("sync_directory", path, midway=lambda: self._settle_some(needed))
            self._settle_changes(needed)

    def lock(self, directory: Path) -> SimulatedDirectoryLock:
        with self._mutex:
            node = _as_directory(directory, self._find(directory))
            self.open(directory / _LOCK_FILE_NAME, create=True)
            if node in self._locks and self._locks[node].is_held:
                raise BlockingIOError(errno.EWOULDBLOCK, "held by another", str(directory))
            self._locks[node] = lock = SimulatedDirectoryLock()
            return lock

    def size_of(self, path: Path) -> int:
        """Return the size of a file."""
        with self._mutex:
            self._refuse_after_crash()
            return len(_as_file(path, self._find(path)).content)

    def modified_ms(self, path: Path) -> int | None:
        with self._mutex:
            self._refuse_after_crash()
            if self._find(path) is None:
                raise _error(errno.ENOENT, path)
            return self.modified_at_ms

    def identity(self, path: Path) -> str:
        with self._mutex:
            self._refuse_after_crash()
            return f"{_as_file(path, self._find(path)).number:08}"

    def link_count(self, path: Path) -> int:
        self.identity(path)  # fails as that does
        return 1

    def release_preallocations(self, directory: Path) -> None:
        """Do nothing: a simulated file takes exactly its size."""

    def usable_bytes(self, path: Path) -> tuple[int, int]:
        with self._mutex:
            self._refuse_after_crash()
            if self._find(path) is None:
                raise _error(errno.ENOENT, path)
            return self.free_bytes, self.capacity_bytes

    # --- The files' half --------------------------------------------------------------

    def append(self, path: Path, node: FileNode, content: bytes) -> None:
        """Do :meth:`SimulatedFile.append`."""

        def tear() -> None:
            node.content += content[: self._random.randint(0, len(content))]

        with self._mutex:
            self._refuse_bad_block(path, node, len(node.content))
            try:
                self._begin("append", path, midway=tear)
            except OSError:
                _write_and_cut(node, content[: self._random.randint(0, len(content))])
                raise
            if self.capacity_bytes < CAPACITY_BYTES_DEFAULT:
                self._refuse_beyond_capacity(path, node, content)
            node.content += content

    def overwrite(self, path: Path, node: FileNode, position: int, content: bytes) -> None:
        """Do :meth:`SimulatedFile.overwrite`."""
        assert 0 <= position <= node.stable - len(content), (path, position, len(content))

        def tear() -> None:
            node.tear(position, content, self._random)

        with self._mutex:
            self._refuse_bad_block(path, node, position, position + len(content))
            try:
                self._begin("overwrite", path, midway=tear)
            except OSError:
                tear()
                raise
            node.content[position : position + len(content)] = content
            node.rewritten(range(position, position + len(content)))

    def overwrite_cached(self, path: Path, node: FileNode, position: int, content: bytes) -> None:
        """Do :meth:`SimulatedFile.overwrite` without a sync."""
        assert 0 <= position <= node.stable - len(content), (path, position, len(content))
        with self._mutex:
            self._refuse_bad_block(path, node, position, position + len(content))
            self._begin("overwrite_cached", path)
            node.overwrite_cached(position, content)

    def erase_bad_block(self, path: Path, node: FileNode, position: int) -> bool:
        """Do :meth:`SimulatedFile.erase_bad_block`."""
        start = position - position % BLOCK_BYTES
        with self._mutex:
            if start not in node.bad_blocks:
                return False
            self._begin("overwrite", path)
            end = min(start + BLOCK_BYTES, len(node.content))
            node.content[start:end] = bytes(end - start)
            node.rewritten(range(start, end))
            return True

    def read_node(
        self, path: Path, node: FileNode, position: int, size: int, unit_bytes: int = PAGE_BYTES
    ) -> bytes:
        """Do :meth:`SimulatedFile.read_at`, or with a smaller unit a direct read."""
        with self._mutex:
            self._refuse_after_crash()
            self._raise_fault("read", path)
            if node.bad_blocks and node.is_unreadable(position, size, unit_bytes):
                self.failed_reads += 1
                raise _error(errno.EIO, path)
            node.cold = False
            node.dropped_to = min(node.dropped_to, position)
            return bytes(node.content[position : position + size])

    def sync(self, path: Path, node: FileNode) -> None:
        """Do :meth:`SimulatedFile.sync`."""

        def sync_part() -> None:
            node.sync_to(self._random.randint(node.stable, len(node.content)))

        with self._mutex:
            self._begin("sync", path, midway=sync_part)
            node.sync_to(len(node.content))

    def truncate(self, path: Path, node: FileNode, size: int) -> None:
        """Do :meth:`SimulatedFile.truncate`."""
        with self._mutex:
            self._refuse_bad_block(path, node, size)
            self._begin("truncate", path)
            node.truncate(size)

    # --- What a test does to the disk -----------------------------------------------------

    @property
    def free_bytes(self) -> int:
        """How much can still be written."""
        return max(0, self.capacity_bytes - self.foreign_bytes - self._top.content_bytes())

    @property
    def has_crashed(self) -> bool:
        """Whether the power is off, until :meth:`crash`."""
        return self._crashed

    def switch_off(self) -> None:
        """Let no operation of the dying program reach the disk any more."""
        self._crashed = True

    def program_ended(self) -> None:
        """Release what the program had locked, as an operating system does."""
        with self._mutex:
            self._locks.clear()

    def crash(self) -> None:
        """Cut the power, and switch it on again: only what survived is there afterwards."""
        with self._mutex:
            self._settle_some(self._pending)
            self._pending.clear()
            self._locks.clear()
            self._top.reboot(self._random)
            self.incarnation += 1
            self.crash_at_operation = None
            self._crashed = False

    def settle(self) -> None:
        """Make everything durable, as if the machine had been left alone for a minute."""
        with self._mutex:
            self._settle_changes(list(self._pending))
            for node in self._top.files():
                node.sync_to(len(node.content))

    def fail(
        self, operation: str, error_number: int, *, name_suffix: str = "", times: int = 1
    ) -> None:
        """Let the next ``times`` operations of a kind raise :exc:`OSError` and do nothing.

        ``operation`` is a key of :attr:`counts`, or ``read``; ``name_suffix`` is how the path
        ends. A failed append writes a part and cuts it off; a failed sync leaves the file's
        unsynced bytes as uncertain as before.
        """
        self._faults.append(_Fault(operation, error_number, name_suffix, times))

    def flip_bit(self, path: Path, position: int, bit: int = 0) -> None:
        """Damage a byte where it lies, without an error."""
        with self._mutex:
            _as_file(path, self._find(path)).content[position] ^= 1 << bit

    def make_unreadable(self, path: Path, positions: range) -> None:
        """Put a bad sector into each block that holds any of these bytes of a file."""
        with self._mutex:
            node = _as_file(path, self._find(path))
            start = positions.start - positions.start % BLOCK_BYTES
            end = min(positions.stop, len(node.content))
            node.bad_blocks.update(range(start, end, BLOCK_BYTES))

    def stored(self, path: Path) -> bytes:
        """Return the content of a file, including what is unreadable."""
        with self._mutex:
            return bytes(_as_file(path, self._find(path)).content)

    def stored_files(self) -> Sequence[tuple[str, bytes]]:
        """Return the path and the content of every file, even while the power is off."""
        files: list[tuple[str, bytes]] = []
        with self._mutex:
            waiting: list[tuple[str, Entry]] = [("", self._top)]
            while waiting:
                path, entry = waiting.pop()
                if isinstance(entry, Directory):
                    below = entry.entries.items()
                    waiting += ((f"{path}/{name}".lstrip("/"), each) for name, each in below)
                else:
                    files.append((path, bytes(entry.content)))
        return files

    def make_cold(self, path: Path) -> None:
        """Drop a file from the page cache: the next :meth:`SimulatedFile.read_cached` is None."""
        with self._mutex:
            _as_file(path, self._find(path)).cold = True

    # --- Inside --------------------------------------------------------------------------

    def _begin(self, operation: str, path: Path, midway: Callable[[], None] = lambda: None) -> None:
        self._refuse_after_crash()
        self.operations += 1
        self.counts[operation] += 1
        if self.operations == self.crash_at_operation:
            self._crashed = True
            if self._random.getrandbits(1):
                midway()
            raise SimulatedCrash(f"in operation {self.operations}, {operation} of {path}")
        self._raise_fault(operation, path)

    def _raise_fault(self, operation: str, path: Path) -> None:
        for fault in self._faults:
            if fault.operation == operation and str(path).endswith(fault.name_suffix):
                fault.times -= 1
                if fault.times <= 0:
                    self._faults.remove(fault)
                raise _error(fault.number, path)

    def _refuse_bad_block(self, path: Path, node: FileNode, *edges: int) -> None:
        if node.bad_blocks and node.splits_bad_block(*edges):
            self._refuse_after_crash()
            self.failed_reads += 1
            raise _error(errno.EIO, path)

    def _refuse_beyond_capacity(self, path: Path, node: FileNode, content: bytes) -> None:
        room = self.free_bytes
        if len(content) > room:
            self.exhausted_by = path
            _write_and_cut(node, content[:room])
            raise _error(errno.ENOSPC, path)

    def _refuse_after_crash(self) -> None:
        if self._crashed:
            raise SimulatedCrash("the power failed a while ago")

    def _find(self, path: Path) -> Entry | None:
        entry: Entry | None = self._top
        for name in path.parts:
            if not isinstance(entry, Directory):
                return None
            entry = entry.entries.get(name)
        return entry

    def _parent(self, path: Path) -> Directory:
        return _as_directory(path, self._find(path.parent))

    def _change(self, change: Change) -> None:
        change.apply_to(lambda directory: directory.entries)
        self._pending.append(change)

    def _settle_changes(self, changes: Sequence[Change]) -> None:
        for change in changes:
            change.apply_to(lambda directory: directory.durable)
            self._pending.remove(change)

    def _settle_some(self, changes: Sequence[Change]) -> None:
        match self._random.randrange(4):
            case 0:
                chosen: Sequence[Change] = ()
            case 1:
                chosen = changes
            case 2:
                chosen = changes[: self._random.randint(0, len(changes))]
            case _:
                chosen = [change for change in changes if self._random.getrandbits(1)]
        self._settle_changes(list(chosen))


def _write_and_cut(node: FileNode, part: bytes) -> None:
    """What a failed write does: until the cut is synced, a crash may bring the part back."""
    end = len(node.content)
    node.content += part
    node.truncate(end)


def _changes_needed(pending: Sequence[Change], directory: Directory) -> list[Change]:
    """Find the pending changes of ``directory``, and the earlier ones that they build on."""
    needed: list[Change] = []
    directories = {directory}
    for change in reversed(pending):
        if not directories.isdisjoint(change.directories):
            needed.append(change)
            directories.update(change.directories)
    return needed[::-1]


def _check_replaceable(target: Path, entry: Entry, present: Entry | None) -> None:
    if present is None or present is entry:
        return
    if isinstance(present, Directory):
        if not isinstance(entry, Directory):
            raise _error(errno.EISDIR, target)
        if present.entries:
            raise _error(errno.ENOTEMPTY, target)
    elif isinstance(entry, Directory):
        raise _error(errno.ENOTDIR, target)


def _as_file(path: Path, entry: Entry | None) -> FileNode:
    if entry is None:
        raise _error(errno.ENOENT, path)
    if isinstance(entry, Directory):
        raise _error(errno.EISDIR, path)
    return entry


def _as_directory(path: Path, entry: Entry | None) -> Directory:
    if entry is None:
        raise _error(errno.ENOENT, path)
    if not isinstance(entry, Directory):
        raise _error(errno.ENOTDIR, path)
    return entry


def _error(number: int, path: Path) -> OSError:
    return OSError(number, os.strerror(number), str(path))
