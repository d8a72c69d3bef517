"""A small file that records how far another file was written, so that a lost end is detected.

A log that lost its last entries looks like one that never had them. Only a second file can show the
difference. The owner records its progress here *after* that is durable, so every statement that a
crash leaves is true, even an old one. So a statement needs no sync, and a torn one is ignored.

    sector 0    the latest statement       in the page cache: it survives a crash of the process
    sector 1    the last synced statement  it survives a power failure, too

    statement   uint32 CRC-32 of the rest | uint8 size | content             little-endian

Each sector has at most one writing thread.
"""

from contextlib import suppress
from pathlib import Path
from typing import Final
from zlib import crc32

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import overwrite_bad_blocks, read_file_around_bad_sectors

_SECTOR_BYTES: Final = 512
_FILE_BYTES: Final = 2 * _SECTOR_BYTES
_CHECKSUM_BYTES: Final = 4


class Witness:
    """An open witness file; see the module. A statement has at most 255 bytes."""

    def __init__(self, path: Path, *, file_system: FileSystem) -> None:
        """Open the file, or create it without statements. Raises :exc:`OSError`."""
        if not file_system.exists(path) or len(_read(path, file_system)) != _FILE_BYTES:
            file_system.replace(path, bytes(_FILE_BYTES))
        self._file = file_system.open(path)
        self._synced: bytes | None = None

    def record(self, statement: bytes) -> None:
        """Replace the latest statement, without a sync. After an error, an older one remains."""
        with suppress(OSError):
            self._file.overwrite(0, [_encode(statement)], sync=False)

    def record_durably(self, statement: bytes) -> None:
        """Replace the synced statement. Waits for the disk; raises :exc:`OSError`."""
        if statement != self._synced:
            self._synced = None
            overwrite_bad_blocks(self._file, _SECTOR_BYTES, [_encode(statement)])
            self._synced = statement

    def close(self) -> None:
        """Release the descriptor."""
        self._file.close()


def read_statements(path: Path, *, file_system: FileSystem) -> list[bytes] | None:
    """Return the intact statements; ``None`` if there is no such file. Raises :exc:`OSError`."""
    if not file_system.exists(path):
        return None
    content = _read(path, file_system)
    statements = []
    for start in (0, _SECTOR_BYTES):
        sector = content[start : start + _SECTOR_BYTES]
        size = int.from_bytes(sector[_CHECKSUM_BYTES : _CHECKSUM_BYTES + 1])
        statement = sector[_CHECKSUM_BYTES + 1 :][:size]
        if sector.startswith(_encode(statement)):
            statements.append(statement)
    return statements


def _read(path: Path, file_system: FileSystem) -> bytes:
    """A statement in a bad sector is ignored, like a torn one."""
    return read_file_around_bad_sectors(file_system, path).content


def _encode(statement: bytes) -> bytes:
    sized = bytes([len(statement)]) + statement
    return crc32(sized).to_bytes(_CHECKSUM_BYTES, "little") + sized
