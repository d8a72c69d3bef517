"""Turns lines into records. If one line of a chunk is invalid, none of the chunk is sent.

The largest record, the highest partition and the range of timestamps are tracked, so that a whole
file can be checked against the topic before its first record is sent.
"""

from collections.abc import Callable, Sequence
from typing import ClassVar, NamedTuple

from mypy_extensions import mypyc_attr

from ottla.cli.records.cell_times import TimeFormat
from ottla.cli.records.input_record import InputRecord
from ottla.common.record.filters import field_texts

Parse = Callable[[bytes], InputRecord | None]
"""Returns a line's record, or ``None`` for a blank line. The message of a :exc:`ValueError`
continues the words "line N"."""

Encode = Callable[[InputRecord], InputRecord]
"""Encodes a record by schemas; raises like a :data:`Parse`."""


@mypyc_attr(native_class=False)
class BadLineError(Exception):
    """A line that cannot be sent; the message continues the words "line N"."""

    def __init__(self, line: int, reason: str) -> None:
        super().__init__(reason)
        self.line = line


class Demand(NamedTuple):
    """The most extreme value so far, and the first line that has it."""

    amount: int
    line: int


@mypyc_attr(allow_interpreted_subclasses=True)
class LineRecords:
    """Counts the lines of one input, and parses them."""

    unit: ClassVar[str] = "line"
    """What messages call one."""

    def __init__(self, parse: Parse | None) -> None:
        """Without ``parse``, each line is the value of a record."""
        self._parse = parse
        self.encode: Encode | None = None
        self.on_first_value: Callable[[bytes], None] | None = None
        """Is called once, with a value that is not encoded yet."""
        self.lines_read = 0
        self.size_bytes = Demand(0, 0)
        """Key and value of the largest record."""
        self.partition = Demand(-1, 0)
        self.total_bytes = 0
        self.oldest_ms: Demand | None = None
        self.newest_ms: Demand | None = None
        """Of the records that have a timestamp of their own."""

    @property
    def are_values(self) -> bool:
        """Whether to call :meth:`values` instead of :meth:`records`."""
        return self._parse is None

    @property
    def lines_done(self) -> int:
        """The number of lines whose records have been returned."""
        return self.lines_read

    @property
    def description(self) -> str:
        """The detected format, for the user to check; empty if nothing was detected."""
        return ""

    def values(self, lines: Sequence[bytes]) -> Sequence[bytes]:
        """Count lines that are sent unchanged."""
        if lines and self.on_first_value:
            self._pass_first_value(lines[0])
        self.total_bytes += sum(map(len, lines))
        longest = max(map(len, lines), default=0)
        if longest > self.size_bytes.amount:
            number = next(n for n, line in enumerate(lines, start=1) if len(line) == longest)
            self.size_bytes = Demand(longest, self.lines_read + number)
        self.lines_read += len(lines)
        return lines

    def records(self, lines: Sequence[bytes]) -> list[InputRecord]:
        """Return the records that these lines complete; raises :exc:`BadLineError`."""
        assert self._parse is not None
        records = []
        for number, line in enumerate(lines, start=self.lines_read + 1):
            try:
                record = self._parse(line)
            except ValueError as error:
                raise BadLineError(number, str(error)) from None
            if record is not None:
                records.append(self._finished(record, number))
        self.lines_read += len(lines)
        return records

    def end(self) -> list[InputRecord]:
        """Return the records that were held back until the end; raises :exc:`BadLineError`."""
        return []

    def _pass_first_value(self, value: bytes) -> None:
        call, self.on_first_value = self.on_first_value, None
        assert call is not None
        call(value)

    def _finished(self, record: InputRecord, number: int) -> InputRecord:
        """Return the record as it is sent, and note its demands."""
        if self.on_first_value and record.value:
            self._pass_first_value(record.value)
        try:
            record = record if self.encode is None else self.encode(record)
        except ValueError as error:
            raise BadLineError(number, str(error)) from None
        size_bytes = len(record.value or b"") + len(record.key or b"")
        if size_bytes > self.size_bytes.amount:
            self.size_bytes = Demand(size_bytes, number)
        if record.partition is not None and record.partition > self.partition.amount:
            self.partition = Demand(record.partition, number)
        self.total_bytes += size_bytes
        if (timestamp_ms := record.timestamp_ms) is not None and timestamp_ms >= 0:
            if self.oldest_ms is None or timestamp_ms < self.oldest_ms.amount:
                self.oldest_ms = Demand(timestamp_ms, number)
            if self.newest_ms is None or timestamp_ms > self.newest_ms.amount:
                self.newest_ms = Demand(timestamp_ms, number)
        return record


def key_parser(separator: bytes | None, *, empty_is_tombstone: bool = False) -> Parse | None:
    """Return a parser that splits a line at the first ``separator``, if there is one."""
    if separator is None:
        return None

    def parse(line: bytes) -> InputRecord | None:
        key, found, value = line.partition(separator)
        if not found:
            if not line.strip():
                return None
            raise ValueError(
                f"has no key separator {separator.decode(errors='replace')!r}; put a key before "
                "each value, or omit --key-separator"
            )
        return InputRecord(None if empty_is_tombstone and not value else value, key, (), None, None)

    return parse


def parse_value(line: bytes) -> InputRecord | None:
    """Return a record whose value is the line."""
    return InputRecord(line, None, (), None, None) if line.strip() else None


def parse_key(line: bytes) -> InputRecord | None:
    """Return a tombstone whose key is the line."""
    return InputRecord(None, line, (), None, None) if line.strip() else None


def with_key_from(path: str, parse: Parse) -> Parse:
    """Return a parser that takes each record's key from a field of its JSON value."""

    def parse_with_key(line: bytes) -> InputRecord | None:
        record = parse(line)
        if record is None or (record.value is None and record.key is not None):
            return record  # a tombstone has no field to take a key from
        key = _field_text(record, path, "--key-field")
        try:
            return record._replace(key=key.encode())
        except UnicodeEncodeError:
            raise ValueError(f"has an unpaired surrogate in the field {path!r}") from None

    return parse_with_key


def with_timestamp_from(path: str, times: TimeFormat, parse: Parse) -> Parse:
    """Return a parser that takes each record's timestamp from a field of its JSON value."""

    def parse_with_timestamp(line: bytes) -> InputRecord | None:
        record = parse(line)
        if record is None or record.value is None:
            return record
        text = _field_text(record, path, "--timestamp-field")
        return record._replace(timestamp_ms=timestamp_in(path, text, times))

    return parse_with_timestamp


def timestamp_in(name: str, text: str, times: TimeFormat) -> int:
    """Return the timestamp in a field; raises like a :data:`Parse`."""
    try:
        return times.timestamp_ms(text.strip())
    except ValueError as error:
        raise ValueError(f"has an invalid timestamp in the field {name!r}: {error}") from None


def _field_text(record: InputRecord, path: str, option: str) -> str:
    try:
        found = field_texts(record.value or b"", path)
    except ValueError:
        raise ValueError(
            f"is not valid JSON, which {option} needs; write one JSON object per line, or specify "
            "--input-format json or csv"
        ) from None
    if len(found) != 1 or not found[0]:
        raise ValueError(
            f"has no single string or number in the field {path!r}; correct the line, or "
            f"specify another {option}"
        )
    return found[0]


def as_tombstones(parse: Parse) -> Parse:
    """Return a parser that keeps only the key of each record."""

    def parse_tombstone(line: bytes) -> InputRecord | None:
        record = parse(line)
        if record is not None and record.key is None:
            raise ValueError('has no "key" to delete; add one, or specify --key-field')
        return None if record is None else record._replace(value=None)

    return parse_tombstone
