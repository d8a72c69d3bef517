"""The states in which a power failure can leave a disk, enumerated instead of drawn from a seed.

A missing sync often matters only if exactly one change of a name is lost, or exactly one survives,
and a random crash rarely hits that. Between two syncs the set of possible states only grows, so it
is enough to enumerate them just before each sync, and when an operation has returned.
"""

from collections.abc import Callable, Iterator, Sequence
from copy import copy, deepcopy
from pathlib import Path
from random import Random

from simulation.machines.disk import SimulatedDisk
from simulation.machines.inodes import Change, Directory, Entry, FileNode

Files = tuple[tuple[Path, bytes | None], ...]
"""Paths with their contents; ``None`` for a directory."""


class _FirstChoice(Random):
    """Makes a crash undo every unsynced write and truncation of a file."""

    def randrange(self, start, stop=None, step=1):
        return 0 if stop is None else start


_UNDO_EVERYTHING = _FirstChoice()


class EnumeratingDisk(SimulatedDisk):
    """Calls :attr:`before_sync` before every sync of a file or a directory."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.before_sync: Callable[[], None] = lambda: None

    def sync(self, path: Path, node: FileNode) -> None:
        self.before_sync()
        super().sync(path, node)

    def sync_directory(self, path: Path) -> None:
        self.before_sync()
        super().sync_directory(path)

    def crash_states(self) -> Iterator[Files]:
        """Yield what a power failure may leave now; this disk is not changed.

        Of the unsynced changes of names, none, all, only one, or all but one survive, while files
        lose their unsynced contents. In the last state nothing is lost.
        """
        pending = self._pending
        contents = {}

        def synced_content(node: FileNode) -> bytes:
            if node not in contents:
                rebooted = deepcopy(node)
                rebooted.reboot(_UNDO_EVERYTHING)
                contents[node] = bytes(rebooted.content)
            return contents[node]

        yield self._files([], synced_content)
        yield self._files(pending, synced_content)
        for change in pending:
            yield self._files([change], synced_content)
            yield self._files([each for each in pending if each is not change], synced_content)
        yield self._files(pending, lambda node: bytes(node.content))

    def _files(self, surviving: Sequence[Change], content: Callable[[FileNode], bytes]) -> Files:
        names: dict[Directory, dict[str, Entry]] = {}

        def view(directory: Directory) -> dict[str, Entry]:
            return names.setdefault(directory, copy(directory.durable))

        def walk(path: Path, directory: Directory) -> Iterator[tuple[Path, bytes | None]]:
            for name, entry in sorted(view(directory).items()):
                if isinstance(entry, Directory):
                    yield path / name, None
                    yield from walk(path / name, entry)
                else:
                    yield path / name, content(entry)

        for change in surviving:
            change.apply_to(view)
        return tuple(walk(Path(), self._top))


def disk_with(files: Files) -> SimulatedDisk:
    """Make a disk on which these files are durable."""
    disk = SimulatedDisk(seed=0)
    for path, content in files:
        if content is None:
            disk.make_directory(path)
        else:
            disk.open(path, create=True).append([content])
    disk.settle()
    return disk


def check_every_crash(
    disk: EnumeratingDisk,
    operation: Callable[[], object],
    *,
    during: Callable[[SimulatedDisk], None],
    after: Callable[[SimulatedDisk], None] | None = None,
) -> None:
    """Run ``operation``, and check a copy of the disk in each state that a crash could leave.

    ``during`` checks crashes before the operation has returned; ``after`` checks those just after,
    if more is promised by then.
    """
    seen: set[tuple[object, Files]] = set()

    def check_states(check: Callable[[SimulatedDisk], None]) -> None:
        for files in disk.crash_states():
            if (check, files) in seen:
                continue
            seen.add((check, files))
            try:
                check(disk_with(files))
            except Exception as error:
                sizes = {path.name: len(content) for path, content in files if content is not None}
                raise AssertionError(f"after operation {disk.operations}: {sizes}") from error

    disk.before_sync = lambda: check_states(during)
    operation()
    disk.before_sync = lambda: None
    check_states(after or during)
