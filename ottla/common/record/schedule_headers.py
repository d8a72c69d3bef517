"""The headers by which a client schedules a record, and the rules for their values.

A client writes to ``__scheduled_records``. The record's key is the schedule's id, which is unique
within the target topic; a record without a key gets a new id. The value, and all headers that do
not begin with ``schedule.``, are delivered unchanged. A null value cancels. All values of these
headers except the key are text.
"""

from datetime import datetime
from typing import Final

from msgspec import Struct

from ottla.common.config.points_in_time import EPOCH, MILLISECOND, iso_moment_of, plausible_ms
from ottla.common.record.builder import Headers
from ottla.model.errors import InvalidRecordError, InvalidTopicError
from ottla.model.topic_names import INTERNAL_TOPICS, check_topic_name

PREFIX: Final = "schedule."
TOPIC: Final = "schedule.topic"
NOT_BEFORE: Final = "schedule.not.before"
"""Milliseconds since 1970, or ISO 8601 with a time zone."""
DELAY: Final = "schedule.delay.ms"
"""Instead of ``NOT_BEFORE``: milliseconds from when the broker accepts the record."""
KEY: Final = "schedule.key"
PARTITION: Final = "schedule.partition"
TOMBSTONE: Final = "schedule.tombstone"
"""``true``: the null value is to be delivered, and does not cancel."""
ID: Final = "schedule.id"
"""Added to the delivered record. It is ignored in a request, which may repeat received headers."""

DELAY_MAX_DAYS: Final = 366
"""The longest delay. A later due time is most likely in the wrong unit."""

DELAY_MAX_MS: Final = DELAY_MAX_DAYS * 86_400_000

ID_BYTES_MAX: Final = 1_000
"""The length of a schedule's id."""

_REQUEST_HEADERS: Final = (TOPIC, NOT_BEFORE, DELAY, KEY, PARTITION, TOMBSTONE)
_DIGITS_MAX: Final = 20
_TEXT_BYTES_SHOWN: Final = 60


class Cancellation(Struct, frozen=True, gc=False):
    """A request to cancel a scheduled record."""

    topic: str
    schedule_id: bytes


class Scheduling(Struct, frozen=True):
    """A request to schedule a record, or to replace the pending one with the same id."""

    topic: str
    schedule_id: bytes | None
    due_ms: int
    partition: int | None
    key: bytes | None
    value: bytes | None
    headers: Headers
    delay_ms: int | None = None
    """The delay that ``due_ms`` was computed from."""


def parse_request(
    key: bytes | None, value: bytes | None, headers: Headers, *, wall_ms: int
) -> Scheduling | Cancellation:
    """Return what a client's record requests; :exc:`InvalidRecordError` if it is malformed."""
    ours, others = _separate(headers)
    topic = _target(ours.get(TOPIC))
    if key is not None and len(key) > ID_BYTES_MAX:
        raise InvalidRecordError(
            f"the schedule id has {len(key)} bytes; use at most {ID_BYTES_MAX}"
        )
    if TOMBSTONE in ours:
        if ours[TOMBSTONE] != b"true" or value is not None:
            raise InvalidRecordError(f"{TOMBSTONE} must be 'true', and needs a null value")
    elif value is None:
        if not key:
            raise InvalidRecordError(
                "a record without a value cancels a scheduled record; specify its id as the key"
            )
        return Cancellation(topic, key)
    partition = _number(PARTITION, ours[PARTITION]) if PARTITION in ours else None
    due_ms = _due_ms(ours, wall_ms)
    delay_ms = due_ms - wall_ms if DELAY in ours else None
    return Scheduling(topic, key or None, due_ms, partition, ours.get(KEY), value, others, delay_ms)


def milliseconds_of(moment: datetime) -> int:
    """Return milliseconds since 1970, rounded up, of a time that has a time zone."""
    return max(0, -((EPOCH - moment) // MILLISECOND))


def _separate(headers: Headers) -> tuple[dict[str, bytes | None], Headers]:
    """Return the headers of the request, and those to be delivered."""
    ours: dict[str, bytes | None] = {}
    others = []
    for header in headers:
        name = header[0]
        if not name.startswith(PREFIX):
            others.append(header)
        elif name in ours:
            raise InvalidRecordError(f"the header {name} is repeated; specify it once")
        elif name in _REQUEST_HEADERS:
            ours[name] = header[1]
        elif name != ID:
            raise InvalidRecordError(
                f"the header {name[:_TEXT_BYTES_SHOWN]!r} is unknown; use "
                f"{', '.join(_REQUEST_HEADERS)}"
            )
    return ours, others


def _target(value: bytes | None) -> str:
    if not value:
        raise InvalidRecordError(f"the header {TOPIC} is missing; specify the target topic in it")
    topic = value.decode(errors="replace")
    try:
        check_topic_name(topic)
    except InvalidTopicError as error:
        raise InvalidRecordError(f"{TOPIC} is invalid: {error}") from None
    if topic in INTERNAL_TOPICS:
        raise InvalidRecordError(f"{topic} is an internal topic; specify another in {TOPIC}")
    return topic


def _due_ms(ours: dict[str, bytes | None], wall_ms: int) -> int:
    if (NOT_BEFORE in ours) == (DELAY in ours):
        raise InvalidRecordError(f"specify exactly one of the headers {NOT_BEFORE} and {DELAY}")
    if DELAY in ours:
        delay_ms = _number(DELAY, ours[DELAY])
        due_ms = wall_ms + delay_ms + 1  # the clock rounds down
    else:
        due_ms = _time_ms(ours[NOT_BEFORE] or b"")
        delay_ms = due_ms - wall_ms
    if delay_ms > DELAY_MAX_MS:
        raise InvalidRecordError(
            f"the record is due in {delay_ms // 86_400_000} days; specify a time at most "
            f"{DELAY_MAX_DAYS} days ahead, and numbers in milliseconds"
        )
    return due_ms


def _time_ms(value: bytes) -> int:
    if value.isdigit():
        time_ms = _number(NOT_BEFORE, value)
        try:
            return plausible_ms(time_ms)
        except ValueError as error:
            raise InvalidRecordError(f"{NOT_BEFORE} is not valid: {error}") from None
    moment = iso_moment_of(value.decode(errors="replace"))
    if moment is None or moment.tzinfo is None:
        raise InvalidRecordError(
            f"{NOT_BEFORE} is {_shown(value)}; specify milliseconds since 1970, or a time with its "
            "zone such as 2026-01-31T12:00:00Z"
        )
    return milliseconds_of(moment)


def _number(name: str, value: bytes | None) -> int:
    if not value or not value.isdigit() or len(value) > _DIGITS_MAX:
        raise InvalidRecordError(
            f"{name} is {_shown(value or b'')}; specify a non-negative whole number, as text"
        )
    return int(value)


def _shown(value: bytes) -> str:
    return repr(value[:_TEXT_BYTES_SHOWN].decode(errors="replace"))
