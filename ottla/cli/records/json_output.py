"""Writes records as JSON, in the format that ``record_json.py`` describes and reads."""

import base64
import json
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final

import msgspec

from ottla.client.consumer.record import ConsumerRecord
from ottla.common.record.builder import Headers

if TYPE_CHECKING:
    from ottla.client.schemas.decoder import DecodedRecord

_encode: Final = msgspec.json.Encoder().encode
_format: Final = msgspec.json.format


def json_writer(records: Iterable[ConsumerRecord], decodings: Mapping[int, DecodedRecord]) -> bytes:
    """Return a line for each record; ``decodings`` has their decoded forms by offset."""
    lines = [
        _line(record, decodings.get(record.offset) if decodings else None) for record in records
    ]
    lines.append(b"")
    return b"\n".join(lines)


def encode_fields(key: bytes | None, value: bytes | None, headers: Headers) -> dict[str, object]:
    """Return what JSON has for the content of a record."""
    return _with_fields({}, key, value, headers)


def _line(record: ConsumerRecord, decoded: DecodedRecord | None) -> bytes:
    topic, partition, offset, timestamp_ms, _, key, value, headers = record
    place: dict[str, object] = {
        "topic": topic,
        "partition": partition,
        "offset": offset,
        "timestamp_ms": timestamp_ms,
    }
    line: bytes = _format(_encode(_with_fields(place, key, value, headers)), indent=0)
    if decoded is None:
        return line
    for name, part in ((b"key", decoded.key), (b"value", decoded.value)):
        if part is not None and part.json is not None:
            schema_id = json.dumps(part.schema_id, default=str).encode()
            # Inserted as text, so that numbers keep all their digits.
            added = b'"%s_schema_id": %s, "%s_decoded": %s' % (name, schema_id, name, part.json)
            line = line[:-1] + b", " + added + b"}"
    return line


def _with_fields(
    document: dict[str, object], key: bytes | None, value: bytes | None, headers: Headers
) -> dict[str, object]:
    _put(document, "key", key)
    _put(document, "value", value)
    document["headers"] = [_header(name, content) for name, content in headers]
    return document


def _header(name: str, content: bytes | None) -> dict[str, object]:
    document: dict[str, object] = {"key": name}
    _put(document, "value", content)
    return document


def _put(document: dict[str, object], name: str, content: bytes | None) -> None:
    if content is None:
        document[name] = None
        return
    try:
        document[name] = content.decode()
    except UnicodeDecodeError:
        document[f"{name}_base64"] = base64.b64encode(content).decode()
