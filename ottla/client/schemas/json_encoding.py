"""Encodes keys and values that are given as JSON by a registered schema."""

import asyncio
from dataclasses import dataclass

from ottla.common.schemas.codec.base import Codec, SchemaMismatchError, Write
from ottla.common.schemas.codec.conversion import json_writer
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.codec.framing import Part, prefix_of
from ottla.common.schemas.writer_schema import WriterSchema


@dataclass(frozen=True, slots=True)
class JsonEncoder:
    """Encodes the keys, or the values, of one input."""

    part: Part
    schema: WriterSchema
    codec: Codec
    write: Write

    def encode(self, text: bytes) -> bytes:
        """Raise a :exc:`ValueError` whose message continues the words "line N"."""
        try:
            return prefix_of(self.schema.id) + self.write(text)
        except SchemaMismatchError as error:
            raise ValueError(
                f"has a {self.part} that does not match {self.schema.title}: {error}"
            ) from None


async def json_encoder(schema: WriterSchema, part: Part, message: str | None = None) -> JsonEncoder:
    """Return the encoder of a schema, or of one of its Protobuf messages."""
    codec = await asyncio.to_thread(codec_for, schema.resolved, message)
    return JsonEncoder(part, schema, codec, json_writer(codec, is_key=part == "key"))
