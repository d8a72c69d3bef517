"""Gives topics without values the columns that a query expects, so that they are empty tables.

Only DuckDB knows which names are columns, and of which table. So a guess is kept if it changes
DuckDB's error. Each adds a name of the query or gives it a type, so their number is bounded.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from typing import Final

import pyarrow as pa

from ottla.tables.column_types import NULL
from ottla.tables.topic import Topic

_MISSING: Final = re.compile(
    r'Binder Error: (?:Referenced column|Column|.* a column named) (?:"(.+?)"|(\w+))'
)
_NEEDS_TYPE: Final = re.compile('Binder Error: Could not choose a best candidate .*"NULL"')
"""The functions of times have no signature for a column without a type."""


def assume_columns(topics: Sequence[Topic], failure: Callable[[], str]) -> bool:
    """Return whether columns were added. ``failure`` tries the query, and returns its error."""
    empty = [each for each in topics if each.is_empty and not len(each.decoder.fields)]

    def helps(error: str, chosen: list[Topic], columns: dict[str, pa.DataType]) -> bool:
        before = {each: each.assumed for each in chosen}
        for each in chosen:
            each.assumed = each.assumed | columns
        after = failure()
        is_wrong_type = NULL not in columns.values() and "No function matches" in after
        if after != error and not is_wrong_type:
            return True
        for each in chosen:
            each.assumed = before[each]
        return False

    has_grown = False
    while empty and (error := failure()):
        if not any(helps(error, *guess) for guess in _guesses(error, empty)):
            break
        has_grown = True
    return has_grown


def _guesses(
    error: str, empty: list[Topic]
) -> Iterator[tuple[list[Topic], dict[str, pa.DataType]]]:
    if found := _MISSING.match(error):
        name = found[1] or found[2]
        lacking = [each for each in empty if name not in each.assumed]
        yield from (([each], {name: NULL}) for each in lacking)
        if lacking[1:]:  # the parts of a union have the same error
            yield lacking, {name: NULL}
    elif _NEEDS_TYPE.match(error):
        for each in empty:
            names = [name for name, kind in each.assumed.items() if kind == NULL]
            yield from (([each], {name: pa.date32()}) for name in reversed(names))
