"""The columns of a list of records, and the links that add and remove them."""

import csv
import io
from itertools import islice
from typing import Final

from ottla.client.schemas.decoder import DecodedRecord
from ottla.common.record.columns import COLUMNS_MAX, columns_in, fields_at, names_in
from ottla.common.record.filters import Content
from ottla.tools.console.text import DECODED_BYTES_SEARCHED

SUGGESTED_CHARACTERS_MAX: Final = 60
"""A longer name is probably data."""


class ListedColumns:
    """The cells of a page's records, and the other fields that those have."""

    def __init__(self, asked: str) -> None:
        self.paths = columns_in(asked)
        self.rows: list[dict[str, bytes] | None] = []
        """``None`` for a value without fields."""
        self._seen: dict[str, None] = {}

    def add(self, record: Content, decoded: DecodedRecord) -> None:
        """Append the cells of a record."""
        value = (decoded.value.json if decoded.value else None) or record.value or b""
        if len(value) <= DECODED_BYTES_SEARCHED:
            self._seen |= dict.fromkeys(islice(names_in(value), COLUMNS_MAX))
        cells = fields_at(value, self.paths) if self.paths else None
        self.rows.append(cells and {n: x[:DECODED_BYTES_SEARCHED] for n, x in cells.items()})

    def numeric(self) -> set[str]:
        """Return the columns that have numbers, and otherwise only nulls."""
        cells = [each for row in self.rows if row for each in row.items() if each[1] != b"null"]
        others = {path for path, text in cells if text[0] not in b"-0123456789"}
        return {path for path, _ in cells} - others

    def choices(self) -> dict[str, str]:
        """Return, for each field, the parameter that adds or removes its column."""
        names = [
            n for n in self._seen if n.isprintable() and 0 < len(n) <= SUGGESTED_CHARACTERS_MAX
        ]
        choices = {}
        for name in (*names[:COLUMNS_MAX], *self.paths):
            others, text = [each for each in self.paths if each != name], io.StringIO()
            csv.writer(text).writerow(others if name in self.paths else [*others, name])
            choices[name] = text.getvalue().strip()
        return choices
