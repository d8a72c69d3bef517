"""Parses RE2's regular expression syntax into a tree.

Topic names have letters, digits, ``.``, ``_`` and ``-``; other names have their own alphabet.
Character sets are reduced to the alphabet while parsing, groups are not numbered, and flags for
lines or greediness have no effect. Whatever RE2 rejects is rejected here, for the same reason.
"""

import string
import sys
import unicodedata
from collections.abc import Iterable
from typing import Final, NoReturn

from msgspec import Struct

from ottla.model.errors import InvalidRegularExpressionError

TOPIC_EXPRESSION_DEPTH_MAX: Final = 50
"""The nesting depth of groups in a regular expression, because the parser is recursive."""

ALPHABET: Final = string.ascii_letters + string.digits + "._-"
REPETITIONS_MAX: Final = 1_000
"""In ``a{1000}``, as RE2 has it."""

_OCTAL_DIGITS_MAX: Final = 3

type Characters = frozenset[str]
"""Of the alphabet; others cannot be in a name and are forgotten where they are read."""

WORD: Final = frozenset(string.ascii_letters + string.digits + "_")
_PERL: Final = {"d": frozenset(string.digits), "w": WORD, "s": frozenset("\t\n\f\r ")}
_ASCII: Final = frozenset(map(chr, range(128)))
_POSIX: Final = {
    "alnum": frozenset(string.ascii_letters + string.digits),
    "alpha": frozenset(string.ascii_letters),
    "ascii": _ASCII,
    "blank": frozenset("\t "),
    "cntrl": frozenset(each for each in _ASCII if not each.isprintable()),
    "digit": frozenset(string.digits),
    "graph": frozenset(each for each in _ASCII if each.isprintable()) - {" "},
    "lower": frozenset(string.ascii_lowercase),
    "print": frozenset(each for each in _ASCII if each.isprintable()),
    "punct": frozenset(string.punctuation),
    "space": frozenset(string.whitespace),
    "upper": frozenset(string.ascii_uppercase),
    "word": WORD,
    "xdigit": frozenset(string.hexdigits),
}
_CONTROLS: Final = {"a": "\a", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}


# --- What an expression consists of ------------------------------------------------------------


class CharacterSet(Struct, frozen=True):
    """One character out of these."""

    characters: Characters


class ZeroWidthAssertion(Struct, frozen=True):
    """No character, but something that must be so at this place."""

    kind: str
    """``^``, ``$``, ``b`` or ``B``."""


class Sequence(Struct, frozen=True):
    """One part after the other."""

    parts: tuple[Node, ...]


class Choice(Struct, frozen=True):
    """Any one of the parts."""

    parts: tuple[Node, ...]


class Repeat(Struct, frozen=True):
    """A part so many times; ``most`` is ``None``: as often as one likes."""

    part: Node
    least: int
    most: int | None


type Node = CharacterSet | ZeroWidthAssertion | Sequence | Choice | Repeat

_FLAGS: Final = Sequence(())
"""Stands for ``(?i)``, which is no part of anything."""


# --- Reading one -------------------------------------------------------------------------------


class Parser:
    """Reads one expression; raises :exc:`InvalidRegularExpressionError` if it is none."""

    def __init__(self, expression: str, alphabet: Iterable[str] = ALPHABET) -> None:
        self._text = expression
        self._all = frozenset(alphabet)
        self._at = 0
        self._ignores_case = False
        self._depth = 0

    def parse(self) -> Node:
        """Return what it consists of."""
        node = self._choice()
        if self._at < len(self._text):
            self._refuse("unexpected )")
        return node

    def _refuse(self, reason: str) -> NoReturn:
        raise InvalidRegularExpressionError(
            f"{self._text!r} is not a valid RE2 regular expression: {reason}"
        )

    def _peek(self) -> str:
        return self._text[self._at : self._at + 1]

    def _take(self, text: str) -> bool:
        found = self._text.startswith(text, self._at)
        if found:
            self._at += len(text)
        return found

    def _next(self, missing: str) -> str:
        character = self._peek()
        if not character:
            self._refuse(missing)
        self._at += 1
        return character

    def _until(self, end: str, missing: str) -> str:
        stop = self._text.find(end, self._at)
        if stop < 0:
            self._refuse(missing)
        found, self._at = self._text[self._at : stop], stop + len(end)
        return found

    def _choice(self) -> Node:
        self._depth += 1
        if self._depth > TOPIC_EXPRESSION_DEPTH_MAX:
            self._refuse("groups are nested too deeply")
        parts = [self._sequence()]
        while self._take("|"):
            parts.append(self._sequence())
        self._depth -= 1
        return parts[0] if len(parts) == 1 else Choice(tuple(parts))

    def _sequence(self) -> Node:
        parts: list[Node] = []
        while self._peek() not in {"", "|", ")"}:
            if self._take("\\Q"):
                stop = self._text.find("\\E", self._at)
                end = len(self._text) if stop < 0 else stop
                parts += [self._literal(each) for each in self._text[self._at : end]]
                self._at = end + 2 if stop >= 0 else end
            elif (repetition := self._repetition()) is not None:
                if not parts:
                    self._refuse("no argument for repetition operator")
                least, most = repetition
                node = Repeat(parts.pop(), least, most)
                if _counts(node) > REPETITIONS_MAX:
                    self._refuse("bad repetition operator: nested too deeply")
                parts.append(node)
                if self._repetition() is not None:
                    self._refuse("bad repetition operator: two in a row")
            elif (atom := self._atom()) is not _FLAGS:
                parts.append(atom)
        return parts[0] if len(parts) == 1 else Sequence(tuple(parts))

    def _repetition(self) -> tuple[int, int | None] | None:
        """Read ``*``, ``+``, ``?`` or ``{2,5}``, and a ``?`` behind it, which changes nothing."""
        character = self._peek()
        if character and character in "*+?":
            self._at += 1
            found: tuple[int, int | None] = {"*": (0, None), "+": (1, None), "?": (0, 1)}[character]
        elif character == "{":
            counts = self._counts()
            if counts is None:
                return None  # then it is a brace
            found = counts
        else:
            return None
        self._take("?")
        return found

    def _counts(self) -> tuple[int, int | None] | None:
        inside, closed, _ = self._text[self._at + 1 :].partition("}")
        least, comma, most = inside.partition(",")
        if not closed or not _is_number(least) or (most and not _is_number(most)):
            return None
        self._at += len(inside) + 2
        low = int(least[:5])
        high = int(most[:5]) if most else None if comma else low
        if max(low, high or 0) > REPETITIONS_MAX or (high is not None and high < low):
            self._refuse(f"invalid repetition size: {{{inside}}}")
        return low, high

    def _atom(self) -> Node:
        character = self._next("")
        match character:
            case "(":
                return self._group()
            case "[":
                return CharacterSet(self._class())
            case ".":
                return CharacterSet(self._all)
            case "^" | "$":
                return ZeroWidthAssertion(character)
            case "\\":
                return self._escape()
            case _:
                return self._literal(character)

    def _literal(self, character: str) -> Node:
        return CharacterSet(self._folded(character))

    def _folded(self, characters: Iterable[str]) -> Characters:
        found = frozenset(characters)
        if self._ignores_case:
            found = frozenset(one for each in found for one in (each.lower(), each.upper()))
        return found & self._all

    def _group(self) -> Node:
        ignored_case = self._ignores_case
        if self._take("?"):
            if self._take("P<") or self._take("<"):
                name = self._until(">", "invalid named capture group")
                if not name or not name.replace("_", "a").isalnum():
                    self._refuse("invalid named capture group")
            elif self._flags():
                return _FLAGS  # they count to the end of the group around them
        node = self._choice()
        if not self._take(")"):
            self._refuse("missing )")
        self._ignores_case = ignored_case
        return node

    def _flags(self) -> bool:
        """Read ``i-s:`` or ``i)``; return whether nothing of a group follows."""
        sets, is_given = True, False
        while True:
            flag = self._next("missing )")
            match flag:
                case "i":
                    self._ignores_case = sets
                case "m" | "s" | "U":
                    pass  # a name has no lines, and is matched as a whole
                case "-" if sets:
                    sets, is_given = False, False
                    continue
                case ":" | ")" if is_given or sets:
                    return flag == ")"
                case _:
                    self._refuse(f"invalid or unsupported Perl syntax: (?{flag}")
            is_given = True

    def _escape(self) -> Node:
        character = self._peek()
        if character in {"A", "z", "b", "B"} and character:
            self._at += 1
            return ZeroWidthAssertion({"A": "^", "z": "$"}.get(character, character))
        if self._take("C"):
            return CharacterSet(self._all)
        named = self._named_class()
        return self._literal(self._escaped()) if named is None else CharacterSet(named)

    def _named_class(self) -> Characters | None:
        r"""Read what follows the backslash in ``\d``, ``\W``, ``\p{L}``; ``None``: none of them."""
        character = self._peek()
        if character and character.lower() in _PERL:
            self._at += 1
            found = _PERL[character.lower()]
            return found if character.islower() else self._all - found
        if character not in {"p", "P"} or not character:
            return None
        self._at += 1
        name = self._next("invalid character class range: \\p")
        if name == "{":
            name = self._until("}", "invalid character class range: \\p{")
        negated = (character == "P") != name.startswith("^")
        name = name.removeprefix("^")
        found = frozenset(each for each in self._all if _is_of_class(each, name))
        if not found and name[:1] not in {"C", "L", "M", "N", "P", "S", "Z"}:
            self._refuse(f"topic names have no characters of the class {name!r}")
        found = self._folded(found)
        return self._all - found if negated else found

    def _escaped(self) -> str:
        """Read the rest of an escape that stands for one character."""
        character = self._next("trailing \\")
        if character in _CONTROLS:
            return _CONTROLS[character]
        if character == "x":
            return self._hexadecimal()
        if character in string.octdigits:
            octal = character
            while len(octal) < _OCTAL_DIGITS_MAX and (self._peek() or "-") in string.octdigits:
                octal += self._next("")
            if octal[0] == "0" or len(octal) > 1:  # else it would refer to a group
                return chr(int(octal, 8))
        if character.isalnum() or not character.isascii():
            self._refuse(f"invalid escape sequence: \\{character}")
        return character

    def _hexadecimal(self) -> str:
        if self._take("{"):
            digits = self._until("}", "invalid escape sequence: \\x{")
        else:
            digits = "".join(self._next("invalid escape sequence: \\x") for _ in "12")
        is_hexadecimal = bool(digits) and set(digits) <= set(string.hexdigits)
        if not is_hexadecimal or int(digits, 16) > sys.maxunicode:
            self._refuse(f"invalid escape sequence: \\x{digits}")
        return chr(int(digits, 16))

    def _class(self) -> Characters:
        negated = self._take("^")
        found: frozenset[str] = frozenset()
        is_first = True
        while is_first or self._peek() != "]":
            is_first = False
            if self._text.startswith("[:", self._at) and ":]" in self._text[self._at :]:
                self._at += 2
                name = self._until(":]", "")
                if name.removeprefix("^") not in _POSIX:
                    self._refuse(f"invalid character class range: [:{name}:]")
                named = _POSIX[name.removeprefix("^")]
                found |= self._all - named if name.startswith("^") else named
                continue
            if self._peek() == "\\":
                self._at += 1
                perl = self._named_class()
                if perl is not None:
                    found |= perl
                    continue
                self._at -= 1
            low = self._class_character()
            high = low
            if self._peek() == "-" and self._text[self._at + 1 : self._at + 2] not in {"", "]"}:
                self._at += 1
                high = self._class_character()
            if high < low:
                self._refuse(f"invalid character class range: {low}-{high}")
            found |= self._folded(each for each in self._all if low <= each <= high)
        self._at += 1
        return self._all - found if negated else found & self._all

    def _class_character(self) -> str:
        character = self._next("missing ]")
        return self._escaped() if character == "\\" else character


def _is_of_class(character: str, name: str) -> bool:
    """Whether it has this category or script; of scripts only Latin is known."""
    is_latin = unicodedata.name(character, "").startswith("LATIN ")
    match name:
        case "Any":
            return True
        case "Latin":
            return is_latin
        case "Common":
            return character.isascii() and not is_latin
        case _:
            return bool(name) and unicodedata.category(character).startswith(name)


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdigit()


def _counts(node: Node) -> int:
    """Return how often the innermost part of nested repetitions may come, at most."""
    match node:
        case Repeat():
            return max(1, node.least, node.most or 0) * _counts(node.part)
        case Sequence() | Choice():
            return max(map(_counts, node.parts), default=1)
        case _:
            return 1
