r"""Finds text in the bytes of records, however their producer has spelled it.

JSON encoders disagree about what to escape: Go writes ``&`` as ``\u0026``, .NET writes ``+`` as
``\u002B``, and PHP writes ``/`` as ``\/``. So each character of the text matches any of its
spellings. The bytes are never decoded, which lets the same search run on a whole batch.

People search for what a list of records shows. So letters also match in Latin-1, and a terminal's
colour codes are ignored.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from typing import Final

COLOUR_CODE: Final = r"\x1b\[[0-9;]*[A-Za-z]"

OBJECT_OR_LIST: Final = re.compile(rb"(?:\xef\xbb\xbf)?\s*[{\[]")
"""The start of a JSON value, before which .NET may write a byte order mark. No batch starts so."""

_CODE: Final = re.compile(rb"\\\\|(\\u[0-9a-fA-F]{4})")
_COLOUR_CODES: Final = re.compile(COLOUR_CODE.encode())
_SHORT_ESCAPES: Final = dict(zip('"/\b\f\n\r\t', '"/bfnrt', strict=True))
_ESCAPE: Final = rb"\\{1,3}+"
"""Begins an escape. In JSON that is a string inside JSON, the backslash is escaped again."""
_LATIN_1_LETTERS: Final = range(0xC0, 0x100)
_STEP: Final = re.compile(r"(\\*)([^\\]?)")
"""A character, with the backslashes before it."""


@lru_cache(maxsize=64)
def finder_of(text: str, *, ignore_case: bool) -> Callable[[bytes], bool]:
    """Return a function that tells whether bytes contain ``text``."""
    # A pattern that is mostly literal is found many times faster.
    quick, thorough = (
        re.compile(_pattern(text, ignore_case=ignore_case, with_codes=each)).search
        for each in (False, True)
    )

    def has_text(data: bytes) -> bool:
        spelled = data.lower() if ignore_case else data
        has_codes = b"\\u" in data
        if (thorough if has_codes else quick)(spelled):
            is_json = has_codes and OBJECT_OR_LIST.match(data)
            return not is_json or _is_outside_codes(thorough, spelled)
        return b"\x1b[" in data and thorough(_COLOUR_CODES.sub(b"", spelled)) is not None

    return has_text


def _is_outside_codes(search: Callable[[bytes, int], re.Match[bytes] | None], data: bytes) -> bool:
    r"""Return whether a match begins outside the escapes: ``\u2026`` does not contain 2026."""
    found = search(data, 0)
    for code in _CODE.finditer(data):
        if found is None or found.start() <= code.start():
            break
        if code[1] and found.start() < code.end():
            found = search(data, code.end())
    return found is not None


def _pattern(text: str, *, ignore_case: bool, with_codes: bool) -> bytes:
    parts = []
    for step in _STEP.finditer(text):
        backslashes, letter = step.groups()
        part = _letter(letter, ignore_case=ignore_case, with_codes=with_codes) if letter else b""
        if count := len(backslashes):
            # A list shows the code of a backslash as it is stored, so that code matches itself.
            is_code = text.startswith(("u005c", "u005C"), step.start(2))
            backslash = rb"\\" if is_code else rb"(?:\\u005[cC]|\\)"
            # The group is atomic, because the ways to read backslashes multiply.
            part = rb"(?>%b{%d,%d}%b)" % (backslash, count, 4 * count, part)
        parts.append(part)
    return b"".join(parts)


def _letter(letter: str, *, ignore_case: bool, with_codes: bool) -> bytes:
    """Return a pattern for one character. With ``ignore_case``, ASCII in the data is lowercase."""
    cases = {letter, letter.lower(), letter.upper()} if ignore_case else {letter}
    spellings = set()
    for each in (case for case in cases if len(case) == 1):
        plain = each.encode(errors="surrogateescape")
        spellings.add(re.escape(plain.lower() if ignore_case else plain))
        if each in _SHORT_ESCAPES:
            spellings.add(_ESCAPE + _SHORT_ESCAPES[each].encode())
        if ord(each) in _LATIN_1_LETTERS:
            spellings.add(each.encode("latin-1") + rb"(?![\x80-\xbf])")
        if with_codes:
            units = each.encode("utf-16-be", "surrogatepass").hex(" ", 2).split()
            spellings.add(b"".join(rb"%bu(?i:%b)" % (_ESCAPE, unit.encode()) for unit in units))
    return spellings.pop() if len(spellings) == 1 else b"(?:%b)" % b"|".join(sorted(spellings))
