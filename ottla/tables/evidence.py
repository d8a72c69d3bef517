"""Finds the natural type of one field from its declarations and all of its values so far.

Values are reduced to the layouts of ``ottla.common.record.shapes``. A column of numbers or times
has few, and they suggest candidate types. The first candidate that converts every value is the
type. When it changes, the caller reads the earlier values again, so that they are checked too.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from functools import partial
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from ottla.common.record.shapes import (
    CODE,
    FORMATTED,
    LAYOUTS_MAX,
    MISSING,
    MISSING_OR_ZERO,
    NINES,
    SHAPES,
    SPELLINGS_MAX,
    TEXT,
    ZONE,
    Shapes,
    shape_of,
)
from ottla.tables.text_types import DAY_FIRST, DIGITS_MAX, FIXED_LENGTH, MONTH_FIRST, TextType

TEXT_OR_TIME: Final = "text or time"
"""The declaration of a JSON Schema's string, which has no format for a time without a zone."""

FLOAT_DIGITS: Final = range(16, 18)
"""A float holds fewer significant digits exactly, and is never printed with more."""

_LAYOUTS_WITHOUT_FILTER_MAX: Final = 100
"""More are probably free text, which Arrow sorts out faster than Python."""

_ANY_SHAPE: Final = f"^({'|'.join(SHAPES.values())})$"
_CODE_WITH_LETTERS: Final = r"^([A-Z][A-Z -]*9[A-Z9 -]*|9{4} ?[A-Z]{2}|9+-9+)$"
"""The layouts of postcodes and article numbers."""
_MISSING: Final = pa.array(["", *sorted(MISSING)])
_NO_TEXTS: Final = pa.array([], pa.string())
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
        self.missing: set[str | None] = set()
        """The ways in which values are missing: null, empty text, or a word such as NA."""
        self.two_spellings: str | None = None
        self._spellings: pa.Array | None = None
        self._shapes = Shapes()
        self._rejected: dict[TextType, str] = {}
        self._has_words = False
        """Whether a value is neither a number, a time or the like, nor a code with letters."""

    @classmethod
    def of_all(cls, several: Iterable[Evidence]) -> Evidence:
        """Return the evidence for an expression that has the values of several fields."""
        result = cls()
        for each in several:
            result.told = result.told or each.told
            result.declared |= each.declared
            result.layouts |= each.layouts
            result.is_captured |= each.is_captured
            result.missing |= each.missing
            result.two_spellings = result.two_spellings or each.two_spellings
            result._shapes.update(each._shapes)  # noqa: SLF001
            result._rejected |= each._rejected  # noqa: SLF001
            result._has_words |= each._has_words  # noqa: SLF001
        return result

    @classmethod
    def two_spellings_in(cls, several: Sequence[Evidence], literals: Iterable[str]) -> str | None:
        """Name two texts of one value among the watched spellings and a query's literals."""
        parts = [each._spellings or _NO_TEXTS for each in several]  # noqa: SLF001
        texts = pa.concat_arrays([*parts, pa.array(sorted(literals), pa.string())]).unique()
        whole = cls.of_all(several)
        if whole.two_spellings or len(texts) == max(map(len, parts)):
            return whole.two_spellings
        kinds = filter(None, (each.type for each in (whole, *several)))
        same = next(filter(None, (_of_one_value(texts, each) for each in dict.fromkeys(kinds))), ())
        return " and ".join(repr(each.as_py()[:60]) for each in same[:2]) or None

    # --- Collecting ---

    def add(self, texts: pa.Array, place_of: Callable[[int], str]) -> None:
        """Take more values into account. ``place_of`` describes the record of an index."""

        def example(text: pa.Scalar) -> str:
            return f"{text.as_py()[:60]!r} ({place_of(texts.index(text).as_py())})"

        every = texts.unique()
        is_absent = pc.or_(every.is_null(), self.is_missing(every))
        for each in every.filter(is_absent):
            self.missing.add(word := each.as_py())
            if word:
                self._shapes.add(word, 1, partial(example, each))
        if not len(distinct := every.filter(pc.invert(is_absent))):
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
            self._spellings = _NO_TEXTS

    def is_missing(self, texts: pa.Array) -> pa.Array:
        """Return whether each text stands for no value, if the field is not text."""
        is_text = self.told and TextType(self.told).family in (TEXT, "uuid", "blob", "json")
        return pc.is_in(texts, _MISSING[:1] if is_text else _MISSING)

    def _classify(self, texts: pa.Array, example: Callable[[pa.Scalar], str]) -> None:
        def count(name: str, found: pa.Array) -> None:
            self._shapes.add(name, found.true_count, lambda: example(texts.filter(found)[0]))

        _, offsets, data = (_without_exponents(texts) if self._is_decimal else texts).buffers()
        nines = pa.py_buffer(data.to_pybytes().translate(NINES))
        layouts = pa.Array.from_buffers(pa.string(), len(texts), [None, offsets, nines])
        counts = layouts.value_counts()
        if not self._has_words:
            known = pc.match_substring_regex(counts.field(0), f"{_ANY_SHAPE}|{_CODE_WITH_LETTERS}")
            self._has_words = not pc.all(known).as_py()
        if len(counts) > _LAYOUTS_WITHOUT_FILTER_MAX:
            has_shape = pc.match_substring_regex(counts.field(0), _ANY_SHAPE)
            count(TEXT, pc.invert(pc.is_in(layouts, counts.field(0).filter(has_shape))))
            counts = counts.filter(has_shape)
        for layout, number in map(dict.values, counts.to_pylist()):
            shape = shape_of(layout)
            if shape != TEXT and len(self.layouts) < LAYOUTS_MAX:  # further ones count as text
                self.layouts.add(layout)
            self._shapes.add(
                shape if layout in self.layouts else TEXT,
                number,
                lambda: example(texts[layouts.index(layout).as_py()]),  # noqa: B023
            )
        if "number" in self._shapes.counts:
            for mark, pattern in self._shapes.open_marks(has_point=self._has(r"\.")):
                count(mark, pc.match_substring_regex(texts, pattern))

    def _compare_spellings(self, texts: pa.Array, example: Callable[[pa.Scalar], str]) -> None:
        if self._spellings is None or self.two_spellings or not self.layouts:
            return
        if self.has_all_spellings or not (self.has_one_spelling or self.is_undeclared):
            known = self._spellings[:SPELLINGS_MAX]
            self._spellings = pa.concat_arrays([known, texts]).unique()
            kind = len(self._spellings) > len(known) and not self.has_one_spelling and self.type
            if kind and (same := _of_one_value(self._spellings, kind)):
                self.two_spellings = f"{same[0].as_py()[:60]!r} and {example(same[-1])}"

    # --- Concluding ---

    @property
    def type(self) -> TextType | None:
        """The natural type, or ``None`` if the values stay as they are."""
        remaining = self._remaining()
        if self._is_ambiguous(remaining) or self._ambiguous_point:
            return TextType(self.told) if self.told else None
        return next(iter(remaining or (self._candidates() if self.told else ())), None)

    @property
    def is_undeclared(self) -> bool:
        """Whether only their looks show that the values are numbers or booleans."""
        kind = None if self._is_stated else self.type
        return kind is not None and kind.family in ("number", "boolean")

    @property
    def is_stated_number(self) -> bool:
        """Whether the values are known to be numbers, as is then anything that they equal."""
        kind = self.type if self._is_stated else None
        return kind is not None and kind.family == "number"

    @property
    def is_undeclared_number(self) -> bool:
        """Whether two spellings of one value may be meant to differ."""
        return self.is_undeclared and self._shapes.kind == "number"

    @property
    def is_guess(self) -> bool:
        """Whether the values may be meant as text, like the versions 1.1 and 1.10."""
        return self.is_undeclared and self._scales() != {2}  # money

    @property
    def possible_version(self) -> str | None:
        """A value such as 3.10 beside 3.9. No program prints numbers in both ways."""
        is_uneven = self.is_undeclared_number and len(self._scales() - {0}) > 1
        return self._shapes.padded_fraction if is_uneven else None

    @property
    def _are_codes(self) -> bool:
        """Whether codes such as SW1A 1AA are among whole numbers that sort like their texts."""
        is_even = len(self.layouts) == 1 and bool(re.fullmatch("9{4,}", min(self.layouts)))
        return is_even and TEXT in self._shapes.counts and not self._has_words

    @property
    def has_all_spellings(self) -> bool:
        """Whether no watched spelling has been forgotten."""
        return len(self._spellings or ()) < SPELLINGS_MAX

    @property
    def has_blanks(self) -> bool:
        """Whether a text stands for a missing value."""
        return bool(self.missing - {None})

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
        growing = (self.declared, self.layouts, self.missing, self._shapes.examples, self._rejected)
        sizes = map(len, (*growing, spellings))
        return *sizes, self.is_captured, self.two_spellings, self._has_words

    @property
    def sorts_as_text(self) -> bool:
        """Whether the texts have the order of their values."""
        if self._shapes.counts.keys() == {"boolean"} and not self.has_blanks:
            return any(
                all(map(is_a, self.layouts)) for is_a in (str.islower, str.istitle, str.isupper)
            )
        return self._are_codes or (
            len(self.layouts) == 1
            and not self.has_blanks
            and self._shapes.counts.keys() <= {"number", "date", "time", CODE}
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
            return f"the day or the month may be first in {self._shapes.examples['local date']}"
        if number := self._ambiguous_point:
            return f"the point in {number} may separate thousands"
        if candidates := self._candidates():
            return f"{self._rejected[candidates[0]]} is not a valid {candidates[0].name}"
        return self._odd_value()

    @property
    def assumptions(self) -> dict[str, str]:
        """What :attr:`type` would take for granted, each with the effect of confirming it."""
        if self.told or (kind := self.type) is None:
            return {}
        found = {
            f"{self._shapes.examples[each]} may be missing or zero": "if it is missing"
            for each in self._shapes.missing
            if each in MISSING_OR_ZERO and kind.family != "date"
        }
        clocks = (each for each in self.layouts if ":" in each)
        if kind.family == "date" and len({bool(re.search(f":.*{ZONE}", x)) for x in clocks}) > 1:
            found["only some times have a zone"] = "if the others are in UTC"
        if not self._is_stated and (number := self._shapes.doubtful_point):
            found[f"the point in {number} may separate thousands"] = "if it begins a fraction"
        return found

    def example(self) -> str:
        """Return a value of the rarest shape, and its place."""
        shapes = self._shapes
        return shapes.examples[shapes.counts.most_common()[-1][0]] if shapes.counts else "none"

    @property
    def usual_shape(self) -> str:
        """The most frequent shape other than text, if there is one."""
        return FORMATTED if self._ambiguous_point else self._shapes.usual

    @property
    def odd_shape(self) -> str | None:
        """The shape that keeps the field text, although most values look like numbers or times."""
        return self._shapes.odd

    def _odd_value(self) -> str | None:
        usual, odd = self._shapes.usual, self._shapes.odd
        if odd and TEXT_OR_TIME in self.declared and usual in ("number", FORMATTED):
            example = self._shapes.examples[usual]
            is_fraction = usual == "number" and not self.are_integers
            return f"its schema declares {example} a string" if is_fraction else None
        return odd and self._shapes.objection(odd)

    @property
    def _is_stated(self) -> bool:
        return bool(self.told or self.declared or self.is_captured)

    @property
    def _ambiguous_point(self) -> str | None:
        return None if self._is_stated else self._shapes.ambiguous_point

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
        if TEXT in names or (self._is_decimal and CODE in self._shapes.counts):
            return []
        return [*(self._named(*names) if len(names) == 1 else ()), *self._recognized()]

    def _named(self, name: str) -> list[TextType]:
        if name.startswith("decimal"):
            precision, scale = map(int, re.findall(r"\d+", name) or (0, 0))
            if not max(1, scale) <= precision <= DIGITS_MAX:
                name = f"decimal({DIGITS_MAX},{min(DIGITS_MAX, max(self._scales(), default=0))})"
        if name == "interval" and TEXT not in self._shapes.counts:
            has_months = any(re.match("[^T]*[YM]", each) for each in self.layouts)
            return [TextType(name, "" if has_months else FIXED_LENGTH)]
        if TextType(name).family == "date" and "local date" in self._shapes.counts:
            return [TextType(name, DAY_FIRST), TextType(name, MONTH_FIRST)]
        return [TextType(name)]

    def _recognized(self) -> list[TextType]:
        names: list[str] = []
        match self._shapes.kind:
            case "number" if TEXT_OR_TIME not in self.declared:
                names = self._numbers()
            case "boolean" if not self.declared and not self.is_captured:
                names = ["boolean"]
            case "date" | "local date" if self._has(":"):
                name = "timestamptz" if self._has(f":.*{ZONE}") else "timestamp"
                names = [f"{name}_ns", name] if self._has(r"\.9{7}") else [name]
            case "date" | "local date":
                names = ["date"]
            case "time":
                names = ["time"]
            case "interval" if self._has("T"):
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


def _of_one_value(texts: pa.Array, kind: TextType) -> pa.Array:
    """Return those of some distinct texts that have the first value that is repeated."""
    values = kind.convert(texts)
    if len(values.unique()) == len(texts):  # which is faster than counting
        return texts[:0]
    found = values.drop_null().value_counts()
    return texts.filter(pc.is_in(values, found.field(0).filter(pc.greater(found.field(1), 1))[:1]))


def _without_exponents(texts: pa.Array) -> pa.Array:
    """Write 1E-7 as 0.0000001, whose layout shows its decimal places."""
    has_one = pc.match_substring_regex(texts, r"^ *-?(\d+\.?\d*|\.\d+)[eE][+-]?\d\d?$")
    plain = [f"{Decimal(each):f}" for each in texts.filter(has_one).to_pylist()]
    return pc.replace_with_mask(texts, has_one, pa.array(plain, pa.string())) if plain else texts
