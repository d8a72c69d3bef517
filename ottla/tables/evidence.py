"""Finds the natural type of one field from its declarations and all of its values so far.

Values are reduced to *layouts*, in which every digit is a 9. A column of numbers or times has few,
and they suggest candidate types. The first candidate that converts every value is the type. When
it changes, the caller reads the earlier values again, so that they are checked too.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from functools import lru_cache
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from ottla.tables.text_types import (
    DAY_FIRST,
    DIGITS_MAX,
    FIXED_LENGTH,
    ISO_DURATION,
    MONTH_FIRST,
    TextType,
)

TEXT: Final = "text"
TEXT_OR_TIME: Final = "text or time"
"""The declaration of a JSON Schema's string, which has no format for a time without a zone."""

LAYOUTS_MAX: Final = 5_000
"""Further layouts count as text."""

SPELLINGS_MAX: Final = 100_000
"""Different values among which two spellings of one number or time are looked for."""

FLOAT_DIGITS: Final = range(16, 18)
"""A float holds fewer significant digits exactly, and is never printed with more."""

_CLOCK: Final = r"\d\d?:\d\d(:\d\d(\.\d{1,9})?)?"
_ZONE: Final = r"(Z| UTC|[+-]\d\d(:?\d\d)?)"
_SHAPES: Final = {
    "number": r" *-?(\d+\.?\d*|\.\d+)([eE][+-]?\d{1,3})? *",
    "infinite": r"(?i:-?inf(inity)?|nan)",
    "date": rf"(\d{{4,6}}-\d\d?-\d\d?|\d{{4}}/\d\d?/\d\d?)(Z|[T ]{_CLOCK}{_ZONE}?)?( BC)?",
    "local date": rf"\d\d?[-/.]\d\d?[-/.]\d{{4}}( {_CLOCK})?",
    "time": rf"{_CLOCK}Z?",
    "boolean": r"(?i:true|false)",
    "interval": ISO_DURATION,
    # These stay text, but a query that sorts them gets a note.
    "formatted": r"[-+]?[$€£]?(\d{1,3}(,\d{3})*(\.\d+)?|\d{1,3}(\.\d{3})*,\d+|\d{1,6}([.,]\d+)?)"
    rf" ?[%€]?|(\d\d?/\d\d?/\d\d(\d\d)?|[A-Z][a-z]{{2}} \d\d?,? \d{{4}})( {_CLOCK}( [AP]M)?)?",
}
_ANY_SHAPE: Final = f"^({'|'.join(_SHAPES.values())})$"
_CODE: Final = "code"
"""The shape of digits after a leading zero, such as 007."""
_NINES: Final = bytes.maketrans(b"012345678", b"9" * 9)
_DOUBLE: Final = TextType("double")


class Evidence:
    """See above. ``told`` is the type that the user has specified."""

    def __init__(self, told: str | None = None) -> None:
        self.told = told
        self.declared: dict[str, str] = {}
        """The names of the declared types, each with the place of a record."""
        self.layouts: set[str] = set()
        self.is_captured = False
        """Whether change capture wrote the values. Its only numbers in quotes are decimals."""
        self.is_beside_numbers = False
        """Whether the source writes other numbers without quotes."""
        self.has_blanks = False
        self.two_spellings: str | None = None
        self._spellings: pa.Array | None = None
        self._counts = Counter[str]()
        self._examples: dict[str, str] = {}
        self._rejected: dict[TextType, str] = {}

    @classmethod
    def of_all(cls, several: Iterable[Evidence]) -> Evidence:
        """Return the evidence for an expression that has the values of several fields."""
        result = cls()
        for each in several:
            result.told = result.told or each.told
            result.declared |= each.declared
            result.layouts |= each.layouts
            result.is_captured |= each.is_captured
            result.has_blanks |= each.has_blanks
            result.two_spellings = result.two_spellings or each.two_spellings
            result._counts += each._counts  # noqa: SLF001
            result._examples |= each._examples  # noqa: SLF001
            result._rejected |= each._rejected  # noqa: SLF001
        return result

    @classmethod
    def are_spelled_alike(cls, several: Sequence[Evidence]) -> bool:
        """Return whether the watched spellings show that equal values have equal texts."""
        whole = cls.of_all(several)
        parts = [each._spellings for each in several]  # noqa: SLF001
        is_known = all(each is not None and len(each) < SPELLINGS_MAX for each in parts)
        if not is_known or whole.two_spellings or (kind := whole.type) is None:
            return False
        texts = pa.concat_arrays(parts).unique()
        return len(kind.convert(texts).drop_null().unique()) == len(texts)

    # --- Collecting ---

    def add(self, texts: pa.Array, place_of: Callable[[int], str]) -> None:
        """Take more values into account. ``place_of`` describes the record of an index."""

        def example(text: pa.Scalar) -> str:
            return f"{text.as_py()[:60]!r} ({place_of(texts.index(text).as_py())})"

        every = texts.unique().drop_null()
        distinct = every.filter(pc.not_equal(every, ""))
        self.has_blanks |= len(distinct) < len(every)
        if not len(distinct):
            return
        self._classify(distinct, example)
        for candidate in self._remaining():
            values = candidate.convert(distinct)
            if values.null_count:
                self._rejected[candidate] = example(distinct.filter(values.is_null())[0])
            elif candidate.form != DAY_FIRST:  # or else the month may be first, too
                break
        self._compare_spellings(distinct, example)

    def watch_spellings(self) -> None:
        """Set :attr:`two_spellings` if later texts differ although their values are equal."""
        if self._spellings is None:
            self._spellings = pa.array([], pa.string())

    def _classify(self, texts: pa.Array, example: Callable[[pa.Scalar], str]) -> None:
        def count(shape: str, number: int, first: Callable[[], pa.Scalar]) -> None:
            if number and shape not in self._examples:
                self._examples[shape] = example(first())
            self._counts += {shape: number}

        has_shape = pc.match_substring_regex(texts, _ANY_SHAPE)
        count(TEXT, has_shape.false_count, lambda: texts.filter(pc.invert(has_shape))[0])
        if not len(shaped := texts.filter(has_shape)):
            return
        is_code = pc.match_substring_regex(shaped, r"^ *-?0\d+(\.\d*)?([eE]\d+)? *$")
        count(_CODE, is_code.true_count, lambda: shaped.filter(is_code)[0])
        _, offsets, data = (_without_exponents(shaped) if self._is_decimal else shaped).buffers()
        nines = pa.py_buffer(data.to_pybytes().translate(_NINES))
        layouts = pa.Array.from_buffers(pa.string(), len(shaped), [None, offsets, nines])
        for layout, number in map(dict.values, layouts.value_counts().to_pylist()):
            if len(self.layouts) < LAYOUTS_MAX:
                self.layouts.add(layout)
            shape = _shape(layout) if layout in self.layouts else TEXT
            count(shape, number, lambda: shaped[layouts.index(layout).as_py()])  # noqa: B023

    def _compare_spellings(self, texts: pa.Array, example: Callable[[pa.Scalar], str]) -> None:
        if self._spellings is None or self.two_spellings or not (self.told or self._remaining()):
            return
        texts = pa.concat_arrays([self._spellings[:SPELLINGS_MAX], texts]).unique()
        self._spellings = texts
        if self.has_one_spelling or (kind := self.type) is None:
            return
        values = kind.convert(texts)
        found = values.drop_null().value_counts()
        if len(twice := found.field(0).filter(pc.greater(found.field(1), 1))):
            same = texts.filter(pc.is_in(values, twice[:1]))
            self.two_spellings = f"{same[0].as_py()[:60]!r} and {example(same[-1])}"

    # --- Concluding ---

    @property
    def type(self) -> TextType | None:
        """The natural type, or ``None`` if the values stay as they are."""
        remaining = self._remaining()
        if self._is_ambiguous(remaining):
            return TextType(self.told) if self.told else None
        return next(iter(remaining or (self._candidates() if self.told else ())), None)

    @property
    def is_guess(self) -> bool:
        """Whether the values may be meant as text, like the versions 1.1 and 1.10."""
        kind = self.type
        is_known = self.told or self.declared or self.is_captured or self._scales() == {2}  # money
        return kind is not None and kind.family in ("number", "boolean") and not is_known

    @property
    def are_integers(self) -> bool:
        """Whether all layouts are those of whole numbers."""
        return not self._has("[^-9]|9-")

    @property
    def has_one_spelling(self) -> bool:
        """Whether the layouts show that equal values have equal texts."""
        is_fixed_point = len(self._scales()) == 1 and not self._has(r"[^-9.]|9-|^-?\.|\..*\.")
        return is_fixed_point or self.sorts_as_text

    @property
    def summary(self) -> object:
        """A value that changes whenever a conclusion may."""
        spellings = (self._spellings or ())[:SPELLINGS_MAX]
        sizes = map(len, (self.declared, self.layouts, self._counts, self._rejected, spellings))
        return *sizes, self.is_captured, self.is_beside_numbers, self.has_blanks, self.two_spellings

    @property
    def sorts_as_text(self) -> bool:
        """Whether the texts have the order of their values."""
        if self._counts.keys() == {"boolean"} and not self.has_blanks:
            return any(
                all(map(is_a, self.layouts)) for is_a in (str.islower, str.istitle, str.isupper)
            )
        return (
            len(self.layouts) == 1
            and not self.has_blanks
            and self._counts.keys() <= {"number", "date", "time", _CODE}
            and bool(re.fullmatch(r"(9{4}-99-99)?[9T :.]*Z?", min(self.layouts)))
        )

    @property
    def is_rounded(self) -> bool:
        """Whether decimals became floats, because of NaN or too many digits."""
        return self._is_decimal and self.type == _DOUBLE and bool(self.declared)

    @property
    def obstacle(self) -> str | None:
        """Why the field is text although most of its values look like numbers or times."""
        if self.told or self.type is not None or self.declared.keys() == {TEXT}:
            return None
        if TEXT in self.declared:
            kinds = (f"{name} ({place})" for name, place in self.declared.items())
            return f"it is declared as {' and as '.join(kinds)}"
        if self._is_ambiguous(self._remaining()):
            return f"the day or the month may be first in {self._examples['local date']}"
        if candidates := self._candidates():
            return f"{self._rejected[candidates[0]]} is not a valid {candidates[0].name}"
        return self._odd_value()

    def example(self) -> str:
        """Return a value of the rarest shape, and its place."""
        return self._examples[self._counts.most_common()[-1][0]] if self._counts else "none"

    @property
    def usual_shape(self) -> str:
        """The most frequent shape other than text, if there is one."""
        ignored = (TEXT, _CODE, "infinite", "boolean", "interval")
        return next((each for each, _ in self._counts.most_common() if each not in ignored), TEXT)

    def _odd_value(self) -> str | None:
        usual = self.usual_shape
        if usual == TEXT or self._counts[usual] < self._counts[TEXT]:
            return None
        if TEXT_OR_TIME in self.declared and usual in ("number", "formatted"):
            is_fraction = usual == "number" and not self.are_integers
            return f"its schema declares {self._examples[usual]} a string" if is_fraction else None
        odd = next((each for each in self._counts if each not in (usual, "infinite")), usual)
        if "formatted" in (usual, odd):
            return f"{self._examples['formatted']} is not in a standard format"
        reasons = {_CODE: "has a leading zero", usual: "or another value has too many digits"}
        return f"{self._examples[odd]} {reasons.get(odd, f'is not a {usual}')}"

    @property
    def _names(self) -> set[str]:
        return {self.told} if self.told else self.declared.keys() - {TEXT_OR_TIME}

    @property
    def _is_decimal(self) -> bool:
        names = self._names
        return any(each.startswith("decimal") for each in names) or (self.is_captured and not names)

    @staticmethod
    def _is_ambiguous(remaining: list[TextType]) -> bool:
        return [each.form for each in remaining[:2]] == [DAY_FIRST, MONTH_FIRST]

    def _remaining(self) -> list[TextType]:
        return [each for each in self._candidates() if each not in self._rejected]

    def _candidates(self) -> list[TextType]:
        names = self._names
        if self.told:
            return self._named(self.told)
        if TEXT in names or (self._is_decimal and _CODE in self._counts):
            return []
        return [*(self._named(*names) if len(names) == 1 else ()), *self._recognized()]

    def _named(self, name: str) -> list[TextType]:
        if name.startswith("decimal"):
            precision, scale = map(int, re.findall(r"\d+", name) or (0, 0))
            if not max(1, scale) <= precision <= DIGITS_MAX:
                name = f"decimal({DIGITS_MAX},{min(DIGITS_MAX, max(self._scales(), default=0))})"
        if name == "interval" and TEXT not in self._counts:
            has_months = any(re.match("[^T]*[YM]", each) for each in self.layouts)
            return [TextType(name, "" if has_months else FIXED_LENGTH)]
        if TextType(name).family == "date" and "local date" in self._counts:
            return [TextType(name, DAY_FIRST), TextType(name, MONTH_FIRST)]
        return [TextType(name)]

    def _recognized(self) -> list[TextType]:
        names: list[str] = []
        match sorted(self._counts.keys() - {"infinite"}):
            case ["number"] if TEXT_OR_TIME not in self.declared:
                names = self._numbers()
            case ["boolean"] if not self.declared and not self.is_captured:
                names = ["boolean"]
            case ["date" | "local date"] if self._has(":"):
                name = "timestamptz" if self._has(f":.*{_ZONE}") else "timestamp"
                names = [f"{name}_ns", name] if self._has(r"\.9{7}") else [name]
            case ["date" | "local date"]:
                names = ["date"]
            case ["time"]:
                names = ["time"]
            case ["interval"] if self._has("T"):
                names = ["interval"]
        return [each for name in names for each in self._named(name)]

    def _numbers(self) -> list[str]:
        if self._has("[a-zA-Z]") or self._names & {"float", "double"}:
            return ["double"]
        if not self._has(r"\."):
            return ["bigint", "decimal"]
        # Zeros after the point are not significant: a float is printed with up to four.
        digits = max(each.count("9") - 4 * (each.lstrip("-")[1:2] == ".") for each in self.layouts)
        digits_max = FLOAT_DIGITS.start if len(self._scales()) == 1 else FLOAT_DIGITS.stop
        return ["decimal", "double"] if self._is_decimal or digits >= digits_max else ["double"]

    def _scales(self) -> set[int]:
        return {each.partition(".")[2].count("9") for each in self.layouts}

    def _has(self, pattern: str) -> bool:
        return any(map(re.compile(pattern).search, self.layouts))


@lru_cache(maxsize=LAYOUTS_MAX)
def _shape(layout: str) -> str:
    return next((name for name, pattern in _SHAPES.items() if re.fullmatch(pattern, layout)), TEXT)


def _without_exponents(texts: pa.Array) -> pa.Array:
    """Write 1E-7 as 0.0000001, whose layout shows its decimal places."""
    has_one = pc.match_substring_regex(texts, r"\d[eE][+-]?\d\d?$")
    plain = [f"{Decimal(each):f}" for each in texts.filter(has_one).to_pylist()]
    return pc.replace_with_mask(texts, has_one, pa.array(plain, pa.string())) if plain else texts
