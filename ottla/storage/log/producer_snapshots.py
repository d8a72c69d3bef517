"""Snapshots of the producer state: ``.snapshot`` files.

Each is named after the offset at which it was taken. One is taken when a segment is closed, so that
recovery can begin with the next segment, and one when the log is closed, so that reopening it reads
no batches.

A snapshot may have a companion file with the batches that Kafka's format leaves out
(:mod:`ottla.storage.log.earlier_batches`).

A snapshot is only an optimization. It is written without a sync, and a damaged or missing one only
makes recovery read more.
"""

from bisect import bisect_right, insort
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.storage.format import PRODUCERS_SUFFIX, SNAPSHOT_SUFFIX, segment_file
from ottla.storage.log.earlier_batches import EarlierBatch, decode_earlier, encode_earlier
from ottla.storage.log.producer_state import ProducerStates


class ProducerSnapshots:
    """The snapshots of one partition."""

    __slots__ = ("_directory", "_file_system", "_offsets")

    def __init__(self, directory: Path, offsets: Iterable[int], *, file_system: FileSystem) -> None:
        """Args: ``offsets``: of the snapshots that are there."""
        self._directory = directory
        self._file_system = file_system
        self._offsets = sorted(offsets)

    def has(self, offset: int) -> bool:
        """Whether a snapshot at ``offset`` was written."""
        return offset in self._offsets

    def write(self, offset: int, producers: ProducerStates) -> Sequence[Path]:
        """Write what is known of the producers at ``offset``, in place of any other; not synced.

        Returns the files. Raises :exc:`OSError` if one cannot be written; what there is of it
        does not count.
        """
        snapshot = producers.encode()
        earlier = encode_earlier(producers.earlier_batches(), snapshot=snapshot)
        written = [self._write(self._path(offset), snapshot)]
        path = self._path(offset, PRODUCERS_SUFFIX)
        if earlier:
            written.append(self._write(path, earlier))
        elif self._file_system.exists(path):
            self._file_system.remove(path)
        self.add(offset)
        return written

    def add(self, offset: int) -> None:
        """Take note of a snapshot that has been written."""
        if offset not in self._offsets:
            insort(self._offsets, offset)

    def _write(self, path: Path, content: bytes) -> Path:
        file = self._file_system.open(path, create=True)
        try:
            file.truncate(0)
            file.append([content])
        finally:
            file.close()
        return path

    def load(self, producers: ProducerStates, *, offset_min: int, offset_max: int) -> int | None:
        """Load the newest sound snapshot between the two offsets, inclusive; return its offset.

        ``None``, and no producers, if there is none. Damaged ones are removed. ``offset_min`` is
        where the first segment begins: the batches after an older snapshot cannot be replayed.
        """
        while index := bisect_right(self._offsets, offset_max):
            offset = self._offsets[index - 1]
            if offset < offset_min:
                break
            try:
                snapshot = read_whole_file(self._file_system, self._path(offset))
                producers.load(snapshot)
            except ValueError:
                self._remove([offset])
            else:
                producers.load_earlier(self._read_earlier(offset, snapshot))
                return offset
        producers.clear()
        return None

    def _read_earlier(self, offset: int, snapshot: bytes) -> Sequence[EarlierBatch]:
        path = self._path(offset, PRODUCERS_SUFFIX)
        if not self._file_system.exists(path):
            return ()
        try:
            return decode_earlier(read_whole_file(self._file_system, path), snapshot=snapshot)
        except ValueError:
            return ()

    def remove_above(self, offset: int) -> None:
        """Remove the snapshots of a part of the log that is gone."""
        self._remove([known for known in self._offsets if known > offset])

    def remove_all_but(self, offsets: Collection[int]) -> None:
        """Remove the snapshots that no segment begins with, but the newest."""
        self._remove([known for known in self._offsets[:-1] if known not in offsets])

    def forget(self, offsets: Collection[int]) -> None:
        """Take note that these are removed together with their segments."""
        self._offsets = [known for known in self._offsets if known not in offsets]

    def forget_between(self, base_offset: int, end_offset: int) -> None:
        """Take note that a compacted segment has replaced all files between these offsets."""
        self._offsets = [known for known in self._offsets if not base_offset < known < end_offset]

    def _remove(self, offsets: Iterable[int]) -> None:
        for offset in offsets:
            self._offsets.remove(offset)
            for suffix in (PRODUCERS_SUFFIX, SNAPSHOT_SUFFIX):
                # A swap of compacted segments may be removing it on another thread.
                with suppress(FileNotFoundError):
                    self._file_system.remove(self._path(offset, suffix))

    def _path(self, offset: int, suffix: str = SNAPSHOT_SUFFIX) -> Path:
        return segment_file(self._directory, offset, suffix)
