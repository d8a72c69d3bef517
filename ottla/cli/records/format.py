r"""The output format of ``consume --format``.

====  ==========================  ====  =========================================
%v    value                       %t    topic
%k    key                         %p    partition
%o    offset                      %h    headers, ``name=value,name=value``
%T    timestamp, milliseconds     %%    a percent sign
%V    value, decoded by a schema  %K    key, decoded by a schema
====  ==========================  ====  =========================================

Bytes are written as they are; null is nothing. ``\n``, ``\t``, ``\r``, ``\0``, ``\\`` and ``\xHH``
mean what they mean in most languages. Each record ends its line, unless the format itself ends
with ``\n`` or ``\0``.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, Final

import click

from ottla.cli.arguments import unescape
from ottla.client.consumer.record import ConsumerRecord

if TYPE_CHECKING:
    from ottla.client.schemas.decoder import Decoded, DecodedRecord

Decodings = Mapping[int, "DecodedRecord"]
"""The decoded form of records by offset: of all of them, or empty."""
Part = Callable[[ConsumerRecord], bytes]
Writer = Callable[[Iterable[ConsumerRecord], Decodings], bytes]
"""Turns records into what is written for them."""

_NONE: Final[Decodings] = MappingProxyType({})


def _headers(record: ConsumerRecord) -> bytes:
    return b",".join(b"%s=%s" % (name.encode(), value or b"") for name, value in record.headers)


_PARTS: Final[dict[bytes, Part]] = {
    b"v": lambda record: record.value or b"",
    b"k": lambda record: record.key or b"",
    b"o": lambda record: b"%d" % record.offset,
    b"p": lambda record: b"%d" % record.partition,
    b"t": lambda record: record.topic.encode(),
    b"T": lambda record: b"%d" % record.timestamp_ms,
    b"h": _headers,
}
_DECODED_PARTS: Final = (b"V", b"K")
FIELDS: Final = ", ".join(f"%{name.decode()}" for name in (*_PARTS, *_DECODED_PARTS, b"%"))

_FIELD = re.compile(rb"%(.?)", re.DOTALL)


def _readable(content: bytes | None, decoded: Decoded | None) -> bytes:
    return (decoded.json if decoded else None) or content or b""


def values_writer(records: Iterable[ConsumerRecord], decodings: Decodings = _NONE) -> bytes:
    """Write values, one a line: what ``--format '%V'`` does, faster."""
    if decodings:
        values = [_readable(each.value, decodings[each.offset].value) for each in records]
    else:
        values = [record.value or b"" for record in records]
    values.append(b"")
    return b"\n".join(values)


class Template:
    """A :data:`Writer` of bytes, parts of records, and the decoded ``"key"`` or ``"value"``."""

    def __init__(self, pieces: Sequence[bytes | str | Part]) -> None:
        self._pieces = pieces
        self.needs_decoding = any(isinstance(piece, str) for piece in pieces)

    def __call__(self, records: Iterable[ConsumerRecord], decodings: Decodings = _NONE) -> bytes:
        written = []
        for record in records:
            for piece in self._pieces:
                if isinstance(piece, bytes):
                    written.append(piece)
                elif isinstance(piece, str):
                    decoded = getattr(decodings.get(record.offset), piece, None)
                    written.append(_readable(getattr(record, piece), decoded))
                else:
                    written.append(piece(record))
        return b"".join(written)


def format_writer(template: str) -> Template:
    """Return what writes records by ``template``; :exc:`ValueError` for an unknown field."""
    content = unescape(template)
    if not content.endswith((b"\n", b"\0")):
        content += b"\n"
    pieces: list[bytes | str | Part] = []
    position = 0
    for match in _FIELD.finditer(content):
        pieces.append(content[position : match.start()])
        position = match.end()
        if match[1] == b"%":
            pieces.append(b"%")
        elif match[1] in _DECODED_PARTS:
            pieces.append("value" if match[1] == b"V" else "key")
        elif (part := _PARTS.get(match[1])) is not None:
            pieces.append(part)
        else:
            raise ValueError(
                f"{match[0].decode(errors='replace').strip()!r} is not a field; the fields are "
                f"{FIELDS}"
            )
    pieces.append(content[position:])

    return Template(pieces)


def format_option(default: str) -> Callable[[Callable[..., int]], Callable[..., int]]:
    """Give a command ``--format``, and its function ``template``, which is ``None`` without it."""
    return click.option(
        "--format",
        "template",
        metavar="TEXT",
        callback=_parse_format,
        help="Output format for each record: %v value, %k key, %o offset, %p partition, %t topic, "
        r"%T timestamp, %h headers, %% percent; \n, \t. %V and %K decode by a schema.  "
        f"[default: '{default}']",
    )


def _parse_format(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> Template | None:
    del context, parameter
    try:
        return None if text is None else format_writer(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None
