"""What all tables of records share: the names of their columns, and the rule for text in CSV."""

import re
from typing import Final

PARTITION: Final = "_partition"
OFFSET: Final = "_offset"
TIMESTAMP: Final = "_timestamp"
KEY: Final = "_key"
HEADERS: Final = "_headers"
RAW_VALUE: Final = "_value"
ERROR: Final = "_error"
DELETED: Final = "_deleted"

RECORD_COLUMNS: Final = (PARTITION, OFFSET, TIMESTAMP, KEY, HEADERS, RAW_VALUE, ERROR, DELETED)
"""They describe the record. All others are fields of its value."""

VALUE: Final = "value"
"""The column of a value that is not an object."""

UNTYPED: Final = b"ottla.untyped"
"""In the metadata of an Arrow schema: its text columns may hold numbers and times."""

FORMULA_START: Final = "^[ \u00a0]*[=+@\\-\t\r\n\uff1d\uff0b\uff20\uff0d]"
"""Text that a spreadsheet may run as a formula, in a syntax that both Python and Arrow read.

East Asian spreadsheets accept the full-width signs too.
"""

PLAIN_NUMBER: Final = "^ *[-+][0-9.,]*[0-9][.]?([eE][-+]?[0-9]+)?%? *$"
"""Text that begins like a formula, but is only a number with a sign."""

_starts_formula: Final = re.compile(FORMULA_START).match
_is_number: Final = re.compile(PLAIN_NUMBER).fullmatch


def text_cell(text: str, *, is_exact: bool = False) -> str:
    """Return text as a cell of CSV: in quotes, and after an apostrophe if it could be a formula."""
    guard = "'" if not is_exact and _starts_formula(text) and not _is_number(text) else ""
    return '"' + guard + text.replace('"', '""') + '"'
