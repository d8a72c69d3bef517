"""A file next to a log with the erasures that have been applied to it.

    #17 400 0    no batch below offset 400 has a record of the cluster's first 17 erasures
    #17 400 1    the same; since then, a later pass may have replaced segments

Ottla 0.8.0 wrote the id of an erasure instead, which cannot begin with ``#``. Each version takes
the other's word for no erasure, and searches the log once more.

The offset is lowered whenever the log loses its end, because another replica may send the same
records again. Losing the file only means that the log is searched once more.

The line ends with a CRC-32C of its words and the partition's name, so the file of another partition
does not count.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.storage.text_checkpoint import decode_lines, encode_lines

FILE_NAME: Final = "log-erasure-checkpoint"


class ErasedTo(Struct, frozen=True, kw_only=True):
    """How far erasures have been applied to a log."""

    erasures_applied: int = 0
    offset: int = 0
    is_rewriting: bool = False
    """Whether what is derived from the log, such as its key index, may have erased records."""

    def may_have_gaps_from(self, offset: int) -> bool:
        """Whether records at ``offset`` or later may have been erased."""
        return self.is_rewriting or offset < self.offset


class ErasureNote:
    """The file of one log. Methods that change it wait for the disk, and raise :exc:`OSError`."""

    __slots__ = ("_directory", "_file_system", "_partition", "done")

    def __init__(self, directory: Path, partition: TopicPartition, file_system: FileSystem) -> None:
        self._directory = directory
        self._partition = partition
        self._file_system = file_system
        self.done = _NOTHING

    def read(self) -> None:
        """Take :attr:`done` from the file, if there is an intact one."""
        path = self._directory / FILE_NAME
        if self._file_system.exists(path):
            try:
                (self.done,) = decode_lines(read_whole_file(self._file_system, path), self._decode)
            except ValueError:
                self.done = ErasedTo(is_rewriting=True)

    def write(self, done: ErasedTo) -> None:
        """Replace the file; it survives a crash when this returns."""
        line = f"#{done.erasures_applied} {done.offset} {done.is_rewriting:d}"
        content = encode_lines([f"{line} {self._checksum(line)}"])
        self._file_system.replace(self._directory / FILE_NAME, content)
        self.done = done

    def lower_to(self, offset: int) -> None:
        """State nothing about the batches from ``offset`` on. This also works on a full disk."""
        if offset < self.done.offset:
            try:
                self.write(replace(self.done, offset=offset))
            except OSError:
                if self._file_system.exists(path := self._directory / FILE_NAME):
                    self._file_system.remove(path)
                self._file_system.sync_directory(self._directory)
                self.done = ErasedTo(is_rewriting=self.done.is_rewriting)

    def _decode(self, words: Sequence[str]) -> ErasedTo:
        applied, offset, is_rewriting, checksum = words
        if int(checksum) != self._checksum(" ".join(words[:-1])):
            raise ValueError("it does not match its checksum")
        count = int(applied[1:]) if applied.startswith("#") else 0
        return ErasedTo(
            erasures_applied=count, offset=int(offset), is_rewriting=is_rewriting == "1"
        )

    def _checksum(self, line: str) -> int:
        return crc32c(f"{self._partition.topic} {self._partition.partition} {line}".encode())


_NOTHING: Final = ErasedTo()
