"""Reads the dates and times in a file.

Only ISO 8601 with a zone, and milliseconds since 1970, are read without an option. The order of day
and month, the time zone and the unit of a number are never guessed: a file may come from anywhere.
"""

import re
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta, tzinfo
from decimal import Decimal
from typing import Final, Literal

from ottla.common.config.points_in_time import (
    EPOCH,
    MILLISECOND,
    in_zone,
    iso_moment_of,
    plausible_ms,
)

UNITS_PER_SECOND: Final = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}

_NUMBER: Final = re.compile(r"-?[0-9]{1,20}(\.[0-9]{1,9})?")


@dataclass(frozen=True, slots=True, kw_only=True)
class TimeFormat:
    """What the user specified about times. The errors are :exc:`ValueError` and name the text."""

    formats: tuple[str, ...] = ()
    """Patterns of ``strptime``, and at most one key of :data:`UNITS_PER_SECOND`."""
    zone: tzinfo | Literal["local"] | None = None

    def timestamp_ms(self, text: str) -> int:
        """Return the timestamp of a record."""
        moment = self.instant(text)
        if moment < EPOCH:
            raise ValueError(f"{text!r} is before 1970, which a timestamp cannot be")
        return (moment - EPOCH) // MILLISECOND

    def instant(self, text: str, default_unit: str = "ms") -> datetime:
        """Return a time with its zone."""
        try:
            moment = self._written(text)
            if moment is None:
                return self._counted(text, default_unit)
            if moment.tzinfo is None and self.zone is None:
                raise ValueError(
                    f"{text!r} has no time zone; specify --time-zone, such as UTC, Europe/Paris "
                    "or local"
                )
            return in_zone(moment, None if isinstance(self.zone, str) else self.zone)
        except OverflowError:
            raise ValueError(f"{text!r} is not between the years 1 and 9999") from None

    def local_time(self, text: str) -> datetime:
        """Return a time that has no zone."""
        moment = self._written(text)
        if moment is None:
            raise _unknown_format(text)
        if moment.tzinfo is not None:
            raise ValueError(f"{text!r} has a time zone, but the field has none; remove it")
        return moment

    def day(self, text: str) -> date:
        """Return a date, which spreadsheets may write as its midnight."""
        moment = self._written(text)
        if moment is None:
            raise _unknown_format(text)
        if moment.time() != time():
            raise ValueError(f"{text!r} has a time of day, but the field is a date; remove it")
        return moment.date()

    def _written(self, text: str) -> datetime | None:
        readings = set()
        for pattern in self.formats:
            if pattern not in UNITS_PER_SECOND:
                with suppress(ValueError):
                    readings.add(datetime.strptime(text, pattern))  # noqa: DTZ007
        if len(readings) > 1:
            raise ValueError(f"{text!r} has different meanings in two --time-format patterns")
        if readings:
            return readings.pop()
        return None if self._unit() and _NUMBER.fullmatch(text) else iso_moment_of(text)

    def _unit(self) -> str | None:
        return next((each for each in self.formats if each in UNITS_PER_SECOND), None)

    def _counted(self, text: str, default_unit: str) -> datetime:
        if not _NUMBER.fullmatch(text):
            raise _unknown_format(text)
        seconds = Decimal(text) / UNITS_PER_SECOND[self._unit() or default_unit]
        try:
            if self._unit() is None:
                plausible_ms(int(seconds * 1_000))
        except ValueError:
            raise ValueError(
                f"{text!r} is not a plausible number of {default_unit} since 1970; specify its "
                "unit with --time-format s, ms, us or ns, or a pattern such as '%Y%m%d%H%M'"
            ) from None
        return EPOCH + timedelta(microseconds=int(seconds * 10**6))


def _unknown_format(text: str) -> ValueError:
    return ValueError(
        f"{text!r} is not a date in ISO 8601, such as 2026-01-31 or 2026-01-31T12:00:00Z; describe "
        "it with --time-format, such as '%d/%m/%Y %H:%M'"
    )
