"""Formats numbers, times and bytes as plain text, which templates then escape.

This runs on the broker's event loop, so its cost follows what is shown, not the size of a value.
"""

import json
import re
from datetime import UTC, datetime
from typing import Final, NamedTuple

import msgspec

from ottla.common.record.text_search import COLOUR_CODE
from ottla.model.json_text import indented
from ottla.model.wording import duration

_COLOUR_CODE: Final = re.compile(COLOUR_CODE)
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]")
_UNDECODED: Final = re.compile("[\udc80-\udcff]")
_VISIBLE: Final[dict[int, int | str]] = {
    **{code: 0x2400 + code for code in range(0x20) if chr(code) not in "\t\n\r"},
    0x7F: 0x2421,
    **dict.fromkeys(range(0x80, 0xA0), 0xFFFD),
    **{0xDC00 + code: bytes([code]).decode("cp1252", "replace") for code in range(0x80, 0x100)},
}
"""Symbols for control characters, and Latin-1 letters for bytes that are not UTF-8."""
_TEXT_WITH_CONTROL_MIN: Final = 8
"""Shorter data with a control character is more likely a number."""
_ESCAPED: Final = re.compile(r"\\[\\/]|(?:\\u[0-9a-fA-F]{4})+")
_SPECIAL: Final = frozenset('"\\')
CUT_AT_CHARACTERS: Final = 400
MATCH_CONTEXT: Final = 40
"""Characters before a match that would otherwise be beyond the visible part of a row."""
HEX_BYTES_A_LINE: Final = 16
DECODED_BYTES_SEARCHED: Final = 32 * 1024
"""For the match in a row. A few bytes can decode to megabytes."""
SAMPLE_BYTES: Final = 8 * 1024
"""The start of a value, which decides whether it is text."""
_BYTES_PER_CHARACTER: Final = 8
"""Read for each character that is shown: enough for escapes, and for the usual white space."""
_ANY_JSON: Final = msgspec.json.Decoder(msgspec.Raw)


class Shown(NamedTuple):
    """A key, value or header, readable."""

    text: str
    form: str
    """``JSON``, ``text``, ``bytes`` or ``null``."""
    is_cut: bool = False


def number(count: int) -> str:
    """Return a count with thousands separators."""
    return f"{count:,}"


def moment(timestamp_ms: int) -> str:
    """Return a time of a record in UTC; empty if it has none."""
    if timestamp_ms < 0:
        return ""
    try:
        at = datetime.fromtimestamp(timestamp_ms / 1000, UTC)
    except OverflowError, ValueError, OSError:
        return f"{timestamp_ms} ms"
    return at.strftime("%Y-%m-%d %H:%M:%S.") + f"{at.microsecond // 1000:03}"


def age(duration_ms: int) -> str:
    """Return a duration in whole seconds or larger units."""
    return duration(duration_ms // 1000 * 1000)


def readable(data: bytes | None, *, characters_max: int = CUT_AT_CHARACTERS) -> Shown:
    """Return bytes as JSON, as text, or in hexadecimal, whichever they are."""
    if data is None:
        return Shown("null", "null")
    return shown_as(form_of(data), data, characters_max=characters_max)


def excerpt(
    data: bytes | None, matches: re.Pattern[str] | None, decoded: bytes | None = None
) -> Shown:
    """Return a value for a row: without colour codes, and from its first match if that is late.

    ``decoded`` is its JSON, if it has a schema.
    """
    if decoded is None:
        shown = readable(data)
    else:
        data = decoded[:DECODED_BYTES_SEARCHED]
        shown = shown_as("JSON", data, characters_max=CUT_AT_CHARACTERS)
    if data is not None and shown.form == "text" and b"\x1b" in data:
        plain = _without_colours(data[:DECODED_BYTES_SEARCHED])
        data = plain + data[DECODED_BYTES_SEARCHED:]
        shown = shown_as("text", data, characters_max=CUT_AT_CHARACTERS)
    if data is None or matches is None or shown.form == "bytes":
        return shown
    text = _decoded(_around_match(data, matches))
    if shown.form == "JSON":
        text = _ESCAPED.sub(_unescaped, text)
    found = matches.search(text)
    if found is None or found.end() <= 3 * MATCH_CONTEXT or found.start() <= MATCH_CONTEXT:
        return shown
    start = found.start() - MATCH_CONTEXT
    return Shown(f"…{text[start : start + CUT_AT_CHARACTERS]}", "text", is_cut=True)


def _without_colours(data: bytes) -> bytes:
    return _COLOUR_CODE.sub("", data.decode("latin-1")).encode("latin-1")


def _around_match(data: bytes, matches: re.Pattern[str]) -> bytes:
    """Return a small value whole; of a large one, the part with its first match, or its start."""
    if len(data) <= DECODED_BYTES_SEARCHED:
        return data
    text = data.decode("utf-8", "surrogateescape")
    found = matches.search(text)
    start = 0 if found is None else max(0, found.start() - CUT_AT_CHARACTERS)
    return text[start : start + DECODED_BYTES_SEARCHED].encode("utf-8", "surrogateescape")


def shown_as(form: str, data: bytes, *, characters_max: int) -> Shown:
    """Return bytes in one of the forms; JSON is indented if it is shown whole."""
    is_list = characters_max <= CUT_AT_CHARACTERS
    if form == "bytes":
        count = characters_max // (8 if is_list else 4)
        text = data[:count].hex(" ") if is_list else _hexadecimal(data[:count])
        return Shown(text, form, is_cut=len(data) > count)
    start = data[: _BYTES_PER_CHARACTER * characters_max]
    text = _decoded(start)
    if form == "JSON":
        # Parsing would change numbers and drop duplicate names.
        text = _ESCAPED.sub(_unescaped, text)
        text = text if is_list else indented(text, characters_min=characters_max)
    is_cut = len(text) > characters_max or len(start) < len(data)
    return Shown(text[:characters_max], form, is_cut=is_cut)


def form_of(data: bytes) -> str:
    """Return ``JSON``, ``text`` or ``bytes``. Text may have colour codes and a few odd bytes."""
    text = data[:SAMPLE_BYTES].decode("utf-8", "surrogateescape")
    plain = _COLOUR_CODE.sub("", text)
    rest, controls = _CONTROL.subn("", plain)
    undecoded = _UNDECODED.subn("", rest)[1]
    controls_max = 0 if len(text) < _TEXT_WITH_CONTROL_MIN else max(1, len(text) // 20)
    if controls > controls_max or undecoded > max(2, len(text) // 5):
        return "bytes"
    if undecoded and 2 * undecoded >= len(text):
        return "bytes"
    if text.lstrip()[:1] in {"{", "["}:
        try:
            if len(data) <= SAMPLE_BYTES:
                json.loads(text)  # which also accepts NaN, and bytes that are not UTF-8
            else:
                _ANY_JSON.decode(data)  # builds no values
        except msgspec.DecodeError, ValueError, RecursionError:
            return "text"
        return "JSON"
    return "text"


def _decoded(data: bytes) -> str:
    text = data.decode("utf-8", "surrogateescape")
    return text.translate(_VISIBLE) if _CONTROL.search(text) or _UNDECODED.search(text) else text


def _unescaped(escaped: re.Match[str]) -> str:
    r"""Return ``ö`` for ``\u00f6``; what JSON has to escape, and what cannot be shown, stays."""
    text = str(json.loads(f'"{escaped[0]}"'))
    return text if text.isprintable() and not _SPECIAL & set(text) else escaped[0]


def _hexadecimal(data: bytes) -> str:
    lines = (
        data[start : start + HEX_BYTES_A_LINE] for start in range(0, len(data), HEX_BYTES_A_LINE)
    )
    return "\n".join(f"{line.hex(' '):<47}  {_printable(line)}" for line in lines)


def _printable(line: bytes) -> str:
    text = line.decode("latin-1")
    return "".join(each if each.isascii() and each.isprintable() else "." for each in text)
