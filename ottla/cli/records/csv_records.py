"""Turns the rows of a CSV file into records whose values are JSON objects.

Without a schema or ``--typed``, every field becomes a JSON string, because ``007`` and ``1.234``
mean different things in different files. A row with an empty cell gets a header, by which queries
read that cell as null.

Lines arrive in chunks, so a row with a quoted line break waits until its closing quote has arrived.
Nothing is returned until the layout is detected.

Spreadsheets quote the fields of TSV, but databases do not. Where the two readings of a row differ,
another row must show which is right, or the user must specify it.
"""

import csv
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from ottla.cli.records.cells import CellFormat, Cells
from ottla.cli.records.column_types import ColumnTypes, field_names
from ottla.cli.records.csv_layout import CsvOptions, Layout, detect_layout, shown
from ottla.cli.records.csv_totals import Totals, has_label
from ottla.cli.records.input_record import InputRecord
from ottla.cli.records.line_records import BadLineError, LineRecords, timestamp_in
from ottla.common.record.declared_types import CSV_ROW, TYPES_HEADER
from ottla.model.limits import MIB
from ottla.model.wording import counted

SAMPLE_LINES: Final = 100
"""Lines from which the layout is detected."""

ROW_CHARACTERS_MAX: Final = 16 * MIB
"""Keeps a missing closing quote from filling the memory."""

_END_OF_FILE: Final = "\x1a"
"""Ctrl-Z, with which some Windows programs end a file."""

_ALWAYS_QUOTED: Final = ",;"
"""Delimiters that are too common in text for a format without quotes."""


class CsvRecords(LineRecords):
    """Reads one CSV input."""

    def __init__(
        self,
        options: CsvOptions,
        spelling: CellFormat,
        types: ColumnTypes,
        *,
        key_field: str | None,
        timestamp_field: str | None,
        empty_is_tombstone: bool,
        deletes: bool,
        declares_types: bool,
    ) -> None:
        super().__init__(None)
        csv.field_size_limit(ROW_CHARACTERS_MAX)
        self._options = options
        self._spelling = spelling
        self._types = types
        self._key_field = key_field
        self._timestamp_field = timestamp_field
        self._empty_is_tombstone = empty_is_tombstone
        self._deletes = deletes
        self._declares_types = declares_types
        self.observe: Callable[[int, Mapping[str, str], Cells], None] | None = None
        """Is called with the line number and the cells of each value."""
        self._layout: Layout | None = None
        self._fields: dict[int, str] = {}
        """The name in the record of each column that is sent, by index."""
        self._key_index: int | None = None
        self._timestamp_index: int | None = None
        self._is_quoting_known = options.has_quotes is not None
        self._doubtful_line = 0
        """The first line whose quotes could be data."""
        self._repeated_headers = 0
        self._totals = Totals(0)
        self._total: tuple[int, list[str]] | None = None
        """The latest row with its line, if it looks like a total. It waits for another row."""
        self._pending: list[str] = []
        """The last lines that were read, which are not part of a complete row yet."""

    @property
    def are_values(self) -> bool:
        """Always false, because rows are never sent unchanged as values."""
        return False

    @property
    def lines_done(self) -> int:
        """The number of lines whose records have been returned."""
        return self._total[0] - 1 if self._total else self.lines_read - len(self._pending)

    @property
    def description(self) -> str:
        """The detected format, for the user to check; empty if nothing was detected."""
        layout = self._layout
        if layout is None:
            return ""
        header = f"header in line {layout.header_line}" if layout.header_line else "no header"
        sentences = [
            (
                f"CSV, delimiter {shown(layout.delimiter)}, {header}, columns "
                f"{', '.join(filter(None, layout.columns))}"
            )
        ]
        renamed = [
            f"{layout.columns[index]} is {name}"
            for index, name in self._fields.items()
            if name != layout.columns[index]
        ]
        missing = [name for name in self._types if name not in self._fields.values()]
        for words, names in (
            ("In the schema,", renamed),
            ("Not in the schema:", self._unknown_columns()),
            ("Fields without a column:", missing),
        ):
            sentences += [f"{words} {', '.join(names)}"] * bool(names)
        if self._repeated_headers:
            sentences.append(
                f"Skipped {counted(self._repeated_headers, 'row')} equal to the header"
            )
        return ". ".join(sentences)

    def records(self, lines: Sequence[bytes]) -> list[InputRecord]:
        """Return the records that these lines complete; raises :exc:`BadLineError`.

        A line may still have its end, which is data within a quoted field.
        """
        self.lines_read += len(lines)
        texts = (line.decode().removesuffix(_END_OF_FILE) for line in lines)
        self._pending += (each if each.endswith(("\n", "\r")) else f"{each}\n" for each in texts)
        if self._layout is None and len(self._pending) < self._sample_lines():
            return []
        return self._take(is_end=False)

    def end(self) -> list[InputRecord]:
        """Return the records that were held back until the end; raises :exc:`BadLineError`."""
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
        rows = list(self._rows(layout, is_end=is_end))
        if self._doubtful_line:
            raise BadLineError(
                self._doubtful_line,
                "has quotes that could enclose a field or be part of its text; specify --quotes "
                "(as spreadsheets write) or --no-quotes (as databases write)",
            )
        converter = Cells(self._spelling, self._types, delimiter=layout.delimiter)
        records = []
        for number, cells in self._data_rows(layout, rows, is_end=is_end):
            try:
                record = self._record(layout, converter, cells, number)
            except ValueError as error:
                raise BadLineError(number, str(error)) from None
            records.append(self._finished(record, number))
        return records

    def _data_rows(
        self, layout: Layout, rows: Iterable[tuple[int, list[str]]], *, is_end: bool
    ) -> Iterator[tuple[int, list[str]]]:
        """Leave out blank rows, repeated headers and a final total."""
        data = [self._total] if self._total else []
        for number, cells in rows:
            stripped = [cell.strip() for cell in cells]
            if stripped and stripped == layout.header:
                self._repeated_headers += 1
            elif any(stripped):
                data.append((number, stripped if layout.is_padded else cells))
        if data and self._options.total_row != "send":
            self._totals.add([cells for _, cells in data[:-1]])
            last = data[-1][1]
            is_expected = self._options.total_row == "skip" and has_label(last)
            self._total = data.pop() if is_expected or self._totals.may_be_total(last) else None
            self._totals.add([] if self._total else [last])
        yield from data
        if is_end and self._total and self._options.total_row is None:
            raise BadLineError(
                self._total[0], "looks like a total; specify --total-row skip, or --total-row send"
            )

    def _finished(self, record: InputRecord, number: int) -> InputRecord:
        try:
            return super()._finished(record, number)
        except BadLineError as error:
            if not (unknown := self._unknown_columns()):
                raise
            raise BadLineError(
                number,
                f"{error}. The schema has no field for the column {unknown[0]!r}; leave it out "
                "with --skip-column, or rename the columns with --header-line and --columns",
            ) from None

    def _unknown_columns(self) -> list[str]:
        names = self._fields.values() if self._types else ()
        return [name for name in names if name and name not in self._types]

    def _detect(self) -> None:
        sample_lines = (self._options.header_line or 0) + SAMPLE_LINES
        layout = detect_layout(self._pending[:sample_lines], self._options)
        if layout is None:
            if len(self._pending) >= sample_lines:
                raise BadLineError(
                    1, f"begins {SAMPLE_LINES} blank lines; specify the header with --header-line"
                )
            return
        self._layout, self._totals = layout, Totals(len(layout.columns))
        header = self._pending[layout.header_line - 1] if layout.header_line else ""
        if _has_quoted_field(header.split(layout.delimiter)):
            self._is_quoting_known = True
        del self._pending[: layout.lines_before_data]
        skipped = {_column(layout, each, "--skip-column") for each in self._options.skipped_columns}
        names = enumerate(field_names(layout.columns, self._types))
        self._fields = {index: name for index, name in names if index not in skipped}
        if self._key_field is not None:
            self._key_index = _column(layout, self._key_field, "--key-field")
        if self._timestamp_field is not None:
            self._timestamp_index = _column(layout, self._timestamp_field, "--timestamp-field")

    def _rows(self, layout: Layout, *, is_end: bool) -> Iterator[tuple[int, list[str]]]:
        """Yield the complete rows with their line numbers, and keep the rest pending."""
        first, used = self.lines_read - len(self._pending) + 1, 0
        reader = csv.reader(
            self._pending,
            delimiter=layout.delimiter,
            skipinitialspace=layout.is_padded,
            quoting=self._options.quoting,
            strict=True,
        )
        try:
            for cells in reader:
                if not self._is_quoting_known and '"' in self._pending[used]:
                    lines = self._pending[used : reader.line_num]
                    self._weigh_quotes(layout, lines, cells, first + used)
                yield first + used, cells
                used = reader.line_num
        except csv.Error:
            # The row may only lack its closing quote so far. If it is broken, the next line shows.
            is_last = reader.line_num == len(self._pending)
            if is_end or not is_last or sum(map(len, self._pending[used:])) > ROW_CHARACTERS_MAX:
                raise BadLineError(
                    first + used,
                    "has a quoted field that does not end properly; close it with a quote before "
                    'the next delimiter and write a quote inside it as "", or specify --no-quotes',
                ) from None
        del self._pending[:used]

    def _weigh_quotes(
        self, layout: Layout, lines: Sequence[str], cells: Sequence[str], number: int
    ) -> None:
        """Note whether a row proves that fields are quoted, or could be read without quoting."""
        plain = [line.rstrip("\r\n").split(layout.delimiter) for line in lines]
        if not _has_quoted_field(plain[0]) or plain == [cells]:
            return
        has_doubled_quote = any('"' in cell and cell not in plain[0] for cell in cells)
        fits_plainly = all(len(row) == len(layout.columns) for row in plain)
        if not fits_plainly or (has_doubled_quote and len(lines) == 1):
            self._is_quoting_known, self._doubtful_line = True, 0
        elif len(lines) > 1 or layout.delimiter not in _ALWAYS_QUOTED:
            self._doubtful_line = self._doubtful_line or number

    def _record(
        self, layout: Layout, converter: Cells, cells: Sequence[str], number: int
    ) -> InputRecord:
        """Raise a :exc:`ValueError` whose message continues the words "line N"."""
        columns = layout.columns
        if any(columns[len(cells) :]) or any(cell.strip() for cell in cells[len(columns) :]):
            raise ValueError(
                f"has {counted(len(cells), 'field')} instead of {len(columns)}, with the delimiter "
                f"{shown(layout.delimiter)}; correct or remove the line, quote fields that contain "
                "the delimiter, or specify --delimiter"
                + " or --no-quotes"
                * any(layout.delimiter in cell for cell in cells)
            )
        key = timestamp_ms = None
        is_tombstone = self._deletes
        if self._key_index is not None:
            key = cells[self._key_index].strip()
            if not key or key in self._spelling.nulls:
                raise ValueError(
                    f"has no key: its field {columns[self._key_index]!r} is empty; fill it in, or "
                    "remove the line"
                )
            if self._empty_is_tombstone:
                needed = {self._key_index, self._timestamp_index}
                others = (cell for index, cell in enumerate(cells) if index not in needed)
                is_tombstone = is_tombstone or not any(map(str.strip, others))
        index = self._timestamp_index
        if index is not None and (cells[index].strip() or not is_tombstone):
            timestamp_ms = timestamp_in(columns[index], cells[index], self._spelling.times)
        fields = {
            name or f"column {index + 1}": cells[index]
            for index, name in self._fields.items()
            if name or (index < len(cells) and cells[index])
        }
        if self.observe is not None and not is_tombstone:
            self.observe(number, fields, converter)
        value = None if is_tombstone else converter.as_json(fields)
        is_marked = value and self._declares_types and converter.has_null_as_text(fields)
        headers = ((TYPES_HEADER, CSV_ROW),) if is_marked else ()
        return InputRecord(
            value, None if key is None else key.encode(), headers, None, timestamp_ms
        )


def _has_quoted_field(cells: Sequence[str]) -> bool:
    return any(cell.lstrip(" ").startswith('"') for cell in cells)


def _column(layout: Layout, name: str, option: str) -> int:
    """Return the index of a column; letter case matters only between names that need it."""
    columns = [each or f"column {index}" for index, each in enumerate(layout.columns, start=1)]
    if name in columns:
        return columns.index(name)
    similar = [index for index, each in enumerate(columns) if each.casefold() == name.casefold()]
    if len(similar) != 1:
        raise BadLineError(
            max(1, layout.header_line),
            f"has no column {name!r}; specify one of {', '.join(columns)} with {option}",
        )
    return similar[0]
