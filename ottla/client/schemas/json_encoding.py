"""Encodes keys and values that are given as JSON by a version of a subject."""

from __future__ import annotations

from dataclasses import dataclass

from ottla.client.schemas.registry import RegisteredSchema, SchemaRegistry
from ottla.schemas.codec.base import Codec, SchemaMismatchError, Write
from ottla.schemas.codec.conversion import json_writer
from ottla.schemas.codec.framing import Part, prefix_of


@dataclass(frozen=True, slots=True)
class JsonEncoder:
    """Encodes the keys, or the values, of one input."""

    part: Part
    registered: RegisteredSchema
    codec: Codec
    write: Write

    def encode(self, text: bytes) -> bytes:
        """Raise a :exc:`ValueError` whose message continues the words "line N"."""
        try:
            return prefix_of(self.registered.id) + self.write(text)
        except SchemaMismatchError as error:
            raise ValueError(
                f"has a {self.part} that does not match version {self.registered.version} of "
                f"subject {self.registered.subject}: {error}"
            ) from None


async def json_encoder(
    registry: SchemaRegistry,
    part: Part,
    subject: str,
    version: int | None = None,
    message: str | None = None,
) -> JsonEncoder:
    """Fetch a version, by default the latest. Raises what the registry raises."""
    registered = await registry.version(subject, version or "latest")
    codec = await registry.codec(registered.id, message=message)
    return JsonEncoder(part, registered, codec, json_writer(codec, is_key=part == "key"))
