"""Writes records as JSON, in the format that ``record_json.py`` describes and reads."""

import json
from base64 import b64encode
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final

import msgspec
from librt.strings import BytesWriter

from ottla.client.consumer.record import ConsumerRecord
from ottla.common.record.builder import Headers

if TYPE_CHECKING:
    from ottla.client.schemas.decoder import DecodedRecord

_encode: Final = msgspec.json.Encoder().encode


def json_writer(records: Iterable[ConsumerRecord], decodings: Mapping[int, DecodedRecord]) -> bytes:
    """Return a line for each record; ``decodings`` has their decoded forms by offset."""
    output = BytesWriter()
    for topic, partition, offset, timestamp_ms, _, key, value, headers in records:
        _write(output, b'{"topic": ', topic)
        _write(output, b', "partition": ', partition)
        _write(output, b', "offset": ', offset)
        _write(output, b', "timestamp_ms": ', timestamp_ms)
        output.write(b", ")
        _write_fields(output, key, value, headers)
        if decodings and offset in decodings:
            _write_decoded(output, decodings[offset])
        output.write(b"}\n")
    return output.getvalue()


def encode_fields(key: bytes | None, value: bytes | None, headers: Headers) -> dict[str, object]:
    """Return what JSON has for the content of a record."""
    output = BytesWriter()
    _write_fields(output, key, value, headers)
    return msgspec.json.decode(b"{" + output.getvalue() + b"}", type=dict[str, object])


def _write_fields(
    output: BytesWriter, key: bytes | None, value: bytes | None, headers: Headers
) -> None:
    _write_content(output, b'"key', key)
    _write_content(output, b', "value', value)
    output.write(b', "headers": [')
    opening = b'{"key": '
    for name, content in headers:
        _write(output, opening, name)
        _write_content(output, b', "value', content)
        output.write(b"}")
        opening = b', {"key": '
    output.write(b"]")


def _write_content(output: BytesWriter, unclosed_name: bytes, content: bytes | None) -> None:
    output.write(unclosed_name)
    try:
        _write(output, b'": ', None if content is None else content.decode())
    except UnicodeDecodeError:
        _write(output, b'_base64": ', b64encode(content or b"").decode())


def _write_decoded(output: BytesWriter, decoded: DecodedRecord) -> None:
    for name, part in ((b"key", decoded.key), (b"value", decoded.value)):
        if part is not None and part.json is not None:
            schema_id = json.dumps(part.schema_id, default=str).encode()
            output.write(b', "%s_schema_id": %s' % (name, schema_id))
            output.write(b', "%s_decoded": %s' % (name, part.json))


def _write(output: BytesWriter, before: bytes, value: object) -> None:
    output.write(before)
    output.write(_encode(value))
