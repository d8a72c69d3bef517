"""Parses points in time: a duration ago, a number since 1970, or a date.

A time in the wrong unit does not fail later: it selects no records or all of them, or gives a
record a timestamp that retention deletes at once. So a number is accepted only where milliseconds
since 1970 are its plausible reading. Every function raises :exc:`ValueError` with a sentence for
the user.
"""

import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final

from ottla.common.config.quantities import DURATION, duration_ms_of
from ottla.model.wording import as_time

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
MILLISECOND: Final = timedelta(milliseconds=1)

NOW: Final = "now"

PLAUSIBLE_MS: Final = range(10**11, 10**13)
"""From 1973 to 2286. Seconds and microseconds of those years are outside this range."""

_NO_BOUND: Final = (0, 2**63 - 1)
"""The usual ways to write "from the beginning" and "for ever"."""

_COUNTER_MAX: Final = 10**8
"""Smaller numbers are too small for the seconds of a plausible time."""

_COMPACT_DATE: Final = re.compile(r"(19[7-9][0-9]|20[0-9]{2})" + r"([0-9]{2})" * 2 + r"([0-9]*)")
_ONE_DIGIT: Final = re.compile(r"(?<=[-T _])(?=[0-9](?:[-:T _]|$))", re.IGNORECASE)
_DAY_AND_HOUR: Final = re.compile(
    r"[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([T _][0-9]{1,2}:)?", re.IGNORECASE
)

_COMPACT_CLOCK_DIGITS: Final = (0, 2, 4, 6, 9)
_ISO: Final = re.compile(
    r"(?P<day>\d{4}-?(\d\d-?\d\d|W\d\d(-?\d)?))"
    r"([T _](?P<clock>\d\d(:?\d\d(:?\d\d([.,]\d+)?)?)?)"
    r" ?((?P<utc>Z|UTC|GMT)|(?P<offset>[-+]\d\d(:?\d\d(:?\d\d)?)?)( UTC)?)?)?",
    re.ASCII | re.IGNORECASE,
)
"""``datetime.fromisoformat`` alone reads the zone of ``2026-01-31+01:00`` as one o'clock."""

_DIGITS: Final = re.compile(r"[0-9]{1,20}")


def timestamp_of(text: str, *, now_ms: int) -> int:
    """Return the milliseconds since 1970 that ``text`` means.

    It is ``now``, ``1h30m`` (so long ago), a number of milliseconds, or ISO 8601 (local without a
    zone).
    """
    text = text.strip()
    if text.lower() == NOW:
        return now_ms
    if DURATION.fullmatch(text):
        return max(0, now_ms - duration_ms_of(text))
    if _DIGITS.fullmatch(text):
        return plausible_ms(int(text))
    moment = typed_moment_of(text)
    if moment is not None and EPOCH.year - 1 <= moment.year < datetime.max.year:  # noqa: DTZ901
        moment = in_zone(moment, None)
    if moment is None or moment.tzinfo is None or moment < EPOCH:
        raise ValueError(
            f"{text!r} is not a valid time; specify now, a duration (90s, 1h30m or 7d ago), "
            "milliseconds since 1970, or a time such as 2026-01-31T12:00:00Z"
        )
    return (moment - EPOCH) // MILLISECOND


def plausible_ms(number: int) -> int:
    """Return ``number`` if milliseconds since 1970 are its only plausible reading."""
    if number in _NO_BOUND:
        return number
    if date := _as_compact_date(number):
        raise ValueError(
            f"{number} looks like the date {date}, but a number means milliseconds since 1970; "
            "write the date with hyphens, or convert it"
        )
    if number in PLAUSIBLE_MS:
        return number
    if number * 1_000 in PLAUSIBLE_MS:
        raise ValueError(
            f"{number} milliseconds since 1970 is a time in 1970; if you meant seconds, write "
            f"{number}000"
        )
    for unit, per_ms in (("microseconds", 10**3), ("nanoseconds", 10**6)):
        if number // per_ms in PLAUSIBLE_MS:
            raise ValueError(
                f"{number} milliseconds since 1970 is thousands of years ahead; if you meant "
                f"{unit}, write {number // per_ms}"
            )
    if 0 < number < PLAUSIBLE_MS.start:
        raise ValueError(
            f"{number} milliseconds since 1970 is {as_time(number)}; if you meant "
            "that time, write it that way"
        )
    raise ValueError(f"{number} milliseconds since 1970 is not a time between 1970 and 2286")


def plausible_field_ms(number: int) -> int:
    """Like :func:`plausible_ms`, for a field named ``timestamp_ms``.

    The name states the unit, so a small number, such as a counter in a test, is meant as it is.
    """
    is_counter = number < _COUNTER_MAX and not _as_compact_date(number)
    return number if is_counter else plausible_ms(number)


def iso_moment_of(text: str) -> datetime | None:
    """Return the time that ISO 8601 text means, or ``None``. It has a zone if the text has one."""
    if found := _ISO.fullmatch(text):
        zone = "Z" if found["utc"] else found["offset"] or ""
        with suppress(ValueError):
            return datetime.fromisoformat(f"{found['day']}T{found['clock'] or '00'}{zone}")
    return None


def typed_moment_of(text: str) -> datetime | None:
    """Like :func:`iso_moment_of`, but month, day and hour may have one digit, as people write."""
    if found := _DAY_AND_HOUR.match(text):
        text = _ONE_DIGIT.sub("0", found[0]) + text[found.end() :]
    return iso_moment_of(text)


def in_zone(moment: datetime, zone: tzinfo | None) -> datetime:
    """Return ``moment`` with ``zone`` if it has none; ``None`` is the local zone."""
    if moment.tzinfo is not None:
        return moment
    first, second = (moment.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1))
    if first != second:
        raise ValueError(
            f"{moment} occurs twice or never, because the clocks change then; add its offset "
            "from UTC, such as +01:00"
        )
    return first


def _as_compact_date(number: int) -> str | None:
    """Return the date that digits such as 20260131 or 202601311200 begin with."""
    found = _COMPACT_DATE.fullmatch(str(number))
    if found is None or len(found[4]) not in _COMPACT_CLOCK_DIGITS:
        return None
    date = "-".join(found.groups()[:3])
    return date if iso_moment_of(f"{date}T{found[4][:6] or '00'}") else None
