"""The worker process in which the HTTP API encodes and decodes keys and values by their schemas.

It is separate from those of the registry and the console, so none of them waits for another.
"""

import asyncio
import time
from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.common.runtime.futures import may_go_unretrieved, shield
from ottla.common.schemas.cache import SchemaCache
from ottla.common.schemas.codec.base import Codec, Write
from ottla.common.schemas.codec.conversion import (
    TURN_BYTES,
    TURN_S,
    Converted,
    Encoded,
    JsonConverter,
    encoded,
    json_writer,
)
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.model import ResolvedSchema
from ottla.common.schemas.worker import serve
from ottla.common.schemas.worker_process import WorkerProcess
from ottla.model.limits import MIB

CONVERTED_BYTES_MAX: Final = 8 * MIB
"""One key or value, as JSON or encoded. Decoding has this budget too: about 100,000 values."""


class _Decode(Struct, tag=True):
    schema: ResolvedSchema
    bodies: Sequence[bytes]


class _Encode(Struct, tag=True):
    schema: ResolvedSchema
    message: str | None
    is_key: bool
    texts: Sequence[bytes]


class SchemaWorker(WorkerProcess):
    """The handle on the process. A call converts the first of its items, for one turn."""

    module = __name__

    async def decode(self, schema: ResolvedSchema, bodies: Sequence[bytes]) -> list[Converted]:
        """Return the JSON of bodies; raises as :meth:`WorkerProcess.call`."""
        return await self._finished(_Decode(schema, bodies), list[Converted])

    async def encode(
        self, schema: ResolvedSchema, texts: Sequence[bytes], *, message: str | None, is_key: bool
    ) -> list[Encoded]:
        """Return the bodies of JSON texts; raises as :meth:`WorkerProcess.call`."""
        return await self._finished(_Encode(schema, message, is_key, texts), list[Encoded])

    async def _finished[T](self, request: Struct, result: type[T]) -> T:
        # Cancelling the call would kill the process, whenever any client disconnects.
        call = may_go_unretrieved(asyncio.ensure_future(self.call(request, result)))
        return await shield(call)


def _encode(write: Write, text: bytes) -> Encoded:
    found = encoded(write, text)
    if len(found.body or b"") > CONVERTED_BYTES_MAX:
        return Encoded(None, f"the encoded data would exceed {CONVERTED_BYTES_MAX} bytes")
    return found


def _respond(
    converter: JsonConverter, codecs: SchemaCache[object, Codec], request: _Decode | _Encode
) -> object:
    if isinstance(request, _Decode):
        return converter.convert(request.schema, request.bodies)
    key = request.schema, request.message
    if (codec := codecs.get(key)) is None:
        codec = codec_for(*key)
        codecs.put_for(request.schema, key, codec)
    write = json_writer(codec, is_key=request.is_key)
    results, size_bytes, deadline_s = [], 0, time.monotonic() + TURN_S
    for text in request.texts:
        results.append(one := _encode(write, text))
        size_bytes += len(one.body or b"")
        if one.body is None or size_bytes > TURN_BYTES or time.monotonic() > deadline_s:
            break
    return results


if __name__ == "__main__":
    serve(_Decode | _Encode, partial(_respond, JsonConverter(CONVERTED_BYTES_MAX), SchemaCache()))
