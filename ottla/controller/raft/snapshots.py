"""Snapshots of the state machine, each in one file that is written atomically.

A snapshot is the state after one entry of the log. It replaces all entries up to that one, both at
a restart and for a peer that needs entries which the log no longer has.

::

    snapshots/00000000000000005120-0000000007.snapshot      entry 5120, of term 7
    file = "OTTLASN" version, sha256, index, term, voters, state    the checksum covers the rest

Version 1 has no voters, and is written until the voters change. The voters are a committed set
that is at least as new as the entry.

Rules
-----
* A file gets its name only when it is complete and durable. So a checksum mismatch means damage,
  and the node does not start.
* The name includes the entry's index, so a snapshot that is written in the background cannot
  replace a newer one that was installed meanwhile. Only the newest is used; others are removed.
* While a snapshot is being written, peers are sent the previous one.
* Peers receive the file itself, and verify the same checksum before they install it.
"""

import re
import struct
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.runtime.files import FileSystem
from ottla.controller.raft.fatal import Fatal, stop_on_disk_error
from ottla.controller.raft.reading import read_metadata_file
from ottla.controller.raft.voters import VoterSet
from ottla.model.errors import StorageError

SNAPSHOT_SUFFIX: Final = ".snapshot"
FILE_HEADER: Final = b"OTTLASN\x01"
FILE_HEADER_WITH_VOTERS: Final = b"OTTLASN\x02"
CHECKSUM_BYTES: Final = 32
_IDENTITY = struct.Struct("<QQ")
_STATE_AT = len(FILE_HEADER) + CHECKSUM_BYTES + _IDENTITY.size

_NAME = re.compile(r"(\d{20})-(\d{10})\.snapshot\Z")
_UNFINISHED = re.compile(r"\d{20}-\d{10}\.snapshot\..+\Z")

RunInBackground = Callable[[Callable[[], None]], None]
"""Run a job that waits for the disk, now or on another thread."""


def run_at_once(job: Callable[[], None]) -> None:
    """Run a job where it is: the engine waits for the disk."""
    job()


class SnapshotId(Struct, frozen=True, order=True):
    """The last entry that a snapshot contains."""

    index: int
    term: int

    @property
    def file_name(self) -> str:
        """The name of its file, which sorts by index."""
        return f"{self.index:020}-{self.term:010}{SNAPSHOT_SUFFIX}"


class Snapshot(Struct, frozen=True):
    """A whole snapshot whose checksum is right."""

    id: SnapshotId
    content: bytes
    """The file."""
    voters: VoterSet | None = None
    state_at: int = _STATE_AT

    @property
    def checksum(self) -> bytes:
        """Identifies this snapshot."""
        return self.content[len(FILE_HEADER) : len(FILE_HEADER) + CHECKSUM_BYTES]

    @property
    def state(self) -> bytes:
        """What the state machine gave."""
        return self.content[self.state_at :]

    @classmethod
    def of(cls, snapshot_id: SnapshotId, state: bytes, voters: VoterSet | None = None) -> Snapshot:
        """Wrap a state up."""
        identity = _IDENTITY.pack(snapshot_id.index, snapshot_id.term)
        header = FILE_HEADER
        if voters is not None:
            header, identity = FILE_HEADER_WITH_VOTERS, identity + voters.encode()
        checksum = sha256(identity)
        checksum.update(state)
        content = b"".join((header, checksum.digest(), identity, state))
        return cls(snapshot_id, content, voters, len(content) - len(state))

    @classmethod
    def parse(cls, content: bytes) -> Snapshot:
        """Check a file. Raises :exc:`StorageError` unless it is a whole, undamaged snapshot."""
        header = content[: len(FILE_HEADER)]
        if header not in (FILE_HEADER, FILE_HEADER_WITH_VOTERS) or len(content) < _STATE_AT:
            raise StorageError(
                f"{len(content)} bytes beginning with {content[:8]!r} are not a snapshot"
            )
        covered = memoryview(content)[len(FILE_HEADER) + CHECKSUM_BYTES :]
        snapshot = cls(SnapshotId(*_IDENTITY.unpack_from(covered)), content)
        if sha256(covered).digest() != snapshot.checksum:
            raise StorageError(f"the snapshot of entry {snapshot.id.index} has the wrong checksum")
        if header == FILE_HEADER:
            return snapshot
        try:
            return cls(snapshot.id, content, *VoterSet.decode(content, _STATE_AT))
        except ValueError as error:
            raise StorageError(f"the snapshot of entry {snapshot.id.index}: {error}") from error


class SnapshotStore:
    """The snapshots of one node. Methods are called on the engine's thread."""

    def __init__(
        self,
        directory: Path,
        *,
        file_system: FileSystem,
        run_in_background: RunInBackground,
        fatal: Fatal,
    ) -> None:
        """Find the snapshots in the directory. This waits for the disk."""
        self._directory = directory
        self._file_system = file_system
        self._run_in_background = run_in_background
        self._fatal = fatal
        self._writing: SnapshotId | None = None
        self._written: SnapshotId | OSError | None = None
        file_system.make_directory(directory)
        file_system.sync_directory(directory.parent)
        self._latest = max(self._stored(), default=None)
        self._remove_unfinished()

    @property
    def latest(self) -> SnapshotId | None:
        """The newest durable snapshot, if there is any."""
        return self._latest

    @property
    def writing(self) -> bool:
        """Whether one is being written, or has been and :meth:`finished` has not been asked."""
        return self._writing is not None

    def load(self) -> Snapshot | None:
        """Read the newest one. Raises :exc:`StorageError` if it is damaged. Waits for the disk."""
        if self._latest is None:
            return None
        path = self._directory / self._latest.file_name
        content = read_metadata_file(self._file_system, path)
        try:
            snapshot = Snapshot.parse(content)
        except StorageError as error:
            raise StorageError(f"{path}: {error}; give this node an empty directory") from error
        if snapshot.id != self._latest:
            raise StorageError(f"{path} contains the snapshot of entry {snapshot.id.index}")
        self._remove_superseded()  # not before it is known to be sound
        return snapshot

    def load_to_serve(self) -> Snapshot:
        """Read the newest one, to send it. Waits for the disk; stops the node if it is damaged."""
        reason = f"there is no snapshot in {self._directory}"
        try:
            with stop_on_disk_error(self._fatal, f"reading a snapshot from {self._directory}"):
                snapshot = self.load()
        except StorageError as error:
            reason, snapshot = str(error), None
        if snapshot is None:
            self._fatal(f"a peer needs a snapshot: {reason}")
        return snapshot

    def write(self, snapshot_id: SnapshotId, state: bytes, voters: VoterSet | None = None) -> None:
        """Begin to write a snapshot; ask :meth:`finished` for the end. One at a time."""
        assert self._writing is None
        assert self._latest is None or snapshot_id > self._latest
        self._writing, self._written = snapshot_id, None

        def write() -> None:
            path = self._directory / snapshot_id.file_name
            try:
                self._file_system.replace(path, Snapshot.of(snapshot_id, state, voters).content)
            except OSError as error:
                self._written = error
            else:
                self._written = snapshot_id

        self._run_in_background(write)

    def finished(self) -> bool:
        """Whether one has become durable since the last call. Stops the node if that failed."""
        written = self._written
        if written is None:
            return False
        self._writing = self._written = None
        with stop_on_disk_error(self._fatal, f"writing a snapshot to {self._directory}"):
            if isinstance(written, OSError):
                raise written
        self._advance_to(written)
        return True

    def install(self, snapshot: Snapshot) -> None:
        """Make a received snapshot durable. Waits for the disk; stops the node if it fails."""
        path = self._directory / snapshot.id.file_name
        with stop_on_disk_error(self._fatal, f"installing the snapshot {path}"):
            self._file_system.replace(path, snapshot.content)
        self._advance_to(snapshot.id)

    def _advance_to(self, snapshot_id: SnapshotId) -> None:
        self._latest = snapshot_id if self._latest is None else max(self._latest, snapshot_id)
        with stop_on_disk_error(self._fatal, f"removing old snapshots from {self._directory}"):
            self._remove_superseded()

    def _remove_superseded(self) -> None:
        for stored in self._stored():
            if stored not in (self._latest, self._writing):
                self._file_system.remove(self._directory / stored.file_name)

    def _remove_unfinished(self) -> None:
        """Remove what a crash left of a snapshot on its way to its name."""
        for name in self._file_system.list(self._directory):
            if _UNFINISHED.match(name):
                self._file_system.remove(self._directory / name)

    def _stored(self) -> list[SnapshotId]:
        names = map(_NAME.match, self._file_system.list(self._directory))
        return [SnapshotId(int(name[1]), int(name[2])) for name in names if name]
