"""Reads a journal after a crash, and checks that it is complete.

    needed entries        7  8  9  10            intact
    the last is torn      7  8  9  ?? mark 11    it was never acknowledged, and is dropped
    one in the middle     7  ?? 9  10            damage: acknowledged records may be lost

Reading changes nothing, so tools may read the journal of a running broker.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from msgspec import Struct, field

from ottla.runtime.files import FileSystem
from ottla.storage.journal.entries import TOKEN_BYTES, Entry, LogKey, Part, entries_in, parts_in

JOURNAL_DIRECTORY: Final = "journal"

_FILE_NAME: Final = re.compile(rf"([0-9a-f]{{{2 * TOKEN_BYTES}}})\.([0-9]+)\.journal\Z")


class FoundFile(Struct, frozen=True):
    """A file with entries that are needed."""

    path: Path
    end_number: int
    """One more than the number of its last entry."""
    end_position: int


class JournalContents(Struct, kw_only=True):
    """See the module."""

    token: bytes = b""
    first_needed: int = 0
    files: list[FoundFile] = field(default_factory=list)
    """The oldest first."""
    unused: list[Path] = field(default_factory=list)
    parts: dict[LogKey, list[Part]] = field(default_factory=dict)
    """Of each log, in the order in which they were written."""
    damage: str | None = None


def file_name(token: bytes, index: int) -> str:
    """Return the name of one file of a journal."""
    return f"{token.hex()}.{index}.journal"


def read_journal(data_directory: Path, *, file_system: FileSystem) -> JournalContents:
    """Read the journal of a data directory, if it has one. Raises :exc:`OSError`."""
    directory = data_directory / JOURNAL_DIRECTORY
    contents = JournalContents()
    found: dict[Path, list[Entry]] = {}
    for name in file_system.list(directory) if file_system.exists(directory) else ():
        if match := _FILE_NAME.match(name):
            token = bytes.fromhex(match[1])
            if contents.token not in {b"", token}:
                contents.damage = f"{directory} has files of two journals"
            contents.token = token
            found[directory / name] = list(entries_in(file_system.read(directory / name), token))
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
    end = max((entry.number - (entry.body is None) for entry in entries), default=0)
    missing = next((number for number in range(first, end) if number not in bodies), None)
    if missing is not None:
        contents.damage = f"entry {missing} in {directory} is damaged, but later ones are intact"
    return contents


def _bodies_from(first: int, entries: list[Entry]) -> dict[int, memoryview]:
    """Return the bodies of the entries from number ``first`` on, by their numbers."""
    bodies: dict[int, memoryview] = {}
    for entry in entries:
        # A release that failed may have left an empty entry whose number was used again.
        if entry.body is not None and entry.number >= first and not bodies.get(entry.number):
            bodies[entry.number] = entry.body
    return bodies
