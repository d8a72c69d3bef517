"""Renders keys and values as HTML: coloured JSON that folds, and highlighted search matches.

This is the only module that builds HTML from users' data. Every piece of that data passes through
``markupsafe.escape``.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from markupsafe import Markup, escape

from ottla.tools.console.text import Shown

COLOURED_CHARACTERS_MAX: Final = 50_000
"""Longer values are shown plain: colouring runs on the broker's event loop."""

ESCAPED_AT_ONCE: Final = 100_000
"""Characters of a plain value in one piece: less than a millisecond."""

FOLDED_DEPTH_MAX: Final = 24

_JSON: Final = re.compile(
    r'(?P<name>"(?:[^"\\]|\\.)*"(?=\s*:))|(?P<string>"(?:[^"\\]|\\.)*"?)'
    r"|(?P<literal>true|false|null)|(?P<number>-?\d[\d.eE+-]*)"
)
_TEXT: Final = re.compile("(?P<control>\u241b\\[[0-9;]*[A-Za-z]|[\u2400-\u2421])")
"""The symbols that :mod:`ottla.tools.console.text` shows for control characters."""

Matches = re.Pattern[str] | None


def matches_of(text: str, *, ignore_case: bool, exact: Sequence[str] = ()) -> Matches:
    """Return the pattern that highlights a searched ``text`` and the ``exact`` values."""
    patterns = [rf"(?<!\w){re.escape(each)}(?!\w)" for each in exact if each]
    if text:
        patterns.insert(0, f"(?i:{re.escape(text)})" if ignore_case else re.escape(text))
    return re.compile("|".join(patterns)) if patterns else None


def inline(shown: Shown, matches: Matches = None) -> Markup:
    """Return a value as running text."""
    return Markup("".join(_coloured(shown.text, shown, matches)))  # noqa: S704 -- joins markup


def block(shown: Shown, matches: Matches = None) -> Iterator[Markup]:
    """Yield a value for a preformatted block in small pieces; objects and arrays of JSON fold."""
    if shown.form != "JSON" or len(shown.text) > COLOURED_CHARACTERS_MAX:
        yield from _coloured(shown.text, shown, matches)
        return
    depth = 0
    for line in shown.text.split("\n"):
        html = Markup().join(_coloured(line, shown, matches))
        if line.endswith(("{", "[")):
            depth += 1
            if depth <= FOLDED_DEPTH_MAX:
                kind = "object" if line.endswith("{") else "array"
                yield Markup('<details open class="{}"><summary>{}</summary>').format(kind, html)
                continue
        yield Markup("<div>{}</div>").format(html)
        if depth and line.lstrip().startswith(("}", "]")):
            yield Markup("</details>") if depth <= FOLDED_DEPTH_MAX else Markup()
            depth -= 1
    yield Markup("</details>") * min(depth, FOLDED_DEPTH_MAX)


def _coloured(text: str, shown: Shown, matches: Matches) -> Iterator[Markup]:
    if shown.form not in {"JSON", "text"} or len(shown.text) > COLOURED_CHARACTERS_MAX:
        for start in range(0, len(text), ESCAPED_AT_ONCE):
            yield escape(text[start : start + ESCAPED_AT_ONCE])
        return
    marks = [] if matches is None else [each.span() for each in matches.finditer(text)]
    marks.reverse()
    for start, end, kind in _tokens(text, _JSON if shown.form == "JSON" else _TEXT):
        html = _marked(text, start, end, marks)  # which escapes all of the text
        yield Markup(f'<span class="{kind}">{html}</span>' if kind else html)  # noqa: S704


def _tokens(text: str, pattern: re.Pattern[str]) -> Iterator[tuple[int, int, str | None]]:
    """Split the whole text into spans, each with its CSS class or none."""
    position = 0
    for each in pattern.finditer(text):
        yield position, each.start(), None
        yield each.start(), each.end(), each.lastgroup
        position = each.end()
    yield position, len(text), None


def _marked(text: str, start: int, end: int, marks: list[tuple[int, int]]) -> str:
    """Escape a span and highlight it. ``marks`` has the remaining matches, the next one last."""
    parts = []
    while marks and start < end and marks[-1][0] < end:
        first, last = max(marks[-1][0], start), min(marks[-1][1], end)
        parts.append(f"{escape(text[start:first])}<mark>{escape(text[first:last])}</mark>")
        start = last
        if marks[-1][1] <= end:
            marks.pop()
    return "".join(parts) + str(escape(text[start:end]))
