"""Recognises the row with which a spreadsheet's table ends: the totals of its columns.

A label does not prove it, because a company may be named Total, and many totals have no label. So
the columns are added up while the rows pass. Floats are exact enough for that. A comma may begin a
fraction or separate thousands, so each column has a sum for both readings.
"""

import math
import re
from collections.abc import Sequence
from contextlib import suppress
from itertools import zip_longest
from typing import Final

_LABEL: Final = re.compile(r"(totals?|totaal|totale|sum|summe|gesamt)", re.IGNORECASE)
_CERTAIN_LABEL: Final = re.compile(
    rf"(grand total|gesamtsumme|gesamtergebnis|total général):?|{_LABEL.pattern} ?:", re.IGNORECASE
)

_IGNORED: Final = " \xa0\u202f'\N{RIGHT SINGLE QUOTATION MARK}$€£¥₹%)"
_SIGNS: Final = "(\N{MINUS SIGN}"
_READINGS: Final = (
    str.maketrans(_SIGNS, "--", f",{_IGNORED}"),
    str.maketrans(f"{_SIGNS},", "--.", f".{_IGNORED}"),
)
_CURRENCY: Final = re.compile("USD|EUR|GBP|CHF")

_ROUNDING: Final = 0.01
"""How far a labelled total may differ, because a spreadsheet saves its cells rounded."""

_TEXTS_MAX: Final = 100
"""A column with more cells that are not numbers than numbers, by this margin, is not added up."""

_EVIDENT_TERMS: Final = 3
_EVIDENT_DIGITS: Final = 3
"""With fewer, an ordinary last row is too often the sum of the others."""


class _Sum:
    """One reading of one column."""

    def __init__(self, reading: dict[int, int | None]) -> None:
        self._reading = reading
        self.value, self.terms, self._texts = 0.0, 0, 0

    def add(self, cells: Sequence[str]) -> None:
        if self._texts > self.terms + _TEXTS_MAX:
            return
        try:
            numbers = list(map(float, "\0".join(cells).translate(self._reading).split("\0")))
        except ValueError:
            numbers = [each for each in map(self.number, cells) if each is not None]
        self._texts += len(cells) - len(numbers)
        self.value += sum(filter(math.isfinite, numbers))
        self.terms += len(numbers) - numbers.count(0)

    def number(self, cell: str) -> float | None:
        with suppress(ValueError):
            return float(_CURRENCY.sub("", cell).translate(self._reading))
        return None

    def equals(self, cell: str, *, times: int = 1, tolerance: float = 1e-9) -> bool:
        number = self.number(cell)
        return bool(number) and math.isclose(times * (number or 0), self.value, rel_tol=tolerance)


class _Column:
    def __init__(self) -> None:
        self.sums = [_Sum(each) for each in _READINGS]
        self.is_filled = True

    def add(self, cells: Sequence[str]) -> None:
        filled = list(filter(None, cells))
        self.is_filled &= len(filled) == len(cells)
        for each in self.sums if filled else ():
            each.add(filled)

    def has_number_in(self, cell: str) -> bool:
        return any(each.terms and each.number(cell) is not None for each in self.sums)

    def adds_up_to(self, cell: str, terms_min: int) -> bool:
        return any(each.terms >= terms_min and each.equals(cell) for each in self.sums)

    def roughly_adds_up_to(self, cell: str) -> bool:
        """Subtotals double a column's sum."""
        return any(
            it.equals(cell, times=n, tolerance=_ROUNDING) for it in self.sums for n in (1, 2)
        )


class Totals:
    """The rows so far."""

    def __init__(self, width: int) -> None:
        self._columns = [_Column() for _ in range(width)]

    def add(self, rows: Sequence[Sequence[str]]) -> None:
        """Take more rows into account."""
        for column, cells in zip(self._columns, zip_longest(*rows, fillvalue=""), strict=False):
            column.add(cells)

    def may_be_total(self, row: Sequence[str]) -> bool:
        """Return whether a row looks like the total of those so far."""
        cells = [cell.strip() for cell in row] + [""] * len(self._columns)
        pairs = list(zip(self._columns, cells, strict=False))
        numbers = [(column, cell) for column, cell in pairs if column.has_number_in(cell)]
        has_gap = any(column.is_filled and not cell for column, cell in pairs)
        if any(map(_CERTAIN_LABEL.fullmatch, cells)):
            return True
        if has_label(cells):
            is_sum = any(column.roughly_adds_up_to(cell) for column, cell in numbers)
            has_other_figures = not numbers and re.search(r"\d", "".join(cells)) is not None
            return has_gap or is_sum or has_other_figures
        if pairs and pairs[0][0].is_filled and not cells[0]:
            return any(column.adds_up_to(cell, terms_min=2) for column, cell in numbers)
        sums = [cell for column, cell in numbers if column.adds_up_to(cell, _EVIDENT_TERMS)]
        is_evident = any(sum(map(str.isdigit, cell)) >= _EVIDENT_DIGITS for cell in sums)
        return is_evident and (has_gap or len(sums) == len(numbers))


def has_label(row: Sequence[str]) -> bool:
    """Return whether a cell has a word for a total."""
    return any(_LABEL.fullmatch(cell.strip()) for cell in row)
