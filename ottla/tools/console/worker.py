"""The console's worker process, for large values and for everything that needs a schema.

It bounds the time and memory of a costly schema or record, which would otherwise delay every page.
The registry checks schemas in another process, so that a search and a registration never wait for
each other.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.common.schemas.codec.conversion import (
    Converted,
    Encoded,
    JsonConverter,
    encoded,
    json_writer,
)
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.difference import Line, differences, readable_lines
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from ottla.common.schemas.worker import serve
from ottla.common.schemas.worker_process import WorkerProcess
from ottla.model.limits import MIB
from ottla.tools.console.text import Shown, shown_as

DECODED_BYTES_MAX: Final = 8 * MIB
"""The budget for decoding one key or value: about 100,000 values."""

SCHEMA_CHARACTERS_SHOWN: Final = 50_000
"""The rest of a schema can be downloaded."""

CHANGED_LINES_SHOWN: Final = 2_000
LINE_CHARACTERS_SHOWN: Final = 2_000


class Changes(Struct):
    """The differences between two versions: lines, each after the header of its hunk."""

    lines: list[Line | str]
    is_cut: bool


class _Convert(Struct, tag=True):
    schema: ResolvedSchema
    bodies: Sequence[bytes]


class _Encode(Struct, tag=True):
    schema: ResolvedSchema
    text: bytes
    is_key: bool


class _Show(Struct, tag=True):
    form: str
    data: bytes
    characters_max: int


class _ShowSchema(Struct, tag=True):
    schema: Schema


class _ShowChanges(Struct, tag=True):
    old: Schema
    new: Schema


_Request = _Convert | _Encode | _Show | _ShowSchema | _ShowChanges


class ConsoleWorker(WorkerProcess):
    """The console's handle on the process. Methods raise as :meth:`WorkerProcess.call`."""

    module = __name__

    async def convert(self, schema: ResolvedSchema, bodies: Sequence[bytes]) -> list[Converted]:
        """See :meth:`JsonConverter.convert`."""
        return await self.call(_Convert(schema, bodies), list[Converted])

    async def encode(self, schema: ResolvedSchema, text: bytes, *, is_key: bool) -> Encoded:
        """See :func:`json_writer`."""
        return await self.call(_Encode(schema, text, is_key), Encoded)

    async def shown(self, form: str, data: bytes, characters_max: int) -> Shown:
        """See :func:`shown_as`."""
        return await self.call(_Show(form, data, characters_max), Shown)

    async def shown_schema(self, schema: Schema) -> Shown:
        """Return the text of a schema for people."""
        return await self.call(_ShowSchema(schema), Shown)

    async def changes(self, old: Schema, new: Schema) -> Changes:
        """Return the lines that differ between two schemas."""
        return await self.call(_ShowChanges(old, new), Changes)


def _respond(converter: JsonConverter, request: _Request) -> object:
    match request:
        case _Convert(schema, bodies):
            return converter.convert(schema, bodies)
        case _Encode(schema, text, is_key):
            return encoded(json_writer(codec_for(schema), is_key=is_key), text)
        case _Show(form, data, characters_max):
            return shown_as(form, data, characters_max=characters_max)
        case _ShowSchema(schema):
            return _shown_schema(schema)
        case _ShowChanges(old, new):
            return _changes(old, new)


def _shown_schema(schema: Schema) -> Shown:
    text = "\n".join(readable_lines(schema))[: SCHEMA_CHARACTERS_SHOWN + 1]
    found = shown_as("text", text.encode(), characters_max=SCHEMA_CHARACTERS_SHOWN)
    return found if schema.type is SchemaType.PROTOBUF else found._replace(form="JSON")


def _changes(old: Schema, new: Schema) -> Changes:
    lines: list[Line | str] = []
    for hunk in differences(old, new):
        lines += [hunk.header, *hunk.lines]
    shown: list[Line | str] = []
    for line in lines[:CHANGED_LINES_SHOWN]:
        if isinstance(line, str):
            shown.append(line)
        else:
            text = shown_as("text", line.text.encode(), characters_max=LINE_CHARACTERS_SHOWN)
            shown.append(Line(line.sign, text.text + "…" * text.is_cut))
    return Changes(shown, len(lines) > CHANGED_LINES_SHOWN)


if __name__ == "__main__":
    serve(_Request, partial(_respond, JsonConverter(DECODED_BYTES_MAX)))
