"""Compares two schemas line by line, for ``ottla schema diff`` and the console.

Avro and JSON Schema are indented first, so white space and escapes make no difference. This only
shows what was edited; :mod:`ottla.common.schemas.checks` decides whether a change is compatible.
"""

import json
import re
from collections.abc import Sequence
from difflib import Match, SequenceMatcher
from typing import Final, Literal

from msgspec import Struct

from ottla.common.schemas.model import Schema, SchemaType
from ottla.model.json_text import indented

CONTEXT_LINES: Final = 3

COMPARISONS_MAX: Final = 1_000_000
"""Pairs of lines per comparison, a few tenths of a second. The rest then counts as replaced."""

_LINE_END: Final = re.compile(r"\r\n|\r|\n")
_ESCAPES: Final = re.compile(r"\\\\|\\/|(?:\\u[0-9a-fA-F]{4})+")


class Line(Struct, frozen=True):
    """A line that was kept, removed or added."""

    sign: Literal[" ", "-", "+"]
    text: str


class Hunk(Struct, frozen=True):
    """Changed lines with their context. Lines are numbered from 1."""

    old_start: int
    new_start: int
    lines: Sequence[Line]

    @property
    def header(self) -> str:
        """Its first line in a unified diff."""
        old = sum(line.sign != "+" for line in self.lines)
        new = sum(line.sign != "-" for line in self.lines)
        return f"@@ -{self.old_start},{old} +{self.new_start},{new} @@"


def readable_lines(schema: Schema) -> list[str]:
    """Return a schema's text for people: JSON is indented, and Protobuf stays as it was written."""
    text = schema.text
    if schema.type is not SchemaType.PROTOBUF and _is_json(text):
        text = _ESCAPES.sub(_unescaped, indented(text))
    return _LINE_END.split(text.rstrip())


def differences(old: Schema, new: Schema) -> list[Hunk]:
    """Return what was changed in the text, the references and the type."""
    before, after = (_compared_lines(each, with_type=old.type != new.type) for each in (old, new))
    hunks = []
    for group in _BoundedMatcher(before, after).get_grouped_opcodes(CONTEXT_LINES):
        lines: list[Line] = []
        for kind, old_start, old_end, new_start, new_end in group:
            if kind == "equal":
                lines += [Line(" ", text) for text in before[old_start:old_end]]
            else:
                lines += [Line("-", text) for text in before[old_start:old_end]]
                lines += [Line("+", text) for text in after[new_start:new_end]]
        hunks.append(Hunk(group[0][1] + 1, group[0][3] + 1, lines))
    return hunks


def _compared_lines(schema: Schema, *, with_type: bool) -> list[str]:
    references = [
        f"reference {each.name}: version {each.version} of {each.subject}"
        for each in sorted(schema.references)
    ]
    return [*readable_lines(schema), *references, *([f"type {schema.type}"] if with_type else ())]


def _unescaped(escapes: re.Match[str]) -> str:
    """Return the characters themselves, except those that JSON must escape, or nobody could see."""
    return "".join(
        json.dumps(each, ensure_ascii=not each.isprintable())[1:-1]
        for each in json.loads(f'"{escapes[0]}"')
    )


def _is_json(text: str) -> bool:
    try:
        json.loads(text)
    except ValueError, RecursionError:
        return False
    return True


class _BoundedMatcher(SequenceMatcher[str]):
    """The standard matcher takes cubic time for some inputs."""

    b2j: dict[str, list[int]]

    def __init__(self, before: Sequence[str], after: Sequence[str]) -> None:
        super().__init__(None, before, after)
        self._costs = [1 + len(self.b2j.get(line, ())) for line in before]
        self._comparisons = 0

    def find_longest_match(
        self, alo: int = 0, ahi: int | None = None, blo: int = 0, bhi: int | None = None
    ) -> Match:
        self._comparisons += sum(self._costs[alo:ahi])
        if self._comparisons > COMPARISONS_MAX:
            return Match(alo, blo, 0)
        return super().find_longest_match(alo, ahi, blo, bhi)
