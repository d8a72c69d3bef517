"""Reads a journal after a crash, and checks that it is complete.

    needed entries        7  8  9  10            intact
    the last is torn      7  8  9  ?? mark 11    it was never acknowledged, and is dropped
    one in the middle     7  ?? 9  10            damage: acknowledged records may be lost
    the end is lost       7  8                   damage, if the witness has recorded entry 9

The *witness* (:mod:`ottla.common.runtime.witness`) is outside the journal's directory. It exists
only while the journal has files, and records only what is durable, so no crash leaves it ahead::

    statement   8 token | uint64 number of the next entry | uint64 total size of the files

Two more signs of damage need no witness. A file gets its full size before its first entry, and a
clean shutdown removes the journal before it writes its marker. A bad sector counts as damage
wherever it is, and the entries around it are used.

Reading changes nothing, so tools may read the journal of a running broker.
"""

import re
import struct
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct, field

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_file_around_bad_sectors
from ottla.common.runtime.witness import read_statements
from ottla.model.limits import KIB, MIB
from ottla.storage.journal.entries import TOKEN_BYTES, Entry, LogKey, Part, entries_in, parts_in

JOURNAL_DIRECTORY: Final = "journal"
WITNESS_FILE: Final = "last-journal-entry"
STATEMENT: Final = struct.Struct("<8sQQ")

JOURNAL_FILE_BYTES: Final = (256 * KIB, 1 * MIB, 4 * MIB, 16 * MIB, 16 * MIB, 16 * MIB)
"""The sizes of a journal's files, which are added as traffic needs them. Their sum bounds what a
broker reads at startup. A used file of another size is damaged, so no size may be dropped.
"""

_FILE_NAME: Final = re.compile(rf"([0-9a-f]{{{2 * TOKEN_BYTES}}})\.([0-9]+)\.journal\Z")


class FoundFile(Struct, frozen=True):
    """A file with entries that are needed."""

    path: Path
    end_number: int
    """One more than the number of its last entry."""
    end_position: int


class JournalContents(Struct, kw_only=True):
    """What was found in a journal, and whether it is damaged."""

    token: bytes = b""
    first_needed: int = 0
    files: list[FoundFile] = field(default_factory=list)
    """The journal's files, the oldest first."""
    unused: list[Path] = field(default_factory=list)
    parts: dict[LogKey, list[Part]] = field(default_factory=dict)
    """The parts of each log, in the order in which they were written."""
    has_witness: bool = False
    has_bad_sectors: bool = False
    damage: str | None = None


def file_name(token: bytes, index: int) -> str:
    """Return the name of one file of a journal."""
    return f"{token.hex()}.{index}.journal"


def read_journal(
    data_directory: Path,
    *,
    file_system: FileSystem,
    file_bytes: Sequence[int] = JOURNAL_FILE_BYTES,
    stopped_cleanly: bool = False,
) -> JournalContents:
    """Read the journal of a data directory, if it has one. Raises :exc:`OSError`."""
    directory = data_directory / JOURNAL_DIRECTORY
    # Before the files, which a running broker only adds to.
    statements = read_statements(data_directory / WITNESS_FILE, file_system=file_system)
    witnessed = [STATEMENT.unpack(each) for each in statements or () if len(each) == STATEMENT.size]
    names = file_system.list(directory) if file_system.exists(directory) else ()
    tokens = {
        directory / name: bytes.fromhex(match[1])
        for name in names
        if (match := _FILE_NAME.match(name))
    }
    token = witnessed[0][0] if witnessed else max(tokens.values(), default=b"")
    contents = JournalContents(token=token, has_witness=statements is not None)
    damage: list[str] = []
    found: dict[bytes, dict[Path, list[Entry]]] = {}
    size_bytes = 0
    for path, of_file in tokens.items():
        content, failure = read_file_around_bad_sectors(file_system, path)
        if failure is not None:
            contents.has_bad_sectors = True
            damage.append(f"{path} is damaged: {failure}")
        found.setdefault(of_file, {})[path] = list(entries_in(content, of_file))
        size_bytes += len(content)
        if of_file != token:
            damage.append(f"{path} belongs to an earlier journal, or to that of another broker")
        elif content.startswith(token) and len(content) not in file_bytes:
            damage.append(f"{path} was truncated to {len(content)} bytes")
    if contents.has_witness and not found:
        damage.append(f"{directory} is missing or empty, but it was in use")
    elif size_bytes < (had_bytes := max((size for _, _, size in witnessed), default=0)):
        damage.append(f"the files in {directory} have {size_bytes} bytes, but had {had_bytes}")
    witnessed_end = max((end for _, end, _ in witnessed), default=0)
    if (missing := _collect(found.pop(token, {}), contents, witnessed_end)) is not None:
        damage.append(f"entry {missing} in {directory} is damaged or missing, but it was synced")
    for other in found.values():  # it may be the witness that is wrong, so replay what fits
        _collect(other, contents, 0)
    if stopped_cleanly and contents.parts:
        damage.append(f"{directory} has records, but a clean shutdown removes the journal")
    contents.damage = next(iter(damage), None)
    return contents


def _collect(found: dict[Path, list[Entry]], contents: JournalContents, end: int) -> int | None:
    """Fill in ``contents``; return the first needed entry that is known to be lost.

    The entries below ``end`` are known to have been durable.
    """
    entries = [entry for of_file in found.values() for entry in of_file]
    contents.first_needed = first = max((entry.first_needed for entry in entries), default=0)
    for path, of_file in found.items():
        needed = [entry for entry in of_file if entry.body is not None and entry.number >= first]
        if needed:
            contents.files.append(FoundFile(path, needed[-1].number + 1, needed[-1].end_position))
        else:
            contents.unused.append(path)
    contents.files.sort(key=lambda file: file.end_number)
    bodies = _bodies_from(first, entries)
    for number in sorted(bodies):
        for part in parts_in(bodies[number]):
            contents.parts.setdefault(part.key, []).append(part)
    # The end mark of a torn write may have reached the disk without its entry.
    end = max([end, *(entry.number - (entry.body is None) for entry in entries)])
    return next((number for number in range(first, end) if number not in bodies), None)


def _bodies_from(first: int, entries: list[Entry]) -> dict[int, memoryview]:
    """Return the bodies of the entries from number ``first`` on, by their numbers."""
    bodies: dict[int, memoryview] = {}
    for entry in entries:
        # A release that failed may have left an empty entry whose number was used again.
        if entry.body is not None and entry.number >= first and not bodies.get(entry.number):
            bodies[entry.number] = entry.body
    return bodies
