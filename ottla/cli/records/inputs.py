"""The inputs of ``ottla produce``: files or standard input, and the format of each."""

import asyncio
import gzip
import os
import re
import stat
import sys
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import PurePath
from typing import Final, Literal

from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.records import parquet_folders
from ottla.cli.records.cells import CellFormat
from ottla.cli.records.column_types import ColumnTypes
from ottla.cli.records.csv_layout import CsvOptions
from ottla.cli.records.csv_records import CsvRecords
from ottla.cli.records.json_records import JsonValues, checking_json
from ottla.cli.records.line_records import (
    BadLineError,
    Encode,
    LineRecords,
    Parse,
    as_tombstones,
    key_parser,
    parse_key,
    parse_value,
    with_key_from,
    with_timestamp_from,
)
from ottla.cli.records.lines import (
    GZIP_START,
    LINE_BYTES_MAX,
    CsvLines,
    LineReader,
    LineTooLongError,
    RawLines,
    TextLines,
    TextPieces,
    read_chunks,
)
from ottla.cli.records.parquet_records import ParquetRecords
from ottla.cli.records.record_json import decode_record
from ottla.common.runtime.host import READ_BINARY
from ottla.model.replacing import replace
from ottla.model.wording import named

STANDARD_INPUT: Final = "-"

Syntax = Literal["lines", "csv", "json", "jsonl", "parquet"]

_SYNTAX_OF_SUFFIX: Final[dict[str, Syntax]] = {
    ".csv": "csv",
    ".tsv": "csv",
    ".json": "json",
    ".jsonl": "jsonl",
    ".ndjson": "jsonl",
    ".parquet": "parquet",
}

_DOCUMENT_SUFFIXES: Final = frozenset(
    {".xlsx", ".xls", ".ods", ".xml", ".html", ".yaml", ".yml", ".toml"}
)
"""Formats in which a line is not a record."""


@dataclass(frozen=True, slots=True, kw_only=True)
class InputFormat:
    """The options that decide how lines become records."""

    is_json: bool = False
    is_raw: bool = False
    splits_at_cr: bool = False
    syntax: Syntax | None = None
    """``None``: decided by the name of each file."""
    csv: CsvOptions = field(default_factory=CsvOptions)
    cells: CellFormat = field(default_factory=CellFormat)
    encoding: str | None = None
    key_separator: bytes | None = None
    key_field: str | None = None
    timestamp_field: str | None = None
    empty_is_tombstone: bool = False
    deletes: bool = False
    nan_as_null: bool = False
    is_format_named: bool = False
    """Whether the user has named the format, so that an export is meant to be sent as values."""
    declares_types: bool = True
    """Unless the user gives that header."""
    with_schemas: tuple[str, ...] = ()
    """The parts that are encoded by a schema: key, value."""

    @property
    def has_keys(self) -> bool:
        """Whether records can have keys."""
        return bool(self.is_json or self.key_separator or self.key_field or self.deletes)

    def encoding_also(self, parts: Collection[str]) -> InputFormat:
        """Return the format for a topic that has turned out to have schemas for these parts."""
        if self.is_json:  # A whole record keeps its bytes, if it has them.
            return self
        cells = replace(self.cells, is_typed=False) if "value" in parts else self.cells
        return replace(self, with_schemas=tuple({*self.with_schemas, *parts}), cells=cells)

    def syntax_of(self, name: str) -> Syntax:
        """Return how the input of this name is read."""
        if self.syntax is not None:
            return self.syntax
        if _is_folder(name):
            return "parquet"
        syntax = _SYNTAX_OF_SUFFIX.get(_suffix_of(name), "lines")
        if self.is_raw or self.key_separator is not None or (self.is_json and syntax != "json"):
            return "lines"
        return syntax

    def parser(
        self,
        name: str,
        types: ColumnTypes | None = None,
        folders: Mapping[str, object] | None = None,
    ) -> LineRecords:
        """Return a new parser for one pass over the input of this name."""
        syntax, parse = self.syntax_of(name), self._line_parser()
        if syntax == "lines":
            return LineRecords(parse)
        if syntax == "jsonl":
            return LineRecords(checking_json(parse or parse_value))
        if syntax == "json":
            return JsonValues(parse or parse_value)
        if syntax == "parquet":
            return ParquetRecords(
                self.cells.times,
                types or {},
                folders or {},
                skipped_columns=self.csv.skipped_columns,
                nan_as_null=self.nan_as_null,
                declares_types=self.declares_types,
                key_field=self.key_field,
                timestamp_field=self.timestamp_field,
                has_schema="value" in self.with_schemas,
                deletes=self.deletes,
            )
        return CsvRecords(
            self.csv,
            self.cells,
            types or {},
            key_field=self.key_field,
            timestamp_field=self.timestamp_field,
            empty_is_tombstone=self.empty_is_tombstone,
            deletes=self.deletes,
            declares_types=self.declares_types,
        )

    def _line_parser(self) -> Parse | None:
        parse = key_parser(self.key_separator, empty_is_tombstone=self.empty_is_tombstone)
        if self.is_json:
            parse = partial(decode_record, with_schemas=self.with_schemas)
        if self.key_field is not None:
            parse = with_key_from(self.key_field, parse or parse_value)
        if self.timestamp_field is not None:
            parse = with_timestamp_from(
                self.timestamp_field, self.cells.times, parse or parse_value
            )
        if self.deletes:
            return parse_key if parse is None else as_tombstones(parse)
        return parse or (parse_value if self.with_schemas else None)


def _suffix_of(name: str) -> str:
    """Return the suffix that gives a file's format, such as ``.csv`` for ``a.CSV.gz``."""
    return PurePath(re.sub(r"\.gz(ip)?$", "", name.lower())).suffix


def _is_folder(name: str) -> bool:
    return name != STANDARD_INPUT and os.path.isdir(name)  # noqa: PTH112 -- it never raises


def open_inputs(names: Sequence[str], options: InputFormat) -> list[Input]:
    """Return the inputs, with each folder replaced by its files; or :exc:`CommandError`."""
    inputs, as_parquet = list[Input](), replace(options, syntax="parquet")
    for name in names:
        if _is_folder(name) and options.syntax_of(name) == "parquet":
            inputs += (Input(each, as_parquet, name) for each in parquet_folders.files_in(name))
        else:
            inputs.append(Input(name, options))
    columns = parquet_folders.folder_columns(each.name for each in inputs)
    for each in inputs:
        each.folder_columns = columns[each.name]
    others = (each for each in inputs if each.syntax not in {"parquet", "lines"})
    if unsent := sorted({name for each in others for name in each.folder_columns}):
        say(f"Note: folders' names give columns only for Parquet, so not {named(unsent)}.")
    return inputs


class Input:
    """One file, pipe or terminal. A regular file can be read more than once."""

    def __init__(self, name: str, input_format: InputFormat, folder: str = "") -> None:
        """Raise :exc:`CommandError` if it cannot be read."""
        self.name = "standard input" if name == STANDARD_INPUT else name
        self._path = name
        self._format = input_format
        self.syntax = input_format.syntax_of(name)
        self.folder = folder
        """The folder that the user named instead of this file, if any."""
        self.folder_columns: Mapping[str, object] = {}
        self._descriptor: int | None = None
        """Stays open, unless this is a named regular file: there may be thousands of those."""
        self._start = 0
        self._reader: LineReader | None = None
        self._is_stopped = False
        with self._reading():
            descriptor = sys.stdin.fileno() if self.is_standard else os.open(name, READ_BINARY)
            mode = os.fstat(descriptor).st_mode
            self.is_regular = stat.S_ISREG(mode)
            self.is_terminal = os.isatty(descriptor)
            head = b""
            if self.is_regular or stat.S_ISDIR(mode):
                self._start = os.lseek(descriptor, 0, os.SEEK_CUR)
                head = next(read_chunks(descriptor, unzips=False), b"")
        if self.is_regular and not self.is_standard:
            os.close(descriptor)
        else:
            self._descriptor = descriptor
        self._check_format(head)

    @property
    def is_standard(self) -> bool:
        """Whether this is standard input."""
        return self._path == STANDARD_INPUT

    @property
    def removed(self) -> str:
        """The bytes that the last pass removed from the text, in words; empty if none."""
        return "" if self._reader is None else self._reader.left_out

    def parser(self, encode: Encode | None = None, types: ColumnTypes | None = None) -> LineRecords:
        """Return a new parser for one pass."""
        parser = self._format.parser(self._path, types, self.folder_columns)
        parser.encode = encode
        return parser

    def encode_also(self, parts: Collection[str]) -> None:
        """See :meth:`InputFormat.encoding_also`."""
        self._format = self._format.encoding_also(parts)

    def stop(self) -> None:
        """End the current pass after the lines that are already read."""
        self._is_stopped = True
        if self._reader is not None:
            self._reader.stop()

    async def lines(self, parser: LineRecords) -> AsyncIterator[list[bytes]]:
        """Yield chunks of lines from the start.

        Raises :exc:`CommandError`, or :exc:`BadLineError` with the line number from ``parser``.
        """
        with self._reading():
            descriptor = self._descriptor
            if descriptor is None:
                descriptor = os.open(self._path, READ_BINARY)
            elif self.is_regular:
                os.lseek(descriptor, self._start, os.SEEK_SET)
            if isinstance(parser, ParquetRecords):
                with open(descriptor, "rb", closefd=self._descriptor is None) as file:  # noqa: ASYNC230
                    for rows in parser.chunks(file, self.name):
                        yield rows
                        await asyncio.sleep(0)
                        if self._is_stopped:
                            break
                return
            self._reader = LineReader(
                descriptor,
                self._splitter(),
                closes=self._descriptor is None,
                unzips=not self._format.is_raw,
            )
            try:
                async for lines in self._reader.chunks():
                    yield lines
            except LineTooLongError:
                raise BadLineError(
                    parser.lines_read + 1,
                    f"is longer than {LINE_BYTES_MAX:,} bytes, the limit for a record; if lines "
                    "end with CR, specify --split-at-cr",
                ) from None

    def _check_format(self, head: bytes) -> None:
        """Reject an input that cannot be read in its format."""
        options = self._format
        if self.syntax == "parquet":
            if not self.is_regular:
                raise CommandError(
                    f"{self.name} is not a file, and Parquet is read from its end; save it first"
                )
            if head.startswith(GZIP_START):
                raise CommandError(f"{self.name} is Parquet inside gzip; decompress it first")
            return
        if self.syntax == "csv" and options.cells.is_typed and not self.is_regular:
            raise CommandError(
                f"{self.name} is not a file, and --typed reads all rows before it sends any; save "
                "it first"
            )
        suffix = _suffix_of(self._path)
        if suffix in _DOCUMENT_SUFFIXES and not (options.syntax or options.is_raw):
            raise CommandError(
                f"{self.name} is a document in {suffix[1:].upper()} format; save it as CSV or "
                "JSON, or send each line as a record with --input-format lines"
            )

    def _splitter(self) -> RawLines | TextLines:
        options = self._format
        if options.is_raw:
            return RawLines()
        if self.syntax == "csv":
            return CsvLines(options.encoding)
        return (TextPieces if self.syntax == "json" else TextLines)(
            options.encoding, splits_at_cr=options.splits_at_cr
        )

    @contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except gzip.BadGzipFile as error:
            raise CommandError(
                f"cannot decompress {self.name}: {error}; check that the file is complete"
            ) from error
        except OSError as error:
            raise CommandError(
                f"cannot read {self.name}: {error.strerror}; specify a file, or pipe the records in"
            ) from error
