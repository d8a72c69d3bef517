"""What a column of text means in a query: the numbers or times that it holds.

DuckDB gets the text, so that a result can have the spelling that was sent. Every reference to the
column gets its natural type (:meth:`Coercion.natural`), unless the value is only passed on or is
plainly used as text. Where SQL has no reference that could be converted, as in ``using`` or inside
a list, the whole column is, unless its text is known to give the same result.

Only equality can go by the text. A number that is merely guessed may be a version, so 1.1 and 1.10
may differ. Wherever two such texts meet, the result is in doubt, and the query fails.
"""

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

import pyarrow as pa

from ottla.common.record.shapes import MISSING
from ottla.tables.column_types import JSON
from ottla.tables.engine import evaluate
from ottla.tables.evidence import Evidence
from ottla.tables.lineage import OTHER, Field, Origin, Scalar, flat, merged, part_of, scalars_in
from ottla.tables.natural_types import (
    doubt_about,
    doubt_about_spellings,
    doubts_on_conversion,
    doubts_on_order,
)
from ottla.tables.syntax import Node, Syntax, has_columns
from ottla.tables.text_types import UNQUOTED, TextType

_FAMILIES: Final = ("number", "date", "time", "interval", "boolean")
_START_OF_DATE: Final = re.compile(r"\d{4}([-/]\d\d){0,2}[-/]?")


class Operand(NamedTuple):
    """An expression, which the rules edit in place, and its origin."""

    node: Node
    origin: Origin


class Coercion:
    """See above."""

    def __init__(self, syntax: Syntax) -> None:
        self._syntax = syntax
        self.doubts: set[str] = set()
        self.hints: set[str] = set()
        """What may make the query fail."""
        self._equated: set[Scalar] = set()
        """Values that may be tested for equality."""
        self.edited: set[Field] = set()
        """The fields that are converted at some reference."""
        self.whole: set[Field] = set()
        """The fields that must be converted as whole columns."""

    # --- One reference ---

    def natural(self, operand: Operand) -> None:
        """Give a value its natural type. This is the rule for every use that has no other."""
        self.calculate(operand)
        self._equate(operand.origin)

    def calculate(self, operand: Operand) -> None:
        """Like :meth:`natural`, for a use that cannot depend on which values are equal."""
        if isinstance(operand.origin, list) and (kind := _item_type(operand)):
            item = re.sub(r"\bx\b", "item", kind.sql)
            self._wrap(operand, f"list_transform(x, lambda item: {item})")
        elif not isinstance(operand.origin, Scalar):
            self.convert_whole(operand.origin)
        elif kind := type_of(operand.origin):
            self._wrap(operand, kind.sql)
        else:
            self._doubt(operand.origin)

    def pass_on(self, operand: Operand) -> None:
        """Keep the spelling of a value, but make it null if it is missing."""
        if has_columns(operand.node):
            self.nullify_whole(operand.origin)
        elif (kind := type_of(operand.origin)) and evidence_of(operand.origin).has_blanks:
            self._wrap(operand, f"if({kind.sql} is null, null, x)")

    def as_text(self, operand: Operand) -> None:
        """Keep the text, without the quotes that strings have in a column of mixed types."""
        origin = operand.origin
        if isinstance(origin, Scalar) and origin.has_json:
            self._syntax.wrap(operand.node, UNQUOTED)

    def order(self, operand: Operand) -> bool:
        """Prepare a sort key; return whether it was changed."""
        if not isinstance(operand.origin, Scalar):
            self.order_whole(operand.origin)
            return False
        self.natural(operand)
        return type_of(operand.origin) is not None

    def _wrap(self, operand: Operand, template: str) -> None:
        self.as_text(operand)
        self._syntax.wrap(operand.node, template)
        self.edited.update(flat(operand.origin).texts)

    # --- Values that meet ---

    def choose(self, operands: Sequence[Operand]) -> Origin:
        """Prepare the branches of ``case`` or ``coalesce``, and return the result's origin."""
        whole = merged(each.origin for each in operands)
        if not isinstance(whole, Scalar):
            self.unite(whole)
        elif whole.has_json and whole.has_other and not type_of(Scalar(whole.fields)):
            pass  # all branches become JSON
        elif _cannot_stay_text(whole) and (whole.has_other or not whole.has_text):
            for each in operands:
                self.natural(each)
            return OTHER
        return whole

    def compare(self, operands: Sequence[Operand], operator: str) -> None:
        """Prepare the sides of a comparison."""
        whole = merged(each.origin for each in operands)
        is_ordering = re.search("LESS|GREATER|BETWEEN", operator)
        if not isinstance(whole, Scalar):
            self.order_whole(whole) if is_ordering else self.match(whole, is_join=True)
            return
        kind = _common_type([each.origin for each in operands if flat(each.origin).texts])
        is_in_order = bool(is_ordering and kind and "" not in whole.literals)
        is_by_value = is_in_order or _equals_by_value(whole)
        if not (is_ordering and whole.has_other and len(whole.fields) == 1):  # as in price > 10
            self._equate(whole)
        self._equate_with_fractions([] if is_ordering else operands, whole)
        if whole.has_other:
            for each in operands:
                self.calculate(each)
        elif kind and is_by_value:
            self._compare_values(operands, whole, kind)
        elif type_of(whole) and whole.literals.isdisjoint({"", *MISSING}):
            for each in operands:  # a missing value is neither equal nor unequal to the others
                self.pass_on(each)
        elif whole.literals != {""}:
            self._doubt(whole) if is_ordering else self._doubt_match(whole)
            has_strings = whole.literals or whole.has_text or whole.texts[1:]
            for each in operands if has_strings and not has_json_literal(whole) else ():
                self.as_text(each)

    def _compare_values(self, operands: Sequence[Operand], whole: Scalar, kind: TextType) -> None:
        """Other text gets the type of the columns, or else the query fails."""
        other = _literal_type(whole.literals, kind) if not whole.has_text else None
        is_start = all(map(_START_OF_DATE.fullmatch, whole.literals))
        is_start &= not whole.has_text or sorts_as_text(Scalar(whole.fields))
        for each in operands:
            if flat(each.origin).texts:
                self.calculate(each)
            elif other:
                self._syntax.wrap(each.node, other.sql)
            if not other and kind.family == "date" and is_start:
                # A year or a month has its right place among ISO dates.
                self._syntax.wrap(each.node, "translate(x::varchar, '/T', '- ')")
            elif not other:
                name = "double" if kind.family == "number" else kind.name
                self._syntax.wrap(each.node, f"x::{name}")

    # --- Whole columns ---

    def convert_whole(self, origin: Origin) -> None:
        """Give all fields of an origin their natural types, in the whole query."""
        for scalar in scalars_in(origin):
            self._equate(scalar)
            if scalar.has_other or compared_type(scalar):
                self.whole.update(each for each in scalar.texts if type_of(each.alone))
            self._doubt(Scalar(frozenset(scalar.texts) - self.whole, parts_of=scalar.parts_of))

    def nullify_whole(self, origin: Origin) -> None:
        """Make missing values null where no expression names them."""
        self.whole.update(
            f for f in flat(origin).texts if type_of(f.alone) and f.evidence.has_blanks
        )

    def order_whole(self, origin: Origin) -> None:
        """Prepare values that are sorted where no expression names them."""
        for each in scalars_in(origin):
            if not sorts_as_text(each):
                self.convert_whole(each)

    def unite(self, origin: Origin) -> None:
        """Prepare a column that has the values of several, as in a union."""
        for each in scalars_in(origin):
            if _cannot_stay_text(each) and not each.has_text:
                self.convert_whole(each)

    def match(self, origin: Origin, *, is_join: bool = False) -> None:
        """Prepare values that are grouped, or joined where no expression names them."""
        for each in scalars_in(origin):
            is_by_value = each.has_other or _equals_by_value(each)
            self._equate(each)
            if "" in each.literals or not compared_type(each):
                if is_join or each.texts[1:]:
                    self._doubt_match(each)
            elif _text_would_mismatch(each, is_by_value=is_by_value, is_join=is_join):
                self.whole.update(each.texts)

    # --- Doubts ---

    def all_doubts(self) -> Iterator[str]:
        """Yield what may make the result wrong."""
        yield from self.doubts
        for field in self.edited:
            yield from doubts_on_conversion(field.name, field.evidence)
        for origin in self._equated:
            guessed = [each for each in _spelled(origin) if each.evidence.is_undeclared_number]
            is_open = guessed and not any(e.evidence.is_stated_number for e in _spelled(origin))
            if is_open and (pair := _two_spellings(Scalar(frozenset(guessed), origin.literals))):
                yield doubt_about_spellings(guessed[0].name, guessed[0].evidence, pair)
            elif is_open:
                for field in self.edited.intersection(guessed):
                    yield from doubts_on_order(field.name, field.evidence)

    def doubt_keys(self, keys: Sequence[Operand]) -> None:
        """In JSON, digits may be the key of an object or the index of an array."""
        for field in flat([each.origin for each in keys]).texts:
            if type_of(field.alone) and field.evidence.are_integers:
                self.doubts.add(
                    f"column {field.name} is used as a key in JSON; write {field.name}::int if it "
                    f"is an index, or {field.name}::text to confirm that"
                )

    def _equate_with_fractions(self, operands: Sequence[Operand], whole: Scalar) -> None:
        """In ``version = 17.1``, the number is a spelling too, unless all have as many places."""
        constants = (each.node.get("literal") or {} for each in operands)
        numbers = (str(each.get("text")) for each in constants if each.get("kind") != "STRING")
        fractions = frozenset(each for each in numbers if re.fullmatch(r"\d+\.\d+", each))
        for field in _spelled(whole) if fractions else ():
            if not field.evidence.has_one_spelling:
                self._equate(Scalar(frozenset([field]), fractions))

    def _equate(self, origin: Origin) -> None:
        for each in scalars_in(origin):
            self._equated.add(each)
            sides = [field.evidence for field in _spelled(each)]
            is_uneven = each.literals or sides[1:] or not all(e.are_integers for e in sides)
            for side in sides if is_uneven and any(e.is_undeclared for e in sides) else ():
                side.watch_spellings()

    def _doubt(self, origin: Scalar) -> None:
        """Explain why values that should have a natural type stay text."""
        for field in origin.parts_of:
            self.doubts.add(
                f"column {field.name} is JSON, whose parts are compared as text or rounded; cast "
                f"them, as in ({field.name}->>'amount')::double"
            )
        for field in origin.texts:
            name, evidence = field.name, field.evidence
            if doubt := doubt_about(name, evidence):
                (self.hints if evidence.sorts_as_text else self.doubts).add(doubt)
            elif field.kind == JSON and evidence.type is None:
                self.doubts.add(
                    f"column {name} has mixed types, such as {evidence.example()}, and is compared "
                    f'as JSON text; cast it, or specify types={{"{name}": "text"}}'
                )
            elif type_of(field.alone) and not evidence.sorts_as_text:
                self.doubts.add(
                    f"column {name} is compared as text, because the query combines it with other "
                    f'text; cast that, or specify types={{"{name}": "text"}} if it is meant as text'
                )
            elif evidence.declared and evidence.type is None and evidence.layouts:
                self.hints.add(f"column {name} is declared as text; cast it to calculate with it")

    def _doubt_match(self, origin: Scalar) -> None:
        """Nobody expects a quoted literal to match another spelling, unless it is a time."""
        for field in origin.texts:
            is_literal = origin.literals and "date" not in field.evidence.usual_shape
            if not type_of(field.alone) and not is_literal:
                self._doubt(field.alone)


def evidence_of(origin: Origin) -> Evidence:
    """Return what is known of all text fields in an origin."""
    return Evidence.of_all(each.evidence for each in flat(origin).texts)


def type_of(origin: Origin) -> TextType | None:
    """Return the natural type of an expression that SQL takes for text."""
    if not isinstance(origin, Scalar) or not origin.texts or origin.has_text:
        return None
    kind = evidence_of(origin).type
    return _literal_type(origin.literals, kind) if kind and kind.family in _FAMILIES else None


def sorts_as_text(origin: Origin) -> bool:
    """Return whether only text is involved, which has the order of its values."""
    return _is_plain_text(flat(origin)) and _with_literals(flat(origin)).sorts_as_text


def has_json_literal(origin: Origin) -> bool:
    """Return whether a query expects the quotes of JSON, as in ``name = '"Ann"'``."""
    return any('"' in each for each in flat(origin).literals)


def _item_type(operand: Operand) -> TextType | None:
    """Return the natural type of the items, if an expression builds a list of plain text."""
    is_built = operand.node.get("function_name") in ("list_value", "list")
    return (
        type_of(part_of(operand.origin)) if is_built and not flat(operand.origin).has_json else None
    )


def _cannot_stay_text(origin: Scalar) -> bool:
    """Other values would become text, and dates in two formats have no common conversion."""
    if origin.has_other:
        return bool(origin.texts)
    return bool(_common_type([f.alone for f in origin.texts])) and not evidence_of(origin).type


def _is_plain_text(origin: Scalar) -> bool:
    return bool(origin.texts) and not origin.has_other and not origin.has_json


def _common_type(origins: Sequence[Origin]) -> TextType | None:
    """Return the type of the first origin, if all have types of one family."""
    kinds = list(map(type_of, origins))
    return kinds[0] if len({each and each.family for each in kinds}) == 1 else None


@lru_cache(maxsize=1_000)
def _literal_type(literals: frozenset[str], column: TextType) -> TextType | None:
    """Return the type that holds both a column and some literals, if there is one."""
    texts = [each for each in literals if each]
    values = pa.array(texts, pa.string())
    if not texts:
        return column
    if column.family != "number":
        return None if evaluate(column.sql, values).null_count else column
    if any(re.match(r"-?0\d", each) for each in texts):
        return None
    kinds = (column, TextType("double"))
    return next((each for each in kinds if not each.convert(values).null_count), None)


def _with_literals(origin: Scalar) -> Evidence:
    evidence = evidence_of(origin)
    evidence.add(pa.array(sorted(origin.literals), pa.string()), lambda _: "in the query")
    return evidence


def compared_type(origin: Scalar) -> TextType | None:
    """Return the type of the first field, unless it meets what can only be compared as text."""
    kind = _common_type([each.alone for each in origin.texts])
    return kind if kind and not origin.has_text and _literal_type(origin.literals, kind) else None


def _equals_by_value(origin: Scalar) -> bool:
    """Return whether texts are equal if their values are.

    That does not hold for guessed numbers, unless they meet declared ones, or whole numbers meet
    fractions: 0 is 0.0.
    """
    if "" in origin.literals or not (kind := compared_type(origin)):
        return False
    sides = [each.evidence for each in origin.texts]
    is_guess = any(each.is_guess for each in sides) and all(each.is_undeclared for each in sides)
    if kind.family != "number" or origin.has_json or not is_guess:
        return True
    fractions = [each for each in sides if not each.are_integers]
    if any(each.two_spellings for each in fractions):
        return False
    has_fraction = not all(each.removeprefix("-").isdigit() for each in origin.literals)
    return len(fractions) + has_fraction == 1 < len(sides) + bool(origin.literals)


def _spelled(origin: Scalar) -> list[Field]:
    """Return the fields that were sent as text, including those that are converted whole."""
    converted = (each for each in origin.fields if each.path in each.topic.natural.watched)
    return sorted({*origin.texts, *converted}, key=lambda each: (each.topic.name, each.path))


def _two_spellings(origin: Scalar) -> str | None:
    return Evidence.two_spellings_in([each.evidence for each in _spelled(origin)], origin.literals)


def _text_would_mismatch(origin: Scalar, *, is_by_value: bool, is_join: bool) -> bool:
    """Return whether DuckDB, given the text, might take other values for equal than it should."""
    evidence, sides = _with_literals(origin), [each.evidence for each in origin.texts]
    if origin.has_json:
        return True
    if origin.has_other:  # DuckDB casts the text, and only a double takes it without rounding
        is_exact = len(sides) == 1 and any(each.kind == pa.float64() for each in origin.fields)
        is_exact |= evidence.are_integers or evidence.layouts == {"9999-99-99"}
        return evidence.has_blanks or not is_exact
    for each in sides:
        each.watch_spellings()
    # Missing values join nothing, and are one group.
    is_missing = (is_join or len(sides) > 1) and all(each.has_blanks for each in sides)
    is_missing |= not is_join and len(evidence.missing) > 1
    if not is_by_value:
        return is_missing and not _two_spellings(origin)
    if is_missing or evidence.has_one_spelling:
        return is_missing
    is_unknown = not evidence.type or (is_join and not all(e.has_all_spellings for e in sides))
    return is_unknown or _two_spellings(origin) is not None
