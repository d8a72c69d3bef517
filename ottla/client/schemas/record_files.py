"""Records as the rows of a file, in CSV or JSON lines, with the columns of ``ottla sql``.

A cell is the JSON text that the record has, so no number or time is converted. Every record gets a
row, and every field a column: the header of a CSV file is known last. So rows wait in
a spool: memory for the console's download, and a temporary file for ``ottla consume --output``.
"""

import base64
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import IO, Final

import msgspec
from msgspec import Raw

from ottla.client.schemas.decoder import Decoded, DecodedRecord
from ottla.common.record import tabular
from ottla.common.record.columns import fields_at
from ottla.common.record.declared_types import TYPES_HEADER
from ottla.common.record.filters import TimedContent
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.wording import as_time

COLUMNS_MAX: Final = 2_000
"""Beyond this, the names are probably data, and most cells would be empty."""

TRANSACTION: Final = "_transaction"
"""Marks the records of aborted and open transactions."""

_BASE64: Final = "_base64"
_LAST: Final = (tabular.PARTITION, tabular.OFFSET, tabular.TIMESTAMP, tabular.KEY)
_RESERVED: Final = frozenset(
    {*tabular.RECORD_COLUMNS, TRANSACTION, tabular.KEY + _BASE64, tabular.RAW_VALUE + _BASE64}
)
_NULL: Final = b"null"
_FIELDS: Final = msgspec.json.Decoder(dict[str, Raw])
_ANY: Final = msgspec.json.Decoder(Raw)
_ROW: Final = struct.Struct("III")
"""In the spool of CSV: how many columns a row has, and the bytes of those and of ``_LAST``."""
_encode: Final = msgspec.json.encode

Cells = dict[str, bytes]


def cells_of(
    place: tuple[int, int],
    record: TimedContent,
    decoded: DecodedRecord,
    chosen: Sequence[str],
    fate: str = "",
) -> Cells:
    """Return the JSON texts of a record's columns: the ``chosen`` fields, or else all.

    ``place`` is its partition and offset.
    """
    cells = _value_cells(record.value, decoded.value, chosen)
    cells[tabular.PARTITION], cells[tabular.OFFSET] = (b"%d" % each for each in place)
    time_ms = record.timestamp_ms
    cells[tabular.TIMESTAMP] = _encode(None if time_ms < 0 else as_time(time_ms))
    cells[tabular.KEY] = _NULL
    if decoded.key is not None and decoded.key.json is not None:
        cells[tabular.KEY] = decoded.key.json
    elif decoded.key is not None and decoded.key.schema_type is not None:
        cells[tabular.KEY + _BASE64] = _encode(record.key)
        cells.setdefault(tabular.ERROR, _encode(f"key: {decoded.key.problem}"))
    elif record.key is not None:
        name, text = _text_or_base64(record.key, tabular.KEY, tabular.KEY)
        cells[name] = _encode(text)
    headers = [each for each in record.headers if each[0] != TYPES_HEADER]
    if headers and not chosen:
        cells[tabular.HEADERS] = _encode([_header(*each) for each in headers])
    if fate:
        cells[TRANSACTION] = _encode(fate)
    return cells


def check_decoded(decoded: DecodedRecord, failure: OttlaError | None) -> None:
    """Raise if a row would lack its fields for want of a schema. A damaged record gets a row."""
    for part in (decoded.key, decoded.value):
        if part is None or part.schema_type is not None:
            continue
        if part.is_forbidden:
            raise InvalidRequestError(f"{part.problem}; the records cannot be decoded")
        if failure is not None:
            raise failure


def undecided(partition: TopicPartition, offset: int) -> InvalidRequestError:
    """Return the error for a record that may belong in the file, but cannot be decoded."""
    return InvalidRequestError(
        f"the record at offset {offset} of {partition} cannot be decoded, so a match could be "
        "missing; search without a condition on its text or fields, or choose other offsets"
    )


def _column_name(path: str) -> str:
    return f"{tabular.VALUE}.{path}" if path in _RESERVED else path


def _value_cells(value: bytes | None, decoded: Decoded | None, chosen: Sequence[str]) -> Cells:
    if value is None:
        return {tabular.DELETED: b"true"}
    if decoded is not None and decoded.json is not None:
        value = decoded.json
    elif decoded is not None and decoded.schema_type is not None:
        data = _encode(value)
        return {tabular.RAW_VALUE + _BASE64: data, tabular.ERROR: _encode(decoded.problem)}
    if chosen and (found := fields_at(value, chosen)) is not None:
        return {_column_name(path): text for path, text in found.items()}
    with suppress(ValueError, RecursionError):
        value.decode()  # The decoder does not validate the text that it skips.
        if value.lstrip().startswith(b"{"):
            fields = _FIELDS.decode(msgspec.json.format(value, indent=-1))
            if _RESERVED.isdisjoint(fields):
                return {name: bytes(text) for name, text in fields.items()}
        return {tabular.VALUE: msgspec.json.format(_ANY.decode(value), indent=-1)}
    name, text = _text_or_base64(value, tabular.VALUE, tabular.RAW_VALUE)
    return {name: _encode(text)}


def _text_or_base64(data: bytes, name: str, binary_name: str) -> tuple[str, str]:
    try:
        return name, data.decode()
    except UnicodeDecodeError:
        return binary_name + _BASE64, base64.b64encode(data).decode()


def _header(key: str, value: bytes | None) -> dict[str, str | None]:
    name, text = ("value", None) if value is None else _text_or_base64(value, "value", "value")
    return {"key": key, name: text}


class JsonLinesFile:
    """One object per record."""

    media_type = "application/x-ndjson"

    def __init__(self, spool: IO[bytes], chosen: Sequence[str] = ()) -> None:
        self.chosen = chosen
        self._spool = spool

    @property
    def size_bytes(self) -> int:
        """The space that the rows take in the spool, while they are being added."""
        return self._spool.tell()

    def add(self, cells: Cells) -> None:
        """Append a row."""
        self._spool.write(_encode({name: Raw(text) for name, text in cells.items()}) + b"\n")

    def lines(self) -> Iterator[bytes]:
        """Yield the whole file."""
        self._spool.seek(0)
        return iter(self._spool)


class CsvFile(JsonLinesFile):
    """UTF-8 with the mark that spreadsheets need to recognise it. Null is an empty cell."""

    media_type = "text/csv"

    def __init__(self, spool: IO[bytes], chosen: Sequence[str] = ()) -> None:
        super().__init__(spool, chosen)
        self._columns = dict.fromkeys(map(_column_name, chosen))

    def add(self, cells: Cells) -> None:
        """Append a row; raises :exc:`InvalidRequestError` if there are too many columns."""
        last = [_csv_cell(cells.pop(name)) for name in _LAST]
        self._columns |= dict.fromkeys(cells)
        if len(self._columns) > COLUMNS_MAX:
            raise InvalidRequestError(
                f"the records have more than {COLUMNS_MAX:,} different fields, too many for the "
                "columns of CSV; use JSON lines instead"
            )
        head = b"".join([_csv_cell(cells.get(name, _NULL)) + b"," for name in self._columns])
        tail = b",".join(last) + b"\r\n"
        self._spool.write(_ROW.pack(len(self._columns), len(head), len(tail)) + head + tail)

    def lines(self) -> Iterator[bytes]:
        """Yield the whole file."""
        yield (",".join(map(tabular.text_cell, [*self._columns, *_LAST])) + "\r\n").encode(
            "utf-8-sig"
        )
        self._spool.seek(0)
        read = self._spool.read
        while sizes := read(_ROW.size):
            width, head_bytes, tail_bytes = _ROW.unpack(sizes)
            yield read(head_bytes) + b"," * (len(self._columns) - width) + read(tail_bytes)


FILES: Final = {"csv": CsvFile, "jsonl": JsonLinesFile}
"""By the suffix of their names."""


def _csv_cell(text: bytes) -> bytes:
    if text[0] not in b'"[{':
        return b"" if text == _NULL else text
    if text.startswith(b'"'):
        with suppress(ValueError):  # Half a surrogate pair has no UTF-8, and stays escaped.
            return tabular.text_cell(msgspec.json.decode(text, type=str)).encode()
    return tabular.text_cell(text.decode()).encode()
