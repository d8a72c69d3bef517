"""Detects the delimiter and the header of a CSV file from its first lines.

The delimiter is the candidate that gives the most rows the same number of fields. The header is the
first row that names the table's columns; shorter rows above it are titles. When two readings are
equally plausible, detection fails with the option that decides it, because a wrong guess would put
records into a topic that cannot be taken out again.

:class:`csv.Sniffer` reads other files. It fails on a title or on a single column, and where two
delimiters fit, it silently takes the comma.
"""

import csv
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Literal, NamedTuple

from ottla.cli.records.line_records import BadLineError

DELIMITERS: Final = (",", ";", "\t", "|")

_DECLARATION: Final = re.compile(r'"?sep=(.)"?[,;\t ]*', re.IGNORECASE)
"""Excel's first line for naming the delimiter."""

_PLAIN_QUOTE: Final = "\ud800"
"""Stands for a quote that is data while the layout is detected. No decoded text contains it."""

_NUMBER_OR_DATE: Final = re.compile(r"[-+(]?[$€£]?\d[\d.,:/TZ+\- ]*[%)$€£]?")


@dataclass(frozen=True, slots=True, kw_only=True)
class CsvOptions:
    """What the user specified about the layout; the rest is detected."""

    delimiter: str | None = None
    header_line: int | None = None
    columns: tuple[str, ...] = ()
    """Without ``header_line``, the input has no header; with it, these replace its names."""
    skipped_columns: tuple[str, ...] = ()
    has_quotes: bool | None = None
    """False: a quote is an ordinary character, as in the TSV that databases write."""

    total_row: Literal["send", "skip"] | None = None
    """What to do with a last row that looks like a spreadsheet's total."""

    @property
    def quoting(self) -> Literal[0, 3]:
        """For the ``csv`` module."""
        return csv.QUOTE_NONE if self.has_quotes is False else csv.QUOTE_MINIMAL


class Layout(NamedTuple):
    """How to read the rows of one input."""

    delimiter: str
    columns: Sequence[str]
    """An empty name marks a column that the header leaves unnamed."""
    header: Sequence[str]
    """The header's cells in the input; empty if it has none."""
    header_line: int
    """0 if there is no header."""
    lines_before_data: int
    is_padded: bool
    """Whether the first row has spaces after its delimiters, so that spaces are not data."""


class _Row(NamedTuple):
    line: int
    last_line: int
    cells: list[str]

    @property
    def filled(self) -> int:
        return sum(map(bool, self.cells))


def shown(delimiter: str) -> str:
    """Return a delimiter as it is typed in a shell."""
    return r"'\t'" if delimiter == "\t" else f"'{delimiter}'"


def detect_layout(lines: Sequence[str], options: CsvOptions) -> Layout | None:
    """Return the layout, or ``None`` if all lines are blank; raises :exc:`BadLineError`."""
    declared = _DECLARATION.fullmatch(lines[0].rstrip("\r\n")) if lines else None
    skipped = options.header_line - 1 if options.header_line else int(declared is not None)
    if options.has_quotes is False:
        lines = [line.replace('"', _PLAIN_QUOTE) for line in lines]
    delimiter = options.delimiter or (declared[1] if declared else _delimiter(lines, skipped))
    rows = _rows(lines, skipped, delimiter)
    if options.header_line and (not rows or rows[0].line != options.header_line):
        raise BadLineError(options.header_line, "is blank or missing; check --header-line")
    if not rows:
        return None
    if options.columns and not options.header_line:
        return Layout(
            delimiter, options.columns, (), 0, skipped, _is_padded(lines, rows[0], delimiter)
        )
    header = rows[0] if options.header_line else _header(rows)
    if not options.header_line:
        _check_title(lines, rows, header)
        if line := _units_line(rows[rows.index(header) + 1 :]):
            raise BadLineError(
                line,
                f"looks like units or a second header; skip it with --header-line {line} --columns "
                f"NAME,NAME,..., or specify --header-line {header.line} if it is data",
            )
    columns = options.columns or header.cells
    repeated = [name for name, count in Counter(columns).items() if name and count > 1]
    if repeated:
        raise BadLineError(
            header.line,
            f"names the column {repeated[0]!r} more than once; rename the columns with "
            f"--header-line {header.line} --columns NAME,NAME,...",
        )
    return Layout(
        delimiter,
        columns,
        header.cells,
        header.line,
        header.last_line,
        _is_padded(lines, header, delimiter),
    )


def _units_line(rows: Sequence[_Row]) -> int:
    """Return the line of the first row if it has no digits, and words above a column of numbers."""
    if not rows or any(map(str.isdigit, "".join(rows[0].cells))):
        return 0
    columns = zip(*(row.cells for row in rows), strict=False)
    return rows[0].line * any(first and _are_numbers(others) for first, *others in columns)


def _are_numbers(cells: Sequence[str]) -> bool:
    return any(cells) and all(map(_NUMBER_OR_DATE.fullmatch, filter(None, cells)))


def _is_padded(lines: Sequence[str], row: _Row, delimiter: str) -> bool:
    _, *others = next(csv.reader(lines[row.line - 1 : row.last_line], delimiter=delimiter))
    return any(others) and all(cell.startswith(" ") for cell in others if cell)


def _rows(lines: Sequence[str], skipped: int, delimiter: str) -> list[_Row]:
    """Return the rows that are not blank, with their cells stripped."""
    reader = csv.reader(lines[skipped:], delimiter=delimiter, skipinitialspace=delimiter != " ")
    rows, line = [], skipped + 1
    try:
        for cells in reader:
            row = _Row(
                line,
                skipped + reader.line_num,
                [cell.strip().replace(_PLAIN_QUOTE, '"') for cell in cells],
            )
            line = row.last_line + 1
            if row.filled:
                rows.append(row)
    except csv.Error:
        pass  # reported with its line when the rows are read
    return rows


def _width(rows: Sequence[_Row]) -> tuple[int, int]:
    """Return the most common number of fields above one, and how many rows have it."""
    counts = Counter(len(row.cells) for row in rows if len(row.cells) > 1)
    return max(counts.items(), key=lambda each: (each[1], each[0]), default=(1, 0))


def _delimiter(lines: Sequence[str], skipped: int) -> str:
    scores: dict[str, tuple[int, int]] = {}
    for candidate in DELIMITERS:
        rows = _rows(lines, skipped, candidate)
        _, count = _width(rows)
        if count > 1 or (count and len(rows) == 1):
            # A cell that ends in a quote was split at a character inside a quoted field.
            split_quotes = sum(cell.endswith('"') for row in rows for cell in row.cells)
            scores[candidate] = (count, -split_quotes)
    best = [each for each, score in scores.items() if score == max(scores.values())]
    if len(best) > 1:
        raise BadLineError(
            skipped + 1,
            f"and the following lines could be separated by {' or '.join(map(shown, best))}; "
            "specify which with --delimiter",
        )
    return best[0] if best else _delimiter_of_first_row(lines, skipped)


def _delimiter_of_first_row(lines: Sequence[str], skipped: int) -> str:
    """Return the delimiter of input in which no two rows agree: one column, or a broken table."""
    widths = {
        each: len(rows[0].cells) for each in DELIMITERS if (rows := _rows(lines, skipped, each))
    }
    return max(widths, key=widths.__getitem__, default=DELIMITERS[0])


def _header(rows: Sequence[_Row]) -> _Row:
    width, count = _width(rows)
    most = max((row.filled for row in rows if len(row.cells) == width), default=1)
    if count <= 1:
        most = 1
    # A data frame's export leaves the name of its first column empty.
    index, header = next(
        (index, row)
        for index, row in enumerate(rows)
        if row.filled + (row.filled > 1 and not row.cells[0]) >= most
    )
    doubtful = [row for row in rows[:index] if row.filled > max(1, most / 2)]
    looks_like_data = [cell for cell in header.cells if _NUMBER_OR_DATE.fullmatch(cell)]
    if doubtful and not _is_preamble(doubtful[-1]):
        raise BadLineError(
            doubtful[-1].line,
            f"could be the header, and so could line {header.line}; specify which with "
            "--header-line",
        )
    if looks_like_data:
        raise BadLineError(
            header.line,
            f"looks like data, not like a header: it has the field {looks_like_data[0]!r}. Specify "
            "the header with --header-line, or name the columns with --columns if there is none",
        )
    return header


def _check_title(lines: Sequence[str], rows: Sequence[_Row], header: _Row) -> None:
    """Raise unless the row above the header is clearly a title, and not the real header."""
    index = rows.index(header)
    if index == 0:
        return
    title, data = rows[index - 1], rows[index + 1 :]
    is_set_apart = title.last_line + 1 < header.line or len(title.cells) >= len(header.cells)
    names_numbers = any(map(_are_numbers, zip(*(row.cells for row in data), strict=False)))
    if not (is_set_apart or names_numbers or _is_preamble(title)):
        unused = next((each for each in DELIMITERS if each not in "".join(lines)), "^")
        raise BadLineError(
            rows[0].line,
            f"could be a title or the header; specify --header-line {header.line} for a title, "
            f"or --delimiter {shown(unused)} if the file has only one column",
        )


def _is_preamble(row: _Row) -> bool:
    """Return whether a row is a comment or a note such as ``Exported:,2026-01-31``."""
    first = row.cells[0]
    return first.startswith("#") or first.endswith(":")
