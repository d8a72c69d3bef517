"""Turns queries and bodies into values; anything invalid raises :exc:`InvalidRequestError`."""

import codecs
from collections.abc import Collection, Iterator
from operator import attrgetter
from typing import Final
from urllib.parse import parse_qsl

import msgspec
from msgspec import UNSET, Raw, Struct, UnsetType

from ottla.broker.http.api.messages import ITEMS_DECODED, Batch, NewHeader, NewRecord, RecordQuery
from ottla.cluster.api.publish import PUBLISH_RECORDS_MAX, RecordToPublish
from ottla.common.config.points_in_time import plausible_field_ms
from ottla.common.config.quantities import whole_number_of
from ottla.common.record.builder import Headers
from ottla.common.record.filters import is_same_json
from ottla.model.errors import InvalidRequestError, MessageTooLargeError
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.model.limits import MIB
from ottla.model.wording import why_invalid

QUERY_PARAMETERS_MAX: Final = 256
"""Nearly all of them may be record headers, or keys."""

REPEATED_BYTES_MAX: Final = 4 * MIB
"""The query's key and headers, times the lines of NDJSON: a small request must stay small."""

_BYTES_PARAMETERS: Final = ("key", "header")
_FIELDS_OF_COPIES: Final = (
    "topic", "partition", "ack_id", "etag", "incarnation", "delivery_count",
    "key_schema_id", "key_decoded", "value_schema_id", "value_decoded", "schema_error",
)  # fmt: skip
_copied_fields: Final = attrgetter(*_FIELDS_OF_COPIES)
_NOT_COPIED: Final = tuple(UNSET if it.endswith("_decoded") else None for it in _FIELDS_OF_COPIES)
_ANY_JSON: Final = msgspec.json.Decoder(Raw)


def decode_query[T: Struct](query: bytes, kind: type[T], *, repeatable: str = "header") -> T:
    """Return the parameters of a query. None may be unknown, and only one repeated."""
    fields: dict[str, object] = {}
    if query.count(b"&") >= QUERY_PARAMETERS_MAX:
        raise InvalidRequestError(
            f"the query is not valid: it has over {QUERY_PARAMETERS_MAX} parameters; send fewer"
        )
    try:
        pairs = parse_qsl(query.decode("latin-1"), keep_blank_values=True, encoding="latin-1")
        for name, value in pairs:
            if name == repeatable:
                fields[name] = [each for key, each in pairs if key == name]
            elif name in fields:
                raise InvalidRequestError(f"the query has {name!r} twice; specify it once")
            elif name.endswith("_ms") and value:
                fields[name] = whole_number_of(value)
            else:
                is_bytes = name in _BYTES_PARAMETERS
                fields[name] = value if is_bytes else value.encode("latin-1").decode()
        return msgspec.convert(fields, kind, strict=False)
    except (msgspec.ValidationError, ValueError) as error:
        raise InvalidRequestError(
            f"the query is not valid: {error}; it takes {', '.join(kind.__struct_fields__)}"
        ) from None


def decode_body[T: Struct](body: bytes, kind: type[T]) -> T:
    """Return the content of a JSON body."""
    ITEMS_DECODED.set([0])
    try:
        return msgspec.json.decode(body, type=kind)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise InvalidRequestError(
            f"the body is not valid: {why_invalid(error)}; see /v1/openapi.json for its format"
        ) from None


def why_not_json(data: bytes) -> str | None:
    """Return why the bytes are not exactly one JSON value; ``None`` if they are."""
    try:
        _ANY_JSON.decode(data)
        if not data.isascii():
            decoder = codecs.getincrementaldecoder("utf-8")()
            for start in range(0, len(data), MIB):  # As text, it could take four times its size.
                decoder.decode(data[start : start + MIB])
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        return why_invalid(error)
    return None


def check_json(body: bytes) -> None:
    """Reject a body that is wrongly labelled as JSON."""
    if problem := why_not_json(body):
        raise InvalidRequestError(
            f"the body is not valid JSON: {problem}; correct it, or send it as text/plain or "
            "application/octet-stream"
        )


def single_record(body: bytes, query: RecordQuery, *, is_json: bool) -> Iterator[RecordToPublish]:
    """Yield the record whose value is the body."""
    if is_json:
        check_json(body)
    key, headers, timestamp_ms = _shared_fields(query)
    yield RecordToPublish(key, body, headers, timestamp_ms)


def line_records(body: bytes, query: RecordQuery) -> Iterator[RecordToPublish]:
    """Yield a record for each line of NDJSON that is not blank."""
    key, headers, timestamp_ms = _shared_fields(query)
    lines = body.split(b"\n", PUBLISH_RECORDS_MAX)
    if len(lines) > PUBLISH_RECORDS_MAX and lines[-1].strip():
        raise InvalidRequestError(
            f"the body has more than {PUBLISH_RECORDS_MAX} lines; send fewer in one request"
        )
    shared_bytes = len(key or b"") + sum(
        len(name) + len(value or b"") + 2 for name, value in headers
    )
    if shared_bytes * len(lines) > REPEATED_BYTES_MAX:
        raise MessageTooLargeError(
            f"the key and headers have {shared_bytes} bytes, more than {REPEATED_BYTES_MAX} for "
            f"{len(lines)} lines; send fewer lines in one request"
        )
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        if problem := why_not_json(line):
            raise InvalidRequestError(
                f"line {number} is not valid JSON: {problem}; send one JSON value per line"
            )
        yield RecordToPublish(key, line.removesuffix(b"\r"), headers, timestamp_ms)


def batch_records(body: bytes, with_schemas: Collection[str] = ()) -> Iterator[RecordToPublish]:
    """Yield the records of a JSON batch; of the parts ``with_schemas``, any decoded form."""
    for index, record in enumerate(decode_body(body, Batch).records):
        headers = [
            (
                _header_name(index, header),
                _one_form(index, "header value", header.value, header.value_base64),
            )
            for header in record.headers
        ]
        key = _one_form(index, "key", record.key, record.key_base64)
        value = _one_form(
            index, "value", _json_value(index, record), record.value_text, record.value_base64
        )
        if "key" in with_schemas and record.key_decoded:
            key = bytes(record.key_decoded)
        if "value" in with_schemas and record.value_decoded:
            value = bytes(record.value_decoded)
        timestamp_ms = record.timestamp_ms
        if record.offset is None:
            _check_is_new(index, record)
        elif timestamp_ms == NO_TIMESTAMP_MS:
            timestamp_ms = None
        yield RecordToPublish(key, value, headers, timestamp_ms)


def checked_timestamp(timestamp_ms: int, name: str = "timestamp_ms") -> int:
    """Return a timestamp unless it looks like a date, or like a time in another unit."""
    try:
        return plausible_field_ms(timestamp_ms)
    except ValueError as error:
        raise InvalidRequestError(f"{name} is not valid: {error}") from None


def _check_is_new(index: int, record: NewRecord) -> None:
    """Check a record that is not a copy. A copy keeps any timestamp."""
    if (values := _copied_fields(record)) != _NOT_COPIED:
        given = zip(_FIELDS_OF_COPIES, values, _NOT_COPIED, strict=True)
        name = next(name for name, value, default in given if value != default)
        raise InvalidRequestError(
            f"record {index} has the field {name!r}, which only a copy with an offset may have; "
            "remove it, and choose the topic and partition in the URL"
        )
    if record.timestamp_ms is not None:
        if record.timestamp_ms < 0:
            raise InvalidRequestError(f"record {index} has a negative timestamp_ms; omit it")
        checked_timestamp(record.timestamp_ms, f"the timestamp_ms of record {index}")


def _header_name(index: int, header: NewHeader) -> str:
    name = header.key if header.name is None else header.name
    if name is None or header.key not in (None, name):
        raise InvalidRequestError(f"record {index} has a header without a single name; specify one")
    return name


def _json_value(index: int, record: NewRecord) -> str | bytes | None:
    value = bytes(record.value or b"null")
    if value == b"null":
        return None
    if record.topic is not None and value.startswith(b'"'):
        try:
            return msgspec.json.decode(value, type=str)
        except (msgspec.DecodeError, ValueError) as error:
            raise InvalidRequestError(f"record {index} has an invalid value: {error}") from None
    exact = record.value_base64 if record.value_text is None else record.value_text.encode()
    may_have_both = record.offset is not None or value.startswith(b'"')  # as a poll returns them
    return None if may_have_both and exact is not None and is_same_json(value, exact) else value


def _one_form(index: int, field: str, *forms: str | bytes | None) -> bytes | None:
    given = [form for form in forms if form is not None]
    if len(given) > 1:
        raise InvalidRequestError(
            f"record {index} has its {field} in {len(given)} forms; specify only one"
        )
    if not given:
        return None
    return given[0].encode() if isinstance(given[0], str) else given[0]


def _shared_fields(query: RecordQuery) -> tuple[bytes | None, Headers, int | None]:
    key = None if query.key is UNSET else query.key.encode("latin-1")
    return key, *headers_and_timestamp(query.header, query.timestamp_ms)


def headers_and_timestamp(
    texts: Collection[str], timestamp_ms: int | UnsetType
) -> tuple[Headers, int | None]:
    """Return these fields of a record from the parameters ``header`` and ``timestamp_ms``."""
    headers = []
    for header in texts:
        name, colon, value = header.encode("latin-1").partition(b":")
        try:
            headers.append((name.decode(), value if colon else None))
        except UnicodeDecodeError:
            raise InvalidRequestError(f"the header name {name!r} is not valid UTF-8") from None
    return headers, None if timestamp_ms is UNSET else checked_timestamp(timestamp_ms)
