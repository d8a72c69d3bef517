"""Encodes keys and values that are given as JSON by a version of a subject."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from ottla.client.schemas.registry import RegisteredSchema, SchemaRegistry
from ottla.schemas.codec.base import Codec, DecodingLimitError, SchemaMismatchError, Write
from ottla.schemas.codec.framing import Part, prefix_of


@dataclass(frozen=True, slots=True)
class JsonEncoder:
    """Encodes the keys, or the values, of one input."""

    part: Part
    registered: RegisteredSchema
    codec: Codec
    tolerant: Write
    """Encodes what the codec rejects, if rounding to a declared precision is enough."""

    def encode(self, text: bytes) -> bytes:
        """Raise a :exc:`ValueError` whose message continues the words "line N"."""
        prefix = prefix_of(self.registered.id)
        try:
            return prefix + self.codec.from_json(text)
        except SchemaMismatchError as error:
            if self.part == "key":  # a string needs no quotes here
                with suppress(SchemaMismatchError, UnicodeDecodeError):
                    return prefix + self.codec.encode(text.decode())
            if not isinstance(error, DecodingLimitError):
                try:
                    return prefix + self.tolerant(text)
                except SchemaMismatchError as remaining:
                    error = remaining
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
    return JsonEncoder(part, registered, codec, codec.tolerant_writer(None))
