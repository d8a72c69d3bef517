"""Converts between the bodies of records and JSON, in turns of bounded time and size."""

import time
from collections.abc import Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Final

from msgspec import Struct

from ottla.common.schemas.cache import SchemaCache
from ottla.common.schemas.codec.base import Codec, DecodingLimitError, SchemaMismatchError, Write
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.model import ResolvedSchema
from ottla.model.limits import KIB

TURN_S: Final = 0.02
TURN_BYTES: Final = 128 * KIB
"""A turn ends after this time, or before its JSON exceeds this size. It has at least one body."""


class Converted(Struct, array_like=True, gc=False):
    """One line of JSON, or why the body has none."""

    json: bytes | None
    problem: str = ""


class Encoded(Struct, array_like=True, gc=False):
    """The body of a frame, or why the JSON has none."""

    body: bytes | None
    problem: str = ""


def json_writer(codec: Codec, *, is_key: bool) -> Write:
    """Return the function that makes the body for the JSON of a key or a value.

    It rounds to the declared precision where the codec rejects a value, and otherwise raises
    :exc:`SchemaMismatchError`.
    """
    tolerant = cache(partial(codec.tolerant_writer, None))

    def write(text: bytes) -> bytes:
        try:
            return codec.from_json(text)
        except SchemaMismatchError as error:
            if is_key:  # A string needs no quotes here.
                with suppress(SchemaMismatchError, UnicodeDecodeError):
                    return codec.encode(text.decode())
            if isinstance(error, DecodingLimitError):
                raise
        return tolerant()(text)

    return write


def encoded(write: Write, text: bytes) -> Encoded:
    """Return the result of a :func:`json_writer` in the form that a worker process sends."""
    try:
        return Encoded(write(text))
    except SchemaMismatchError as error:
        return Encoded(None, str(error))


class JsonConverter:
    """Parses schemas and keeps their codecs. It blocks, so do not use it on an event loop."""

    def __init__(self, size_max_bytes: int | None = None) -> None:
        """``size_max_bytes`` bounds the decoding of one body, and its JSON."""
        self._size_max_bytes = size_max_bytes
        self._codecs: SchemaCache[ResolvedSchema, Codec] = SchemaCache()

    def convert(self, schema: ResolvedSchema, bodies: Sequence[bytes]) -> list[Converted]:
        """Convert the bodies of one turn. Raises the errors of :mod:`..errors`."""
        if (codec := self._codecs.get(schema)) is None:
            codec = codec_for(schema)
            self._codecs.put_for(schema, schema, codec)
        results: list[Converted] = []
        size_bytes, deadline_s = 0, time.monotonic() + TURN_S
        for body in bodies:
            converted = self._converted(codec, body)
            size_bytes += len(converted.json or converted.problem)
            if results and size_bytes > TURN_BYTES:
                break
            results.append(converted)
            if size_bytes > TURN_BYTES or time.monotonic() > deadline_s:
                break
        return results

    def _converted(self, codec: Codec, body: bytes) -> Converted:
        limit = self._size_max_bytes
        try:
            text = codec.to_json(body, limit)
        except SchemaMismatchError as error:
            return Converted(None, str(error))
        if limit is not None and len(text) > limit:  # escapes can make it six times as long
            return Converted(None, f"the decoded data would exceed the limit of {limit} bytes")
        return Converted(text)
