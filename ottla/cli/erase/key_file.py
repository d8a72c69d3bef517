"""Reads the keys to erase from a file: one per line, a column of a table, or a JSON array."""

import csv
import io
import os
import re
from collections.abc import Iterator
from typing import BinaryIO, Final, NamedTuple

import msgspec

from ottla.cli.failure import CommandError
from ottla.common.config.text import NotTextError, decode_text
from ottla.model.limits import MIB
from ottla.model.wording import as_size, why_invalid

FILE_BYTES_MAX: Final = 64 * MIB
"""Far more than the keys of one erasure take, with other columns beside them."""

_DELIMITERS: Final = ",;\t"
_LINE_END: Final = re.compile(r"\r\n|\r|\n")
_MARK: Final = "\ufeff"
"""Files that were concatenated each begin with their byte order mark."""


class GivenKey(NamedTuple):
    """A key as the user wrote it."""

    text: bytes
    place: str
    """Names it in messages: ``line 7 of keys.txt``."""


def read_keys(file: BinaryIO, name: str, *, column: str | None) -> list[GivenKey]:
    """Return the keys without the white space around them; raises :exc:`CommandError`."""
    content = file.read(FILE_BYTES_MAX + 1)
    if len(content) > FILE_BYTES_MAX:
        raise CommandError(f"{name} is larger than {as_size(FILE_BYTES_MAX)}; split it")
    try:
        text = decode_text(content)
    except NotTextError as error:
        raise CommandError(f"{name} {error}") from None
    if column is not None or name.lower().endswith((".csv", ".tsv")):
        found = _cells(text, name, column)
    elif name.lower().endswith(".json") and text.lstrip().startswith("["):
        found = _items(text, name)
    else:
        found = ((f"line {at}", line) for at, line in enumerate(_LINE_END.split(text), 1))
    keys = [
        GivenKey(os.fsencode(stripped), f"{place} of {name}")
        for place, key in found
        if (stripped := key.removeprefix(_MARK).strip())
    ]
    if not keys:
        raise CommandError(f"{name} has no keys; write one key per line")
    return keys


def _cells(text: str, name: str, column: str | None) -> Iterator[tuple[str, str]]:
    """Without a ``column``, a table has one column and no header."""
    first_line = _LINE_END.split(text.lstrip(), maxsplit=1)[0]
    delimiter = max(_DELIMITERS, key=first_line.count)
    rows = csv.reader(io.StringIO(text, newline=""), delimiter=delimiter, strict=True)
    try:
        filled = (row for row in rows if any(cell.strip() for cell in row))
        header = [] if column is None else [cell.strip() for cell in next(filled, [])]
        if column is not None and column not in header:
            raise CommandError(
                f"the first line of {name} has no column {column!r}; specify one of its names"
            )
        index = 0 if column is None else header.index(column)
        for row in filled:
            if any(cell.strip() for cell in row[max(len(header), 1) :]):
                remedy = "quote its cells" if header else "specify --column NAME"
                raise CommandError(f"line {rows.line_num} of {name} has too many columns; {remedy}")
            if index >= len(row) or not row[index].strip():
                raise CommandError(f"line {rows.line_num} of {name} has no key; add or remove it")
            yield f"line {rows.line_num}", row[index]
    except csv.Error as error:
        raise CommandError(f"line {rows.line_num} of {name} is not valid CSV: {error}") from None


def _items(text: str, name: str) -> Iterator[tuple[str, str]]:
    try:
        for number, item in enumerate(msgspec.json.decode(text, type=list[msgspec.Raw]), 1):
            written = msgspec.json.format(bytes(item), indent=-1)
            is_string = written.startswith(b'"')
            yield f"item {number}", msgspec.json.decode(written) if is_string else written.decode()
    except (msgspec.DecodeError, RecursionError) as error:
        raise CommandError(f"{name} is not a valid JSON array: {why_invalid(error)}") from None
