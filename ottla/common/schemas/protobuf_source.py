"""Reads the outline of a ``.proto`` text without compiling it, in one pass over its lexemes."""

import re
from dataclasses import dataclass, field
from typing import Final

from ottla.common.schemas.errors import SchemaLimitError

PROTOBUF_DEPTH_MAX: Final = 30
"""The nesting of braces in a file. The compiler recurses for each level."""

_LEXEME: Final = re.compile(
    r"""//[^\n]*|/\*.*?(?:\*/|\Z)|"(?:[^"\\\n]|\\.)*+"?|'(?:[^'\\\n]|\\.)*+'?|\w+|\S""",
    re.DOTALL | re.ASCII,
)


@dataclass
class _Scope:
    name: str
    has_implied: bool = False


@dataclass
class Outline:
    """What must be known of a text before it is compiled."""

    imports: list[str] = field(default_factory=list)
    is_ambiguous: bool = False
    """Whether a message follows a map or group, so that its position depends on who counts."""
    map_entries: dict[str, tuple[int, int]] = field(default_factory=dict)
    """The messages with ``option map_entry = true``, and where that statement starts and ends."""


def lexemes_of(text: str) -> list[re.Match[str]]:
    """Return the words, strings and symbols of a text."""
    return [one for one in _LEXEME.finditer(text) if not one[0].startswith(("//", "/*", "\ufeff"))]


def outline_of(text: str) -> Outline:
    """Return the outline of a file, and check its nesting."""
    matches = lexemes_of(text)
    words = [one[0] for one in matches]
    outline, scopes, start = Outline(), [_Scope("")], 0
    for index, word in enumerate(words):
        if word not in ("{", "}", ";", "<", ">"):
            continue
        statement, scope = words[start:index], scopes[-1]
        match statement, word:
            case ["message", name] | ["export" | "local", "message", name], "{":
                outline.is_ambiguous |= scope.has_implied
                scope = _Scope(f"{scope.name}.{name}")
            case ["map"], "<":
                scope.has_implied = True
            case ["group", name, "=", *_] | [_, "group", name, "=", *_], "{":
                scope.has_implied = True
                scope = _Scope(f"{scope.name}.{name}")
            case ["option", "map_entry", "=", "true"], ";":
                outline.map_entries[scope.name] = matches[start].start(), matches[index].end()
            case ["import", *rest], _ if "=" not in rest and (path := _joined(rest)):
                outline.imports.append(path)
        if word in "{<":
            scopes.append(scope)
        elif word in "}>" and len(scopes) > 1:
            scopes.pop()
        _check_depth(len(scopes) - 1)
        start = index + 1
    return outline


def _check_depth(depth: int) -> None:
    if depth > PROTOBUF_DEPTH_MAX:
        raise SchemaLimitError(
            f"the schema has more than {PROTOBUF_DEPTH_MAX} levels of nesting; define nested "
            "messages at the top level"
        )


def _joined(words: list[str]) -> str:
    return "".join(word[1:-1] for word in words if word[0] in "\"'")
