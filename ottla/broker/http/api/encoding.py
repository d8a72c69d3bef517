"""Writes delivered records as JSON, and as server-sent events, without loss.

A value that is JSON is embedded as it is stored and never parsed into numbers, so large integers
and repeated names survive. Each record is one line: text is escaped, other bytes are base64, and
the line breaks of embedded JSON become spaces, with the exact text beside it.
"""

import re
from collections.abc import Iterable, Iterator
from itertools import batched, chain, islice, repeat
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec import UNSET, Raw, UnsetType

from ottla.broker.http.api.decoding import why_not_json
from ottla.broker.http.api.messages import Format, Header, PollResponse, ReceivedRecord
from ottla.broker.http.port.errors import JSON
from ottla.broker.http.port.events import event
from ottla.cluster.api.subscribe import Delivery
from ottla.common.record.records import Record
from ottla.model.limits import MIB

if TYPE_CHECKING:
    from ottla.broker.http.api.converting import DecodedParts

EVENT_ID_CHARACTERS_MAX: Final = 1_024
"""A position grows with the partitions of its topic. If it is longer than this, only the last event
of a delivery has an id, or the ids would cost more than the records.
"""

INSPECTED_BYTES_MAX: Final = 1 * MIB
"""Finding the type of a larger value would hold the event loop too long."""

_RECORDS_PER_PIECE: Final = 32
_NULL: Final = Raw(b"null")
_CONTROL_CHARACTER: Final = re.compile(rb"[\x00-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f]")
"""Marks binary data, which would grow sixfold as text. Log lines may have escape (0x1b)."""

_encode: Final = msgspec.json.Encoder().encode


def poll_response(
    delivery: Delivery, form: Format, decoded: DecodedParts | None = None
) -> Iterator[bytes]:
    """Yield the body of the response to a poll, in pieces."""
    empty = _encode(PollResponse([], delivery.position, delivery.ack_id or UNSET))
    records_at = empty.index(b"[]") + 1
    yield empty[:records_at]
    separator = b""
    for records in batched(_delivered(delivery, form, decoded), _RECORDS_PER_PIECE, strict=False):
        yield separator + _encode(records)[1:-1]
        separator = b","
    yield empty[records_at:] + b"\n"


def subscribed_event(delivery: Delivery) -> bytes:
    """Return the first event of a stream, whose id fixes where the stream starts."""
    data = _encode({"position": delivery.position})
    return event(data, name="subscribed", event_id=delivery.position)


def record_events(
    delivery: Delivery, form: Format, decoded: DecodedParts | None = None
) -> Iterator[bytes]:
    """Yield an event for each record, whose id is the position after it."""
    if not (record_count := delivery.record_count):
        yield event(None, event_id=delivery.position)
        return
    is_short = len(delivery.position) <= EVENT_ID_CHARACTERS_MAX
    earlier_ids = islice(delivery.positions() if is_short else repeat(""), record_count - 1)
    ids = chain(earlier_ids, [delivery.position])
    for record, event_id in zip(_delivered(delivery, form, decoded), ids, strict=True):
        yield event(_encode(record), event_id=event_id)


def received_records(
    partition_records: Iterable[tuple[int, Record]], form: Format, decoded: DecodedParts | None
) -> Iterator[ReceivedRecord]:
    """Yield the JSON form of records, which are given with their partitions."""
    for index, (partition, record) in enumerate(partition_records):
        received = _received(partition, record, form)
        if decoded:
            _set_decoded(received, decoded, index)
        yield received


def _delivered(
    delivery: Delivery, form: Format, decoded: DecodedParts | None
) -> Iterator[ReceivedRecord]:
    ack_ids, index = delivery.ack_ids(), 0
    for part in delivery.parts:
        for record in part.records:
            received = _received(part.partition, record, form)
            received.ack_id = ack_ids[index] or UNSET
            received.delivery_count = part.delivery_count or UNSET
            if decoded:
                _set_decoded(received, decoded, index)
            index += 1
            yield received


def _received(partition: int, record: Record, form: Format) -> ReceivedRecord:
    offset, timestamp_ms, key, value, headers = record
    received = ReceivedRecord(
        partition=partition,
        offset=offset,
        timestamp_ms=timestamp_ms,
        headers=[Header(name, *_text_or_bytes(content, form)) for name, content in headers],
    )
    received.key, received.key_base64 = _text_or_bytes(key, form)
    _set_value(received, value, form)
    return received


def media_type_of(value: bytes) -> str:
    """Return the content type of a value that is a whole body. Browsers run none of these."""
    if len(value) > INSPECTED_BYTES_MAX or _text_or_bytes(value, "text")[0] is UNSET:
        return "application/octet-stream"
    return "text/plain; charset=utf-8" if why_not_json(value) else JSON


def _set_decoded(received: ReceivedRecord, decoded: DecodedParts, index: int) -> None:
    problems = []
    for part in ("key", "value"):
        if (found := decoded.get((index, part))) is None:
            continue
        if found.json is None:
            problems.append(f"the {part} names schema {found.schema_id}: {found.problem}")
        else:
            is_number = isinstance(found.schema_id, int)
            setattr(
                received,
                f"{part}_schema_id",
                found.schema_id if is_number else str(found.schema_id),
            )
            setattr(received, f"{part}_decoded", Raw(found.json))
    received.schema_error = "; ".join(problems) or UNSET


def _set_value(received: ReceivedRecord, value: bytes | None, form: Format) -> None:
    if value is not None and form == "auto" and why_not_json(value) is None:
        line = value.replace(b"\r", b" ").replace(b"\n", b" ").strip()
        if line != b"null":  # that stands for a null value
            received.value = Raw(line)
            # For 'ottla produce --json', a string alone would be text without its quotes.
            if line == value and not line.startswith(b'"'):
                return
    text, received.value_base64 = _text_or_bytes(value, form)
    if text is None:
        received.value = _NULL
    else:
        received.value_text = text


def _text_or_bytes(
    data: bytes | None, form: Format
) -> tuple[str | UnsetType | None, bytes | UnsetType]:
    if data is None:
        return None, UNSET
    if form == "base64":
        return UNSET, data
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return UNSET, data
    is_text = text.isprintable() or not _CONTROL_CHARACTER.search(data)  # The first is quicker.
    return (text, UNSET) if is_text else (UNSET, data)
