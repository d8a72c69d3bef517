"""Respells Protobuf text that Confluent's parser accepts, so that ``protoc`` does too.

That parser needs no import for Confluent's own options, and skips options that it does not know. It
allows repeated imports, and hyphens in a package's name. None of this affects records. What is
removed becomes spaces, so errors keep their lines.
"""

import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import Final

from google.protobuf import descriptor_pb2

from ottla.common.schemas.protobuf_source import lexemes_of, outline_of

_META: Final = "confluent/meta.proto"
_META_OPTION: Final = re.compile(r"\(\.?confluent\.(file|message|field|enum|enum_value)_meta\)")
_BUILT_IN_OPTIONS: Final = {"default", "json_name"}.union(
    *(
        message.fields_by_name
        for name, message in descriptor_pb2.DESCRIPTOR.message_types_by_name.items()
        if name.endswith("Options")
    )
)
type _Lexemes = list[re.Match[str]]


def respellings(text: str) -> Iterator[tuple[str, list[str]]]:
    """Yield ever more lenient spellings, each with what it has lost of the original."""
    original, lexemes = text, lexemes_of(text)
    # In a package such as io.confluent, the compiler would look for io.confluent.field_meta.
    starts = [one.end() for one in lexemes if _META_OPTION.match(text, one.start())]
    text = ".".join(
        text[a:b] for a, b in pairwise([0, *(i for i in starts if text[i] != "."), None])
    )
    lexemes = lexemes_of(text)
    options = list(_custom_options(lexemes))
    respelled, lost = _with_valid_package(blanked(text, _repeated_imports(lexemes)), lexemes)
    names = [_joined(option) for option, _ in options]
    added = ""
    if any(map(_META_OPTION.match, names)) and _META not in outline_of(text).imports:
        added = f'\nimport "{_META}";'
    if respelled + added != original:
        yield respelled + added, lost
    foreign = [
        (name, span)
        for name, (_, span) in zip(names, options, strict=True)
        if not _META_OPTION.match(name) or name.partition("=")[2].startswith("[")
    ]
    if foreign:
        shortened = _without_empty_options(blanked(respelled, (span for _, span in foreign)))
        lost = [*lost, *(f"{_place(lexemes, start)} {name}" for name, (start, _) in foreign)]
        yield shortened + added, lost


def blanked(text: str, spans: Iterable[tuple[int, int]]) -> str:
    """Return the text with spaces in these ranges."""
    letters = list(text)
    for start, end in spans:
        letters[start:end] = re.sub(r"\S", " ", text[start:end])
    return "".join(letters)


def _joined(lexemes: _Lexemes) -> str:
    return "".join(one[0] for one in lexemes)


def _place(lexemes: _Lexemes, position: int) -> int:
    """Return the number of lexemes before a position, which white space does not change."""
    return bisect_left(lexemes, position, key=re.Match.start)


def _statements(lexemes: _Lexemes, keyword: str) -> Iterator[_Lexemes]:
    """Yield the top-level statements that begin with a keyword."""
    depth = start = 0
    for index, lexeme in enumerate(lexemes):
        depth += (lexeme[0] == "{") - (lexeme[0] == "}")
        if lexeme[0] in (";", "}") and not depth:
            if lexemes[start][0] == keyword:
                yield lexemes[start : index + 1]
            start = index + 1


def _repeated_imports(lexemes: _Lexemes) -> Iterator[tuple[int, int]]:
    seen = set()
    for statement in _statements(lexemes, "import"):
        if _joined(statement) in seen:
            yield statement[0].start(), statement[-1].end()
        seen.add(_joined(statement))


def _with_valid_package(text: str, lexemes: _Lexemes) -> tuple[str, list[str]]:
    """Replace hyphens in the package, as in a connector's topic prefix, wherever it is named."""
    package = _joined(next(_statements(lexemes, "package"), [])[1:-1])
    if "-" not in package:
        return text, []
    letters = list(text)
    for lexeme in lexemes:
        if text.startswith(package, lexeme.start()):
            letters[lexeme.start() : lexeme.start() + len(package)] = package.replace("-", "_")
    return "".join(letters), [f"package {package}"]


def _custom_options(lexemes: _Lexemes) -> Iterator[tuple[_Lexemes, tuple[int, int]]]:
    """Yield each option that is not built in, and its range, with any keyword "option"."""
    start, depth = 0, 0
    for index, (before, lexeme) in enumerate(pairwise(lexemes), start=1):
        if not start:
            is_plain = _joined(lexemes[index + 1 : index + 2]) == "="
            is_custom = lexeme[0] == "(" or (is_plain and lexeme[0] not in _BUILT_IN_OPTIONS)
            start = index if is_custom and before[0] in ("option", "[", ",") else 0
        elif not depth and lexeme[0] in (";", ",", "]"):
            first = lexemes[start - (lexemes[start - 1][0] == "option")]
            yield lexemes[start:index], (first.start(), lexeme.end() - (lexeme[0] == "]"))
            start = 0
        else:
            depth += (lexeme[0] in ("{", "[")) - (lexeme[0] in ("}", "]"))


def _without_empty_options(text: str) -> str:
    """Remove the comma or the brackets that are left of a list of options."""
    lexemes, spans = lexemes_of(text), []
    for first, second, third in zip(lexemes, lexemes[1:], lexemes[2:], strict=False):
        if (first[0], second[0]) == (",", "]"):
            spans.append(first.span())
        elif (first[0], second[0], third[0]) == ("[", "]", ";"):
            spans.append((first.start(), second.end()))
    return blanked(text, spans)
