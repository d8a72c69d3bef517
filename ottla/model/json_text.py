"""Indents JSON for people without parsing it, which would change numbers and drop names."""

import math
import re
from typing import Final

INDENTED_DEPTH_MAX: Final = 32
"""Deeper levels are not indented further, or the output could be a thousand times the input."""

_TOKEN: Final = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"?|[{}\[\],:]|[^\s"{}\[\],:]+')
_OPENING: Final = frozenset("{[")
_CLOSING: Final = frozenset("}]")


def indented(text: str, *, characters_min: float = math.inf) -> str:
    """Return JSON with a line for each member, and every value as it was written.

    The text may be truncated, also within a string. The result ends once it is longer than
    ``characters_min``.
    """
    parts: list[str] = []
    depth = length = 0
    before = ":"  # as after one: no new line before the first token
    for token in _TOKEN.finditer(text):
        if length > characters_min:
            break
        each = token[0]
        if each in _CLOSING:
            depth -= 1
            begins_line = before not in _OPENING
        else:
            begins_line = before != ":" and each not in {",", ":"}
        if begins_line:
            parts.append("\n" + "  " * min(depth, INDENTED_DEPTH_MAX))
            length += len(parts[-1])
        parts.append(": " if each == ":" else each)
        length += len(parts[-1])
        if each in _OPENING:
            depth += 1
        before = each
    return "".join(parts)
