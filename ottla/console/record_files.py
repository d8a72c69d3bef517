"""Records as the rows of a file, in CSV or JSON lines, with the columns of ``ottla sql``.

A cell is the JSON text that the record has, so no number or time is converted. Every record gets a
row, and every field a column: the header of a CSV file is written last.
"""

from __future__ import annotations

import base64
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

import msgspec
from msgspec import Raw

from ottla.client.schemas.decoder import Decoded, DecodedRecord
from ottla.console.browsing import Row
from ottla.console.columns import fields_at
from ottla.console.text import moment
from ottla.model.errors import InvalidRequestError
from ottla.record import tabular
from ottla.record.declared_types import TYPES_HEADER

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
_encode: Final = msgspec.json.encode

Cells = dict[str, bytes]


def cells_of(row: Row, decoded: DecodedRecord, chosen: Sequence[str] = ()) -> Cells:
    """Return the JSON texts of a record's columns: the ``chosen`` fields, or else all."""
    record, time = row.record, moment(row.record.timestamp_ms)
    cells = _value_cells(record.value, decoded.value, chosen)
    cells[tabular.PARTITION], cells[tabular.OFFSET] = b"%d" % row.partition, b"%d" % record.offset
    is_date = ":" in time
    cells[tabular.TIMESTAMP] = _encode(f"{time.replace(' ', 'T')}Z" if is_date else time or None)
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
    if row.fate:
        cells[TRANSACTION] = _encode(row.fate)
    return cells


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

    def __init__(self, chosen: Sequence[str] = ()) -> None:
        self.chosen = chosen
        self._lines: list[bytes] = []
        self.size_bytes = 0
        """The memory that the rows take."""

    def add(self, cells: Cells) -> None:
        """Append a row."""
        self._keep(_encode({name: Raw(text) for name, text in cells.items()}) + b"\n")

    def lines(self) -> Iterator[bytes]:
        """Yield the whole file."""
        return iter(self._lines)

    def _keep(self, part: bytes) -> None:
        self._lines.append(part)
        self.size_bytes += part.__sizeof__()


class CsvFile(JsonLinesFile):
    """UTF-8 with the mark that spreadsheets need to recognise it. Null is an empty cell."""

    media_type = "text/csv"

    def __init__(self, chosen: Sequence[str] = ()) -> None:
        super().__init__(chosen)
        self._columns = dict.fromkeys(map(_column_name, chosen))
        self._widths: list[int] = []
        """How many of the columns each row has. Its other part has the cells of ``_LAST``."""

    def add(self, cells: Cells) -> None:
        """Append a row; raises :exc:`InvalidRequestError` if there are too many columns."""
        last = [_csv_cell(cells.pop(name)) for name in _LAST]
        self._columns |= dict.fromkeys(cells)
        if len(self._columns) > COLUMNS_MAX:
            raise InvalidRequestError(
                f"the records have more than {COLUMNS_MAX:,} different fields, too many for the "
                "columns of CSV; download JSON lines instead"
            )
        self._keep(b"".join([_csv_cell(cells.get(name, _NULL)) + b"," for name in self._columns]))
        self._keep(b",".join(last) + b"\r\n")
        self._widths.append(len(self._columns))

    def lines(self) -> Iterator[bytes]:
        """Yield the whole file."""
        yield (",".join(map(tabular.text_cell, [*self._columns, *_LAST])) + "\r\n").encode(
            "utf-8-sig"
        )
        parts = iter(self._lines)
        for width in self._widths:
            yield next(parts) + b"," * (len(self._columns) - width) + next(parts)


def _csv_cell(text: bytes) -> bytes:
    if text[0] not in b'"[{':
        return b"" if text == _NULL else text
    if text.startswith(b'"'):
        with suppress(ValueError):  # Half a surrogate pair has no UTF-8, and stays escaped.
            return tabular.text_cell(msgspec.json.decode(text, type=str)).encode()
    return tabular.text_cell(text.decode()).encode()
