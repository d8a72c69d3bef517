"""Turns the rows of a CSV file into records whose values are JSON objects.

Every field becomes a JSON string. Types are not inferred: ``007`` and ``1.234`` mean different
things in different files. Lines arrive in chunks, so a row with a quoted line break waits until its
closing quote has arrived. Nothing is returned until the layout is detected.
"""

from __future__ import annotations

import csv
import json
from collections.abc import Iterator, Sequence
from typing import Final

from ottla.cli.records.csv_layout import CsvOptions, Layout, detect_layout, shown
from ottla.cli.records.line_records import BadLineError, LineRecords
from ottla.cli.records.record_json import InputRecord
from ottla.model.limits import MIB
from ottla.model.wording import counted

SAMPLE_LINES: Final = 100
"""Lines from which the layout is detected."""

ROW_CHARACTERS_MAX: Final = 16 * MIB
"""Keeps a missing closing quote from filling the memory."""

_END_OF_FILE: Final = "\x1a"
"""Ctrl-Z, with which some Windows programs end a file."""

_TOTALS: Final = frozenset({"total", "totals", "grand total", "sum", "summe", "gesamt"})

_FOREIGN_LETTERS: Final = 4
"""Western European text has fewer consecutive non-ASCII letters; Cyrillic or Chinese has more."""

_NON_ASCII: Final = bytes(byte >> 7 for byte in range(256))
"""A translation table: 1 for a non-ASCII byte, otherwise 0."""


class _Decoder:
    """Decodes UTF-8 or Windows-1252; the first line that is not ASCII decides which."""

    def __init__(self) -> None:
        self.is_windows: bool | None = None

    def decode(self, line: bytes, number: int) -> str:
        if b"\0" in line:
            raise BadLineError(
                number, "contains a zero byte, so this is not CSV text; check --encoding"
            )
        if line.isascii():
            return line.decode()
        try:
            text, is_windows = line.decode(), False
        except UnicodeDecodeError:
            text, is_windows = line.decode("cp1252", "replace"), True
            if "\ufffd" in text or b"\1" * _FOREIGN_LETTERS in line.translate(_NON_ASCII):
                raise BadLineError(
                    number,
                    "is neither UTF-8 nor Windows-1252; specify its encoding, such as --encoding "
                    "cp1251",
                ) from None
        if self.is_windows not in {None, is_windows}:
            raise BadLineError(
                number,
                f"is {'not ' * is_windows}UTF-8, unlike the lines before it; save the file as "
                "UTF-8, or specify --encoding",
            )
        self.is_windows = is_windows
        return text.removeprefix("\ufeff")  # concatenated files each have a byte order mark


class CsvRecords(LineRecords):
    """Reads one CSV input."""

    def __init__(
        self, options: CsvOptions, *, key_field: str | None, empty_is_tombstone: bool, deletes: bool
    ) -> None:
        super().__init__(None)
        csv.field_size_limit(ROW_CHARACTERS_MAX)
        self._options = options
        self._key_field = key_field
        self._empty_is_tombstone = empty_is_tombstone
        self._deletes = deletes
        self._decoder = _Decoder()
        self._layout: Layout | None = None
        self._key_index: int | None = None
        self._total_line = 0
        """The line of the latest row, if that looks like a spreadsheet's total."""
        self._pending: list[str] = []
        """The last lines that were read, which are not part of a complete row yet."""

    @property
    def are_values(self) -> bool:
        """See :class:`LineRecords`."""
        return False

    @property
    def lines_done(self) -> int:
        """See :class:`LineRecords`."""
        return self.lines_read - len(self._pending)

    @property
    def description(self) -> str:
        """See :class:`LineRecords`."""
        layout = self._layout
        if layout is None:
            return ""
        header = f"header in line {layout.header_line}" if layout.header_line else "no header"
        total = f". Warning: line {self._total_line:,} looks like a total, and was sent too"
        return (
            f"CSV{' in Windows-1252' * bool(self._decoder.is_windows)}, delimiter "
            f"{shown(layout.delimiter)}, {header}, columns "
            f"{', '.join(filter(None, layout.columns))}"
            f"{total if self._total_line else ''}"
        )

    def records(self, lines: Sequence[bytes]) -> list[InputRecord]:
        """See :class:`LineRecords`."""
        for line in lines:
            self.lines_read += 1
            text = self._decoder.decode(line, self.lines_read)
            self._pending.append(text.removesuffix(_END_OF_FILE) + "\n")
        if self._layout is None and len(self._pending) < self._sample_lines():
            return []
        return self._take(is_end=False)

    def end(self) -> list[InputRecord]:
        """See :class:`LineRecords`."""
        return self._take(is_end=True)

    def _sample_lines(self) -> int:
        options = self._options
        if options.delimiter and (options.header_line or options.columns):
            return options.header_line or 1
        return (options.header_line or 0) + SAMPLE_LINES

    def _take(self, *, is_end: bool) -> list[InputRecord]:
        if self._layout is None:
            self._detect()
        layout = self._layout
        if layout is None:
            return []
        records = []
        for number, cells in self._rows(layout, is_end=is_end):
            stripped = [cell.strip() for cell in cells]
            if any(stripped) and stripped != layout.header:
                record = self._record(layout, stripped if layout.is_padded else cells, number)
                records.append(self._finished(record, number))
                self._total_line = number if _looks_like_a_total(stripped) else 0
        return records

    def _detect(self) -> None:
        sample_lines = (self._options.header_line or 0) + SAMPLE_LINES
        layout = detect_layout(self._pending[:sample_lines], self._options)
        if layout is None:
            if len(self._pending) >= sample_lines:
                raise BadLineError(
                    1, f"begins {SAMPLE_LINES} blank lines; specify the header with --header-line"
                )
            return
        self._layout = layout
        del self._pending[: layout.lines_before_data]
        if self._key_field is not None:
            self._key_index = _column(layout, self._key_field)

    def _rows(self, layout: Layout, *, is_end: bool) -> Iterator[tuple[int, list[str]]]:
        """Yield the complete rows with their line numbers, and keep the rest pending."""
        first, used = self.lines_done + 1, 0
        reader = csv.reader(
            self._pending,
            delimiter=layout.delimiter,
            skipinitialspace=layout.is_padded,
            strict=True,
        )
        try:
            for cells in reader:
                yield first + used, cells
                used = reader.line_num
        except csv.Error:
            # The row may only lack its closing quote so far. If it is broken, the next line shows.
            is_last = reader.line_num == len(self._pending)
            if is_end or not is_last or sum(map(len, self._pending[used:])) > ROW_CHARACTERS_MAX:
                raise BadLineError(
                    first + used,
                    "has a quoted field that does not end properly; close it with a quote before "
                    'the next delimiter, and write a quote inside it as ""',
                ) from None
        del self._pending[:used]

    def _record(self, layout: Layout, cells: Sequence[str], number: int) -> InputRecord:
        columns = layout.columns
        if any(columns[len(cells) :]) or any(cell.strip() for cell in cells[len(columns) :]):
            raise BadLineError(
                number,
                f"has {counted(len(cells), 'field')} instead of {len(columns)}, with the delimiter "
                f"{shown(layout.delimiter)}; correct or remove the line, quote fields that contain "
                "the delimiter, or specify --delimiter",
            )
        fields = {
            name or f"column {index}": cell
            for index, (name, cell) in enumerate(zip(columns, cells, strict=False), start=1)
            if name or cell
        }
        value = json.dumps(fields, ensure_ascii=False).encode()
        if self._key_index is None:
            return InputRecord(value, None, (), None, None)
        key = cells[self._key_index].strip()
        if not key:
            raise BadLineError(
                number,
                f"has no key: its field {columns[self._key_index]!r} is empty; fill it in, or "
                "remove the line",
            )
        is_tombstone = self._deletes or (
            self._empty_is_tombstone and sum(bool(cell.strip()) for cell in cells) == 1
        )
        return InputRecord(None if is_tombstone else value, key.encode(), (), None, None)


def _looks_like_a_total(cells: Sequence[str]) -> bool:
    return cells[0].rstrip(":").casefold() in _TOTALS


def _column(layout: Layout, name: str) -> int:
    """Return the index of a column; letter case matters only between names that need it."""
    columns = list(layout.columns)
    if name in columns:
        return columns.index(name)
    similar = [index for index, each in enumerate(columns) if each.casefold() == name.casefold()]
    if len(similar) != 1:
        raise BadLineError(
            max(1, layout.header_line),
            f"has no column {name!r}; specify one of {', '.join(filter(None, columns))} with "
            "--key-field",
        )
    return similar[0]
