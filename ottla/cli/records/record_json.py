"""The JSON format of ``produce --json`` and ``consume --json``: one record per line.

::

    {"topic": "web", "partition": 0, "offset": 7, "timestamp_ms": 1767225600000,
     "key": "alice", "value": "login", "headers": [{"key": "source", "value": "tour"}]}

Bytes that are not UTF-8 are written as ``key_base64`` and ``value_base64``, so copying a topic
loses nothing. ``null`` is distinct from the empty string.

A key or value with a schema also has ``key_schema_id`` and ``key_decoded``, or ``value_schema_id``
and ``value_decoded``.

On input only ``value`` or ``value_base64`` is required. ``topic`` and ``offset`` are ignored, and
so is a decoded form, unless it is to be encoded by a schema.

The records of the HTTP API are accepted too: ``value_text`` is the text, a ``value`` that is not a
string is JSON as it is written, and a header may have a ``name``.

Users often pass ``--json`` for lines that are JSON values rather than records, so the errors
explain how to send those unchanged.
"""

import base64
import binascii
import json
from collections.abc import Collection, Mapping
from typing import Final

import msgspec

from ottla.cli.records.input_record import PARTITION_MAX, TIMESTAMP_MS_MAX, InputRecord, TextRecord
from ottla.common.config.points_in_time import plausible_field_ms
from ottla.common.record.filters import is_same_json
from ottla.common.record.reader import new_tuple
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.model.wording import why_invalid

_FIELDS: Final = frozenset({
    "topic", "partition", "offset", "timestamp_ms", "key", "key_base64", "value", "value_base64",
    "headers", "key_schema_id", "key_decoded", "value_schema_id", "value_decoded",
    "value_text", "ack_id", "etag", "delivery_count", "schema_error", "incarnation",
})  # fmt: skip
_HEADER_FIELDS: Final = frozenset({"key", "name", "value", "value_base64"})
_TEXTS: Final = dict[str, msgspec.Raw]
_AS_IT_IS: Final = "omit --json to send each line as a value"
_TEXT_RECORDS: Final = msgspec.json.Decoder(TextRecord)


def decode_record(line: bytes, with_schemas: Collection[str] = ()) -> InputRecord | None:
    """Return the record to send, nothing for a blank line.

    Of the parts ``with_schemas``, key or value, the decoded form is returned if there is one.
    Raises :exc:`ValueError` if ``line`` is not a record.
    """
    try:
        text = _TEXT_RECORDS.decode(line)
    except msgspec.DecodeError, UnicodeDecodeError:
        return _decode_any(line, with_schemas) if line.strip() else None
    value, key = _bytes_of(text.value), _bytes_of(text.key)
    headers = tuple([(each.key, _bytes_of(each.value)) for each in text.headers])
    timestamp_ms = _plausible(text.timestamp_ms, is_copy=text.offset is not msgspec.UNSET)
    return new_tuple(InputRecord, (value, key, headers, text.partition, timestamp_ms))


def _bytes_of(text: str | None) -> bytes | None:
    return None if text is None else text.encode()


def _decode_any(line: bytes, with_schemas: Collection[str]) -> InputRecord:
    """Read a line of any form, or explain what is wrong with it."""
    document = _document(line)
    if "records" in document and document.keys() <= {"records", "position", "ack_id", "has_more"}:
        raise ValueError("is a whole response; pass its records through jq -c '.records[]'")
    _check_fields(document, _FIELDS)
    _convert_http_value(line, document)
    for name in with_schemas:
        if f"{name}_decoded" in document:
            document[name] = _as_written(line, f"{name}_decoded")
            document.pop(f"{name}_base64", None)
    if "value" not in document and "value_base64" not in document:
        raise ValueError(f'has no "value"; add one (null for a tombstone), or {_AS_IT_IS}')
    headers = document.get("headers", [])
    if not isinstance(headers, list) or not all(isinstance(item, dict) for item in headers):
        raise ValueError('has "headers" that are not a list of {"key": ..., "value": ...}')
    return InputRecord(
        value=_take(document, "value"),
        key=_take(document, "key"),
        headers=tuple(map(_take_header, headers)),
        partition=_take_number(document, "partition", minimum=0, maximum=PARTITION_MAX),
        timestamp_ms=_take_timestamp(document),
    )


def _as_written(line: bytes, name: str) -> str:
    try:
        return bytes(msgspec.json.decode(line, type=_TEXTS)[name]).decode()
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"is not valid JSON: {why_invalid(error)}") from None


def _convert_http_value(line: bytes, document: dict[str, object]) -> None:
    """Replace the forms that a value has in the HTTP API by ``value`` or ``value_base64``."""
    text, value = _take_text(document, "value_text"), document.get("value")
    if text is None and "value_base64" not in document:
        if value is not None and not isinstance(value, str):
            document["value"] = _as_written(line, "value")
        return
    if text is not None and "value_base64" in document:
        raise ValueError('has both "value_text" and "value_base64"; remove one')
    if "value" in document:
        exact = _take_base64(document, "value_base64") if text is None else text
        if not is_same_json(_as_written(line, "value").encode(), exact):
            other = "value_base64" if text is None else "value_text"
            raise ValueError(f'has both "value" and "{other}"; remove one')
        del document["value"]
    if text is not None:
        document["value"] = document["value_text"]


def _take_timestamp(document: Mapping[str, object]) -> int | None:
    number = _take_number(
        document, "timestamp_ms", minimum=NO_TIMESTAMP_MS, maximum=TIMESTAMP_MS_MAX
    )
    return _plausible(number, is_copy="offset" in document)


def _plausible(timestamp_ms: int | None, *, is_copy: bool) -> int | None:
    """A copy of a stored record keeps any timestamp."""
    try:
        return timestamp_ms if timestamp_ms is None or is_copy else plausible_field_ms(timestamp_ms)
    except ValueError as error:
        raise ValueError(f'has an implausible "timestamp_ms": {error}') from None


def _document(line: bytes) -> dict[str, object]:
    try:
        document = json.loads(line.decode())
    except ValueError, RecursionError:
        document = None
    if not isinstance(document, dict):
        raise ValueError(  # noqa: TRY004 -- the line is wrong, not a type
            f'is not a JSON object such as {{"key": "k", "value": "v"}}; {_AS_IT_IS}'
        )
    return document


def _check_fields(document: Mapping[str, object], known: frozenset[str]) -> None:
    unknown = sorted(document.keys() - known)
    if unknown:
        raise ValueError(
            f'has the unknown field "{unknown[0]}"; the fields are '
            f"{', '.join(sorted(known))}; {_AS_IT_IS}"
        )


def _take(document: Mapping[str, object], name: str) -> bytes | None:
    encoded_name = f"{name}_base64"
    if name in document and encoded_name in document:
        raise ValueError(f'has both "{name}" and "{encoded_name}"; remove one')
    if encoded_name in document:
        return _take_base64(document, encoded_name)
    return _take_text(document, name)


def _take_base64(document: Mapping[str, object], name: str) -> bytes:
    encoded = document[name]
    try:
        return base64.b64decode(encoded if isinstance(encoded, str) else "?", validate=True)
    except binascii.Error, ValueError:
        raise ValueError(f'has a "{name}" that is not base64') from None


def _take_text(document: Mapping[str, object], name: str) -> bytes | None:
    content = document.get(name)
    if content is None:
        return None
    if not isinstance(content, str):
        raise ValueError(  # noqa: TRY004
            f'has a "{name}" that is not a string; put it in quotes, or {_AS_IT_IS}'
        )
    try:
        return content.encode()
    except UnicodeEncodeError:
        raise ValueError(f'has a "{name}" with an unpaired surrogate') from None


def _take_header(document: Mapping[str, object]) -> tuple[str, bytes | None]:
    _check_fields(document, _HEADER_FIELDS)
    name = document.get("key", document.get("name"))
    if not isinstance(name, str) or document.get("name", name) != name:
        raise ValueError('has a header without a "key", or with a "name" that differs')
    return name, _take(document, "value")


def _take_number(
    document: Mapping[str, object], name: str, *, minimum: int, maximum: int
) -> int | None:
    number = document.get(name)
    if number is None:
        return None
    if isinstance(number, bool) or not isinstance(number, int) or not minimum <= number <= maximum:
        raise ValueError(f'has a "{name}" that is not a whole number from {minimum} to {maximum}')
    return number
