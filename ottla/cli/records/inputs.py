"""The inputs of ``ottla produce``: files or standard input, and the format of each."""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import PurePath
from typing import Final

from ottla.cli.failure import CommandError
from ottla.cli.records.csv_layout import CsvOptions
from ottla.cli.records.csv_records import CsvRecords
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
)
from ottla.cli.records.lines import (
    LINE_BYTES_MAX,
    LineReader,
    LineTooLongError,
    RawLines,
    TextLines,
)
from ottla.cli.records.record_json import decode_record

STANDARD_INPUT: Final = "-"

_CSV_SUFFIXES: Final = frozenset({".csv", ".tsv"})

_NOT_TEXT: Final = {
    b"\x1f\x8b": "is compressed with gzip; decompress it first",
    b"\x28\xb5\x2f\xfd": "is compressed with zstd; decompress it first",
    b"PK\x03\x04": "is a spreadsheet or a ZIP archive; save it as CSV, or unpack it first",
    b"\xd0\xcf\x11\xe0": "is an Excel workbook; save it as CSV first",
}
_SIGNATURE_BYTES: Final = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class InputFormat:
    """The options that decide how lines become records."""

    is_json: bool = False
    is_raw: bool = False
    splits_at_cr: bool = False
    is_csv: bool | None = None
    """``None``: decided by the name of each file."""
    csv: CsvOptions = field(default_factory=CsvOptions)
    encoding: str | None = None
    key_separator: bytes | None = None
    key_field: str | None = None
    empty_is_tombstone: bool = False
    deletes: bool = False
    with_schemas: tuple[str, ...] = ()
    """The parts that are encoded by a schema: key, value."""

    @property
    def has_keys(self) -> bool:
        """Whether records can have keys."""
        return bool(self.is_json or self.key_separator or self.key_field or self.deletes)

    def reads_csv(self, name: str) -> bool:
        """Return whether the input of this name is read as CSV."""
        if self.is_csv is not None:
            return self.is_csv
        is_lines = self.is_json or self.is_raw or self.key_separator is not None
        return not is_lines and PurePath(name).suffix.lower() in _CSV_SUFFIXES

    def parser(self, name: str) -> LineRecords:
        """Return a new parser for one pass over the input of this name."""
        if not self.reads_csv(name):
            return LineRecords(self._line_parser())
        return CsvRecords(
            self.csv,
            key_field=self.key_field,
            empty_is_tombstone=self.empty_is_tombstone,
            deletes=self.deletes,
        )

    def _line_parser(self) -> Parse | None:
        parse = key_parser(self.key_separator, empty_is_tombstone=self.empty_is_tombstone)
        if self.is_json:
            parse = partial(decode_record, with_schemas=self.with_schemas)
        if self.key_field is not None:
            parse = with_key_from(self.key_field, parse or parse_value)
        if self.deletes:
            return parse_key if parse is None else as_tombstones(parse)
        return parse or (parse_value if self.with_schemas else None)


class Input:
    """One file, pipe or terminal. A regular file can be read more than once."""

    def __init__(self, name: str, input_format: InputFormat) -> None:
        """Raise :exc:`CommandError` if it cannot be read."""
        self.name = "standard input" if name == STANDARD_INPUT else name
        self._path = name
        self._format = input_format
        self.is_csv = input_format.reads_csv(name)
        self._descriptor: int | None = None
        """Stays open, unless this is a named regular file: there may be thousands of those."""
        self._start = 0
        self._reader: LineReader | None = None
        with self._reading():
            descriptor = sys.stdin.fileno() if self.is_standard else os.open(name, os.O_RDONLY)
            mode = os.fstat(descriptor).st_mode
            self.is_regular = stat.S_ISREG(mode)
            self.is_terminal = os.isatty(descriptor)
            head = b""
            if self.is_regular or stat.S_ISDIR(mode):
                self._start = os.lseek(descriptor, 0, os.SEEK_CUR)
                head = os.pread(descriptor, _SIGNATURE_BYTES, self._start)
        if self.is_regular and not self.is_standard:
            os.close(descriptor)
        else:
            self._descriptor = descriptor
        if not input_format.is_raw and (self.is_csv or not self.is_standard):
            for signature, problem in _NOT_TEXT.items():
                if head.startswith(signature):
                    raise CommandError(f"{self.name} {problem}")

    @property
    def is_standard(self) -> bool:
        """Whether this is standard input."""
        return self._path == STANDARD_INPUT

    @property
    def removed(self) -> str:
        """The bytes that the last pass removed from the text, in words; empty if none."""
        return "" if self._reader is None else self._reader.left_out

    def parser(self, encode: Encode | None = None) -> LineRecords:
        """Return a new parser for one pass."""
        parser = self._format.parser(self._path)
        parser.encode = encode
        return parser

    def stop(self) -> None:
        """End the current pass after the lines that are already read."""
        if self._reader is not None:
            self._reader.stop()

    async def lines(self, parser: LineRecords) -> AsyncIterator[list[bytes]]:
        """Yield chunks of lines from the start.

        Raises :exc:`CommandError`, or :exc:`BadLineError` with the line number from ``parser``.
        """
        options = self._format
        splitter = (
            RawLines()
            if options.is_raw
            else TextLines(
                options.encoding,
                is_always_text=self.is_csv or options.is_json,
                splits_at_cr=self.is_csv or options.splits_at_cr,
            )
        )
        with self._reading():
            descriptor = self._descriptor
            if descriptor is None:
                descriptor = os.open(self._path, os.O_RDONLY)
            elif self.is_regular:
                os.lseek(descriptor, self._start, os.SEEK_SET)
            self._reader = LineReader(descriptor, splitter, closes=self._descriptor is None)
            try:
                async for lines in self._reader.chunks():
                    yield lines
            except LineTooLongError:
                raise BadLineError(
                    parser.lines_read + 1,
                    f"is longer than {LINE_BYTES_MAX:,} bytes, the limit for a record; check that "
                    "the input is text",
                ) from None
            except UnicodeError:
                expected = options.encoding or "text in the encoding that its first bytes indicate"
                raise BadLineError(
                    parser.lines_read + 1,
                    f"or a later line is not valid {expected}; specify the right --encoding, or "
                    "send the bytes unchanged with --raw",
                ) from None

    @contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise CommandError(
                f"cannot read {self.name}: {error.strerror}; specify a file, or pipe the records in"
            ) from error
