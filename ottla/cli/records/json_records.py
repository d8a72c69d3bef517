"""Reads JSON files: one value per line, an array, or values that span several lines.

A record has the text of its value, so numbers and the order of fields are kept. Only line breaks
and indentation are removed. An array is read piece by piece, so it may be larger than the memory.
"""

import json
import re
from collections.abc import Iterator, Sequence
from typing import Final, Literal

from ottla.cli.records.input_record import InputRecord
from ottla.cli.records.line_records import BadLineError, LineRecords, Parse
from ottla.cli.records.lines import LINE_BYTES_MAX
from ottla.model.limits import MIB
from ottla.model.wording import counted

_DECODER: Final = json.JSONDecoder(parse_int=len, parse_float=len)
"""Only finds the end of a value. It accepts NaN, which Python's own exports contain."""

_SPACE: Final = re.compile("[ \t\r\n\ufeff\x1a]*")
"""With the byte order marks of concatenated files, and the Ctrl-Z that ends some Windows files."""

_UNFINISHED_NUMBER: Final = re.compile(r"[-+.eE0-9]*\Z")
_AS_LINES: Final = "or send the lines unchanged with --input-format lines"

_RETRY_CHARACTERS: Final = MIB
"""A larger unfinished value is parsed again only when it has doubled, to keep the time linear."""


def checking_json(parse: Parse) -> Parse:
    """Return a parser that skips blank lines, and rejects those that are not one JSON value."""

    def parse_checked(line: bytes) -> InputRecord | None:
        line = line.removesuffix(b"\x1a")
        if not line.strip():
            return None
        try:
            _DECODER.decode(line.decode())
        except json.JSONDecodeError as error:
            raise ValueError(
                f"{_invalid(error, error.pos + 1)}; correct or remove it, read values that span "
                f"lines with --input-format json, {_AS_LINES}"
            ) from None
        except RecursionError:
            raise ValueError(f"is nested too deeply; correct it, {_AS_LINES}") from None
        return parse(line)

    return parse_checked


class JsonValues(LineRecords):
    """Reads the elements of one array, or a sequence of values, from pieces of text."""

    def __init__(self, parse: Parse) -> None:
        super().__init__(parse)
        self._parse_value = parse
        self._text = ""
        """What is not read yet; it begins in the line after ``lines_read``."""
        self._column = 0
        self._retry_characters = 0
        self._expects: Literal["start", "value", "first", "element", "comma", "nothing"] = "start"
        self._count = 0
        self._list_name: str | None = None
        """A field of the first value that has several objects, as in a wrapped export."""

    @property
    def description(self) -> str:
        """See :class:`LineRecords`."""
        if self._expects != "value":
            return f"a JSON array of {counted(self._count, 'element')}" * (self._expects != "start")
        if self._count == 1 and self._list_name is not None:
            return (
                f"one JSON object. Its list {self._list_name!r} was not split into "
                f"records; for that, pass the file through jq '.{json.dumps(self._list_name)}[]' -c"
            )
        return counted(self._count, "JSON value")

    def records(self, lines: Sequence[bytes]) -> list[InputRecord]:
        """See :class:`LineRecords`; the pieces need not be lines, but have whole characters."""
        self._text += b"".join(lines).decode()
        return self._take(is_end=False) if len(self._text) >= self._retry_characters else []

    def end(self) -> list[InputRecord]:
        """See :class:`LineRecords`."""
        records = self._take(is_end=True)
        if self._expects in {"first", "element", "comma"}:
            raise BadLineError(
                self.lines_read + 1, "ends before the closing ']'; check that the file is complete"
            )
        return records

    def _take(self, *, is_end: bool) -> list[InputRecord]:
        records = []
        for number, text in self._values(is_end=is_end):
            line = "".join(each.strip(" \t") for each in text.replace("\r", "\n").split("\n"))
            try:
                record = self._parse_value(line.encode())
            except ValueError as error:
                raise BadLineError(number, str(error)) from None
            if record is not None:
                records.append(self._finished(record, number))
        left = len(self._text)
        if left > LINE_BYTES_MAX:
            raise BadLineError(
                self.lines_read + 1,
                f"begins a JSON value of more than {LINE_BYTES_MAX:,} bytes, the limit for a "
                "record; if it contains the records, extract them with jq",
            )
        self._retry_characters = 2 * left if left > _RETRY_CHARACTERS else 0
        return records

    def _values(self, *, is_end: bool) -> Iterator[tuple[int, str]]:
        """Yield the complete values with the numbers of their first lines, and keep the rest."""
        text, start = self._text, 0
        while (start := self._pass(text, start, _after_space(text, start))) < len(text):
            if self._is_punctuation(text[start]):
                start = self._pass(text, start, start + 1)
            elif (end := self._end_of_value(text, start, is_end=is_end)) is not None:
                yield self.lines_read + 1, text[start:end]
                self._count += 1
                self._expects = "value" if self._expects == "value" else "comma"
                start = self._pass(text, start, end)
            else:
                break
        self._text = text[start:]

    def _pass(self, text: str, start: int, end: int) -> int:
        """Count the lines and columns up to ``end``, and return it."""
        if breaks := text.count("\n", start, end):
            self.lines_read += breaks
            self._column, start = 0, text.rindex("\n", start, end) + 1
        self._column += end - start
        return end

    def _is_punctuation(self, character: str) -> bool:
        """Follow the brackets and commas of the array; return false where a value begins."""
        match self._expects, character:
            case "start", "[":
                self._expects = "first"
            case "first" | "comma", "]":
                self._expects = "nothing"
            case "comma", ",":
                self._expects = "element"
            case "comma", _:
                raise BadLineError(
                    self.lines_read + 1,
                    f"is not valid JSON at column {self._column + 1:,}: a comma or ']' is missing; "
                    f"correct it, {_AS_LINES}",
                )
            case "nothing", _:
                raise BadLineError(
                    self.lines_read + 1,
                    "continues after the end of the array; if each line is one record, specify "
                    "--input-format jsonl, or else put each array into its own file",
                )
            case _:
                self._expects = "value" if self._expects == "start" else self._expects
                return False
        return True

    def _end_of_value(self, text: str, start: int, *, is_end: bool) -> int | None:
        """Return ``None`` if more text is needed."""
        try:
            value, end = _DECODER.raw_decode(text, start)
            is_scalar = text[start] not in "[{"
            if is_scalar and not is_end and _UNFINISHED_NUMBER.match(text, end):
                return None
            if is_scalar and self._expects == "value" and text[end : end + 1].strip():
                raise json.JSONDecodeError("Extra data", text, end)  # noqa: TRY301
        except json.JSONDecodeError as error:
            # No token spans lines, so an error before a line break is final.
            if not is_end and text.find("\n", error.pos) < 0:
                return None
            self._pass(text, start, error.pos)
            raise BadLineError(
                self.lines_read + 1,
                f"{_invalid(error, self._column + 1)}; correct it, {_AS_LINES}",
            ) from None
        except RecursionError:
            raise BadLineError(
                self.lines_read + 1, f"is nested too deeply; correct it, {_AS_LINES}"
            ) from None
        if self._count == 0 and isinstance(value, dict):
            self._list_name = next((name for name in value if _has_objects(value[name])), None)
        return end


def _after_space(text: str, start: int) -> int:
    space = _SPACE.match(text, start)
    assert space is not None
    return space.end()


def _has_objects(value: object) -> bool:
    return isinstance(value, list) and len(value) > 1 and isinstance(value[0], dict)


def _invalid(error: json.JSONDecodeError, column: int) -> str:
    is_cut_off = error.pos >= len(error.doc.rstrip()) or error.msg.startswith("Unterminated")
    reason = error.msg.removesuffix(" at").removesuffix(" starting")
    reason = "the value is incomplete" if is_cut_off else reason[0].lower() + reason[1:]
    return f"is not valid JSON at column {column:,}: {reason}"
