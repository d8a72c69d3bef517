"""Builds the codec of a schema, importing only the libraries of its format."""

from ottla.common.schemas import parsing
from ottla.common.schemas.codec.base import Codec
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import ResolvedSchema, SchemaType


def codec_for(schema: ResolvedSchema, message: str | None = None) -> Codec:
    """Return a schema's codec. Parsing can take long, so do not call this on an event loop.

    ``message`` names the Protobuf message to encode; the default is the file's first. Raises the
    errors of :mod:`ottla.common.schemas.errors`.
    """
    kind = schema.schema.type
    if kind is SchemaType.PROTOBUF:
        from ottla.common.schemas.codec.protobuf import ProtobufCodec  # noqa: PLC0415

        return ProtobufCodec(parsing.parse_protobuf(schema), message)
    if message is not None:
        raise InvalidSchemaError(
            f"the schema has the type {kind}, and only Protobuf has messages; omit {message!r}"
        )
    if kind is SchemaType.AVRO:
        with parsing.requiring_libraries():
            from ottla.common.schemas.codec.avro import AvroCodec  # noqa: PLC0415

        return AvroCodec(parsing.parse_avro(schema), has_bare_bytes=schema.has_bare_bytes)
    from ottla.common.schemas.codec.json_schema import JsonCodec  # noqa: PLC0415

    return JsonCodec(schema)
