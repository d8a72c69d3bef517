"""The rules by which a query treats a text column as the numbers or times that it holds.

The column keeps its type, so that selecting it, ``like`` and ``substr`` see the text that was sent.
Only the place that sorts, compares or calculates gets a conversion. Where SQL has no such place, as
in ``using``, the whole column is converted, if the text could give another result.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

import pyarrow as pa

from ottla.tables.engine import evaluate
from ottla.tables.evidence import Evidence
from ottla.tables.leaves import leaves_of
from ottla.tables.lineage import OTHER, Field, Origin, Scalar, flat, merged, scalars_in
from ottla.tables.natural_types import doubt_about
from ottla.tables.syntax import Node, Syntax
from ottla.tables.text_types import UNQUOTED, TextType

_FAMILIES: Final = ("number", "date", "time", "interval", "boolean")
_PREFIX: Final = re.compile(r"(\d{4}(-\d\d)?)?")
"""A year or a month has its right place among the texts of dates."""


class Operand(NamedTuple):
    """An expression, which the rules edit in place, and its origin."""

    node: Node
    origin: Origin


class Coercion:
    """See above."""

    def __init__(self, syntax: Syntax) -> None:
        self._syntax = syntax
        self.notes: dict[str, str] = {}
        """What may make the result wrong, by column."""
        self.hints: dict[str, str] = {}
        """What may make the query fail, by column."""
        self.edited: set[Field] = set()
        """The fields that are converted somewhere."""
        self.whole: set[Field] = set()
        """The fields that must be converted as whole columns."""

    def type_of(self, origin: Origin) -> TextType | None:
        """Return the natural type of an expression that SQL takes for text."""
        if not isinstance(origin, Scalar) or not origin.texts or origin.has_text:
            return None
        kind = _evidence(origin).type
        if kind is None or kind.family not in _FAMILIES:
            return None
        literals = sorted(origin.literals - {""})
        return _literal_type(literals, kind) if literals else kind

    def convert(self, operand: Operand) -> bool:
        """Give an expression its natural type; return whether it has one."""
        if (kind := self.type_of(operand.origin)) is None:
            return False
        self.unquote(operand)
        self._syntax.wrap(operand.node, kind.sql)
        self.edited.update(flat(operand.origin).texts)
        return True

    def unquote(self, operand: Operand) -> None:
        """Remove the quotes that strings have in a column of mixed types."""
        origin = operand.origin
        if isinstance(origin, Scalar) and any(each.is_json for each in origin.fields):
            self._syntax.wrap(operand.node, UNQUOTED)

    def calculate(self, operand: Operand) -> None:
        """Prepare an argument that cannot be text."""
        if not isinstance(operand.origin, Scalar):
            self.order_whole(operand.origin)
        elif not self.convert(operand):
            self._doubt(operand.origin)

    def order(self, operand: Operand) -> bool:
        """Prepare a sort key; return whether it was changed."""
        origin = operand.origin
        if not isinstance(origin, Scalar):
            self.order_whole(origin)
            return False
        if self._keeps_text_order(origin):
            return False
        if self.convert(operand):
            return True
        self._doubt(origin)
        return False

    def order_whole(self, origin: Origin) -> None:
        """Prepare values that are sorted where no expression names them."""
        for scalar in scalars_in(origin):
            for field in scalar.texts:
                if self.type_of(field.alone) is None:
                    self._doubt(field.alone)
                elif not self.sorts_as_text(scalar) and not self._keeps_text_order(scalar):
                    self.whole.add(field)

    def sorts_as_text(self, origin: Origin) -> bool:
        """Return whether only text is involved, which has the order of its values."""
        whole = flat(origin)
        is_plain = not whole.has_other and not any(each.is_json for each in whole.fields)
        evidence = _evidence(whole)
        evidence.add(pa.array(sorted(whole.literals), pa.string()), str)
        return is_plain and evidence.sorts_as_text

    def compare(self, operands: Sequence[Operand], *, is_ordering: bool) -> bool:
        """Prepare the sides of a comparison; return whether they are no longer text."""
        whole = merged(each.origin for each in operands)
        if not isinstance(whole, Scalar):
            (self.order_whole if is_ordering else self.match)(whole)
            return False
        if whole.has_other:
            for each in operands:
                self.calculate(each)
            return True
        if (self._keeps_text_order if is_ordering else self._keeps_spellings)(whole):
            return False
        if not whole.has_text and self._convert_all(operands):
            return True
        self._compare_as_text(operands, whole, is_ordering=is_ordering)
        return False

    def _compare_as_text(
        self, operands: Sequence[Operand], whole: Scalar, *, is_ordering: bool
    ) -> None:
        if is_ordering and not (whole.literals and all(map(_PREFIX.fullmatch, whole.literals))):
            self._doubt(whole)
        for each in operands:
            origin = flat(each.origin)
            # Nobody expects a quoted literal to match another spelling, unless it is a time.
            is_text = whole.literals and "date" not in _evidence(origin).usual_shape
            if self.type_of(origin) is None and (is_ordering or not is_text):
                self._doubt(origin)
            if not has_json_literal(whole) and (
                whole.literals or len(whole.fields) > 1 or whole.has_text
            ):
                self.unquote(each)

    def choose(self, operands: Sequence[Operand]) -> Origin:
        """Prepare the branches of ``case`` or ``coalesce``, and return the result's origin."""
        whole = merged(each.origin for each in operands)
        if isinstance(whole, Scalar) and whole.has_other and whole.texts:
            if any(each.is_json for each in whole.fields):  # or else all branches become JSON
                return OTHER if self._convert_all(operands) else whole
            self.compare(operands, is_ordering=False)
            return OTHER
        return whole

    def group(self, origin: Origin) -> None:
        """Prepare a key by which rows are grouped or made distinct."""
        for field in flat(origin).texts:
            if self._has_versions(field):
                continue
            is_uneven = field.topic.evidence(field.path).two_spellings or field.is_json
            if is_uneven and self.type_of(field.alone):
                self.whole.add(field)

    def summarize(self, origin: Origin) -> None:
        """Prepare columns for their extremes, and those that are surely numbers for their means."""
        self.order_whole(origin)
        for field in flat(origin).texts:
            kind, evidence = self.type_of(field.alone), _evidence(field.alone)
            if (
                kind
                and kind.family == "number"
                and not (evidence.is_guess and evidence.are_integers)
            ):
                self.whole.add(field)

    def convert_whole(self, origin: Origin) -> None:
        """Give all fields of an origin their natural types."""
        self.order_whole(origin)
        self.whole.update(f for f in flat(origin).texts if self.type_of(f.alone))

    def unite(self, origin: Origin, *, is_distinct: bool) -> None:
        """Prepare a column of a union, an intersection or a difference."""
        for each in scalars_in(origin):
            if each.has_other and not each.has_text:  # the other values would become text
                self.convert_whole(each)
            elif is_distinct:
                (self.match if len(each.texts) > 1 else self.group)(each)

    def match(self, origin: Origin) -> None:
        """Prepare columns that are tested for equality where no expression names them."""
        for each in scalars_in(origin):
            if not each.has_text and not self._keeps_spellings(each):
                self._match(each)

    def _match(self, origin: Scalar) -> None:
        sides = [each.alone for each in origin.texts]
        kinds, is_json = list(map(self.type_of, sides)), any(f.is_json for f in origin.fields)
        if None in kinds or len({each.family for each in kinds if each}) != 1:
            for side, kind in zip(sides, kinds, strict=True):
                if kind is None:
                    self._doubt(side)
            return
        evidence = _evidence(origin)
        evidence.add(pa.array(sorted(origin.literals), pa.string()), str)
        is_same = evidence.are_integers if origin.has_other else evidence.has_one_spelling
        blanks = [_evidence(each).has_blanks for each in sides]
        is_blank = any(blanks) if origin.has_other else all(blanks)
        is_same |= evidence.layouts == {"9999-99-99"}
        if origin.has_other:  # DuckDB casts the text, and only a double takes it without rounding
            is_same |= len(sides) == 1 and any(map(_is_double, origin.fields))
        elif not is_same and not origin.literals:
            is_same = Evidence.are_spelled_alike([f.topic.evidence(f.path) for f in origin.texts])
        if is_json or is_blank or not is_same:
            self.whole.update(origin.texts)

    def nullify(self, operand: Operand) -> None:
        """Make an empty cell among numbers or times null."""
        if self.type_of(operand.origin) and _evidence(flat(operand.origin)).has_blanks:
            self.unquote(operand)
            self._syntax.wrap(operand.node, "nullif(x, '')")

    def needs_help_to_cast(self, origin: Origin) -> bool:
        """Return whether DuckDB's own cast may reject values, such as ``2026-01-31Z``."""
        kind = self.type_of(origin)
        return kind is not None and (kind.family != "number" or _evidence(flat(origin)).has_blanks)

    def exact_type(self, origin: Origin) -> str | None:
        """Return the declared decimal type of a column of floats."""
        if not isinstance(origin, Scalar) or len(origin.fields) != 1:
            return None
        (field,) = origin.fields
        if not _is_double(field):
            return None
        kind = field.topic.evidence(field.path).type
        return kind.name if kind and kind.name.startswith("decimal") else None

    def _convert_all(self, operands: Sequence[Operand]) -> bool:
        """Convert columns and literals if all are of one family."""
        columns = [each for each in operands if flat(each.origin).texts]
        literals = [each for each in operands if each not in columns and flat(each.origin).literals]
        kinds = [self.type_of(each.origin) for each in columns]
        if len({each and each.family for each in kinds}) != 1 or kinds[0] is None:
            return False
        if literals:
            texts = sorted(flat([each.origin for each in literals]).literals)
            if (kind := _literal_type(texts, kinds[0])) is None:
                return False
            for each in literals:
                self._syntax.wrap(each.node, kind.sql)
        for each in columns:
            self.convert(each)
        return True

    def _doubt(self, origin: Scalar) -> None:
        """Explain why values that are sorted or calculated with stay text."""
        for field in (*origin.texts, *origin.parts_of):
            name, evidence = ".".join(field.path), field.topic.evidence(field.path)
            if field in origin.parts_of:
                self.notes[name] = (
                    f"column {name} is JSON, whose parts are compared as text or rounded; cast "
                    f"them, as in ({name}->>'amount')::double"
                )
            elif doubt := doubt_about(name, evidence):
                (self.hints if evidence.sorts_as_text else self.notes)[name] = doubt
            elif field.is_json and evidence.type is None:
                self.notes[name] = (
                    f"column {name} has mixed types, such as {evidence.example()}, and is compared "
                    f'as JSON text; cast it, or specify types={{"{name}": "text"}}'
                )
            elif self.type_of(field.alone) and not evidence.sorts_as_text:
                self.notes[name] = (
                    f"column {name} is compared as text, because the query combines it with other "
                    "text; cast that, or specify typed=True"
                )
            elif evidence.declared and evidence.type is None and evidence.layouts:
                self.hints[name] = (
                    f"column {name} is declared as text; cast it to calculate with it"
                )

    def _keeps_text_order(self, origin: Scalar) -> bool:
        """A source that writes other numbers without quotes probably means these digits as text."""
        found = {".".join(f.path): f.topic.evidence(f.path) for f in origin.texts}
        if not _is_plain_text(origin) or not all(
            each.is_beside_numbers and each.is_guess and each.are_integers
            for each in found.values()
        ):
            return False
        for name, evidence in () if self.sorts_as_text(origin) else found.items():
            self.notes[name] = (
                f"column {name} has digits in quotes, such as {evidence.example()}, which are "
                "sorted as text; specify typed=True to sort them as numbers, or "
                f'types={{"{name}": "text"}} if it is meant as text'
            )
        return True

    def _keeps_spellings(self, origin: Scalar) -> bool:
        """Return whether equality is that of the texts, as in ``version = '1.10'``."""
        if not _is_plain_text(origin):
            return False
        if origin.literals:
            return _evidence(origin).is_guess
        return any(map(self._has_versions, origin.texts))

    def _has_versions(self, field: Field) -> bool:
        """Return whether a field has texts like 1.1 and 1.10, which may be meant to differ."""
        evidence, name = field.topic.evidence(field.path), ".".join(field.path)
        evidence.watch_spellings()
        if not (evidence.two_spellings and evidence.is_guess):
            return False
        self.notes[name] = (
            f"column {name} is matched and grouped as text, so {evidence.two_spellings} differ; "
            f'specify typed=True to unite them, or types={{"{name}": "text"}} if it is '
            "meant as text"
        )
        return True


def _is_plain_text(origin: Scalar) -> bool:
    return bool(origin.texts) and not origin.has_other and not any(f.is_json for f in origin.fields)


def _is_double(field: Field) -> bool:
    return (field.path, pa.float64()) in leaves_of(field.topic.decoder.fields)


def has_json_literal(origin: Scalar) -> bool:
    """Return whether a query expects the quotes of JSON, as in ``name = '"Ann"'``."""
    return any('"' in each for each in origin.literals)


def _evidence(origin: Scalar) -> Evidence:
    return Evidence.of_all(each.topic.evidence(each.path) for each in origin.texts)


def _literal_type(texts: list[str], column: TextType) -> TextType | None:
    """Return the type that holds both a column and literals, if there is one."""
    values = pa.array(texts, pa.string())
    if column.family != "number":
        return None if evaluate(column.sql, values).null_count else column
    if any(re.match(r"-?0\d", each) for each in texts):
        return None
    kinds = (column, TextType("double"))
    return next((each for each in kinds if not each.convert(values).null_count), None)
