"""Recognises numbers, times and booleans in text, for queries and for imports.

Each value has a *shape*, which depends only on its *layout*: the text with a 9 for every digit. A
column has a kind if all its values have one shape, apart from the missing ones. What depends on the
digits themselves, such as a leading zero, is a *mark*.

The patterns are valid for Python and for RE2, with which Arrow applies them to whole columns.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Final

from ottla.common.config.quantities import POINT_OR_THOUSANDS

TEXT: Final = "text"
CODE: Final = "code"
FORMATTED: Final = "formatted"

MISSING_OR_ZERO: Final = frozenset({"none", "nil", "-", "--", "\N{EN DASH}", "\N{EM DASH}"})
"""What some write for a missing value, and others, such as accountants, for zero."""

MISSING: Final = MISSING_OR_ZERO | {
    "NA", "na", "N/A", "n/a", "N.A.", "n.a.", "#N/A", "#NA", "<NA>", "NaT", "NULL", "Null", "null",
    "(null)", "None", r"\N", "?", ".",
}  # fmt: skip
"""What R, pandas, spreadsheets, databases and statistics programs write for a missing value."""

LAYOUTS_MAX: Final = 5_000
_LAYOUT_BYTES_MAX: Final = 256
"""Bound the different layouts that are remembered."""

SPELLINGS_MAX: Final = 100_000
"""Different values of a column among which two spellings of one number or time are looked for."""

_CHARACTERS_MAX: Final = 2_000
"""Longer values are text, and do not fill the cache of layouts."""

NINES: Final = bytes.maketrans(b"012345678", b"9" * 9)
"""Translates UTF-8 to its layout."""

ISO_DURATION: Final = r"-?P(-?\d+[YMWD])*(T(-?\d+(\.\d+)?[HMS])+)?"
ZONE: Final = r"(Z| UTC|[+-]\d\d(:?\d\d){0,2})"

_CLOCK: Final = r"\d\d?:\d\d(:\d\d(\.\d{1,9})?)?"
_GAP: Final = "[ \xa0\u202f]"
_THOUSANDS: Final = f"({_GAP}|['\N{RIGHT SINGLE QUOTATION MARK}])"
_GROUPED: Final = rf"\d{{1,3}}((,\d\d)*(,\d{{3}})+|(\.\d{{3}})+|({_THOUSANDS}\d{{3}})+)"
_AMOUNT: Final = rf"({_GROUPED}([.,]\d+)?|\d*[.,]\d+|\d{{1,6}})"
_SIGN: Final = "[-+\N{MINUS SIGN}]?"
_UNIT: Final = "([$€£¥₹%]|R\\$|USD|EUR|GBP|CHF|kr|zł)"
_MONTH: Final = (
    r"(?i:jan|ene|gen|f[eé][bv]|m[aä]r|mrz|a[pbv]r|ma[yig]|mei|ju[nli]|giu|lug|aug|ago|aoû|se[pt]"
    r"|o[ckut]t|nov|d[eéi][cz])[a-zéû]{0,6}\.?"
)
_WEEKDAY: Final = r"((Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]*,? )?"
_REGIONAL_DAY: Final = (
    r"\d\d?[-/.] ?\d\d?[-/.] ?\d\d(\d\d)?|\d{4}[-/.]\d\d?[-/.]\d\d?|\d{4}年\d\d?月\d\d?日"
    rf"|\d\d?(st|nd|rd|th)?[-/. ]{{0,2}}{_MONTH}[-/, ]{{0,2}}\d\d(\d\d)?"
    rf"|{_MONTH}[- ](\d\d?(st|nd|rd|th)?,?[- ])?\d\d(\d\d)?|\d{{4}}-{_MONTH}-\d\d?|\d\d?/\d{{4}}"
)
_HALF_DAY: Final = rf"{_GAP}?(?i:[ap]\.?m\.?)"
_REGIONAL_CLOCK: Final = rf"({_CLOCK}|\d\d?){_HALF_DAY}|{_CLOCK}(,\d+| Uhr)|\d\d?h\d\d"

FORMATS: Final = {
    "regional number": rf"{_SIGN}{_AMOUNT}|{_AMOUNT}-|\({_AMOUNT}\)|{_SIGN}\d+,\d+[eE][-+]?\d+",
    "number with a unit": (
        rf"\(?{_SIGN}({_UNIT}{_GAP}?{_SIGN}({_AMOUNT}|\d+)|({_AMOUNT}|\d+){_GAP}?{_UNIT})\)?"
    ),
    "regional time": (
        rf"{_WEEKDAY}({_REGIONAL_DAY})((,? |[T:])({_CLOCK}|{_REGIONAL_CLOCK})"
        rf"( ?{ZONE}| [A-Z]{{3,4}})?)?|{_REGIONAL_CLOCK}"
    ),
}
"""Numbers and times that stay text, because their meaning depends on a country or a unit."""

SHAPES: Final = {
    "number": r" *-?(\d+\.?\d*|\.\d+)([eE][+-]?\d{1,3})? *",
    "infinite": r"(?i:-?inf(inity)?|nan)",
    "date": rf"(\d{{4,6}}-\d\d?-\d\d?|\d{{4}}/\d\d?/\d\d?)(Z|[T ]{_CLOCK}{ZONE}?)?( BC)?",
    "local date": rf"\d\d?[-/.]\d\d?[-/.]\d{{4}}( {_CLOCK})?",
    "time": rf"{_CLOCK}Z?",
    "boolean": r"(?i:true|false)",
    "interval": ISO_DURATION,
    FORMATTED: "|".join(FORMATS.values()),
}
"""The first that matches counts."""

_WHOLE: Final = "whole"
_THREE_PLACES: Final = "three places"
_ZERO_LAST: Final = "three places, the last of them zero"
_FRACTION: Final = "certainly a fraction"
_PADDED: Final = "a fraction with a needless zero"
_MARKS: Final = {
    _PADDED: r"\d+\.\d+0",
    CODE: r"-?0\d+(\.\d*)?([eE]\d+)?",
    _FRACTION: r"-?((0?|\d{4,})\.\d+|\d+\.(\d{0,2}|\d{4,})|\d*\.\d*[eE][-+]?\d+)",
    _WHOLE: r"-?\d+",
    _THREE_PLACES: POINT_OR_THOUSANDS.pattern,
    _ZERO_LAST: r"-?[1-9]\d{0,2}\.\d\d0",
}


class Shapes:
    """The shapes and marks of one column's values, each with the description of a first example."""

    def __init__(self) -> None:
        self.counts = Counter[str]()
        """By shape. Codes are counted as numbers, and the first of them as ``CODE`` too."""
        self.examples: dict[str, str] = {}
        """By shape, mark, or word for a missing value."""

    def update(self, other: Shapes) -> None:
        """Take the values of another column into account."""
        self.counts += other.counts
        self.examples |= other.examples

    def add(self, name: str, number: int, example: Callable[[], str]) -> None:
        """Take values into account that have a shape or a mark, or are a word of ``MISSING``."""
        if number and name not in self.examples:
            self.examples[name] = example()
        if number and (name in SHAPES or name in (TEXT, CODE)):
            self.counts[name] += number

    def open_marks(self, *, has_point: bool) -> Iterator[tuple[str, str]]:
        """Yield the marks that are still worth looking for in numbers, with their patterns."""
        for name in _MARKS if has_point else (CODE, _WHOLE):
            is_open = name in (CODE, _PADDED) or _FRACTION not in self.examples
            if is_open and name not in self.examples:
                yield name, f"^ *({_MARKS[name]}) *$"

    @property
    def kind(self) -> str | None:
        """The shape of all values, if they have one and the same."""
        shapes = self.counts.keys() - {"infinite"}
        return min(shapes) if len(shapes) == 1 and shapes.isdisjoint((TEXT, FORMATTED)) else None

    @property
    def usual(self) -> str:
        """The most frequent shape of numbers or times, or else text."""
        ignored = (TEXT, CODE, "infinite", "boolean", "interval")
        return next((each for each, _ in self.counts.most_common() if each not in ignored), TEXT)

    @property
    def missing(self) -> list[str]:
        """The words for a missing value that occur."""
        return sorted(MISSING.intersection(self.examples))

    @property
    def doubtful_point(self) -> str | None:
        """A number such as 1.234, unless another one shows that the point begins a fraction."""
        is_open = self.kind == "number" and _FRACTION not in self.examples
        return self.examples.get(_THREE_PLACES) if is_open else None

    @property
    def ambiguous_point(self) -> str | None:
        """A number such as 1.200 beside 950. Whatever wrote 950 would have written 1.2."""
        is_mixed = self.doubtful_point and _WHOLE in self.examples
        return self.examples.get(_ZERO_LAST) if is_mixed else None

    @property
    def padded_fraction(self) -> str | None:
        """A number such as 3.10."""
        return self.examples.get(_PADDED)

    @property
    def odd(self) -> str | None:
        """The shape that keeps a column text, although most values look like numbers or times."""
        usual = self.usual
        if usual == TEXT or self.counts[usual] < self.counts[TEXT]:
            return None
        odd = next((each for each in self.counts if each not in (usual, "infinite")), usual)
        return FORMATTED if usual == FORMATTED else odd

    def objection(self, odd: str) -> str:
        """Describe the first value of the shape :attr:`odd`."""
        reasons = {
            CODE: "has a leading zero",
            self.usual: "or another value has too many digits",
            FORMATTED: "is not in a standard format",
        }
        return f"{self.examples[odd]} {reasons.get(odd, f'is not a {self.usual}')}"


def shape_of(text: str) -> str:
    """Return the shape of a text or of a layout."""
    if len(text) > _CHARACTERS_MAX:
        return TEXT
    layout = text.encode(errors="replace").translate(NINES)
    return (_remembered_shape if len(layout) <= _LAYOUT_BYTES_MAX else _shape_of_layout)(layout)


def format_of(text: str) -> str | None:
    """Return the first key of ``FORMATS`` that describes a text."""
    return _first_match(FORMATS, text)


def _shape_of_layout(layout: bytes) -> str:
    return _first_match(SHAPES, layout.decode()) or TEXT


_remembered_shape: Final = lru_cache(maxsize=LAYOUTS_MAX)(_shape_of_layout)


def _first_match(patterns: dict[str, str], text: str) -> str | None:
    return next((name for name, x in patterns.items() if re.fullmatch(x, text, re.ASCII)), None)
