"""Parses arguments: settings, lists of brokers, times, positions in a log, backslashes."""

import re
import time
from collections.abc import Sequence
from typing import Final, NamedTuple

import click

from ottla.cli.output import say
from ottla.common.config.points_in_time import timestamp_of
from ottla.common.config.quantities import DURATION, duration_ms_of, setting_text_of
from ottla.model.wording import duration

_SHORT_RETENTION: Final = re.compile(r"[1-9][0-9]{0,7}")
_HOUR_MS: Final = 3_600_000


def parse_configs(texts: Sequence[str]) -> dict[str, str]:
    """Return the settings by key; raises :exc:`click.BadParameter` for invalid input."""
    configs = {}
    for text in texts:
        key, equals, value = text.partition("=")
        if not equals or not key.strip():
            raise click.BadParameter(f"{text!r} is not KEY=VALUE, e.g. retention.ms=604800000")
        configs[key.strip()] = value
    return configs


def parse_settings(texts: Sequence[str]) -> dict[str, str]:
    """Like :func:`parse_configs`, for Ottla's own settings: durations and sizes may have units."""
    settings = {}
    for key, text in parse_configs(texts).items():
        try:
            settings[key] = setting_text_of(key, text)
        except ValueError as error:
            raise click.BadParameter(str(error)) from None
        is_short = key.endswith("retention.ms") and _SHORT_RETENTION.fullmatch(text)
        if is_short and int(text) % _HOUR_MS:  # probably seconds, hours or days
            say(f"note: {key}={text} is {duration(int(text))}; a unit, as in 7d, also works")
    return settings


def parse_broker_ids(text: str | None) -> tuple[int, ...]:
    """Return the ids in ``0,3``; raises :exc:`click.BadParameter` for invalid input."""
    try:
        return tuple(int(each) for each in text.split(",")) if text else ()
    except ValueError:
        raise click.BadParameter(f"{text!r} is not a list of broker ids, such as 0,3") from None


def time_option(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> AtTime | None:
    """Read ``1h30m`` (that long ago), milliseconds since 1970, or ISO 8601 (local without a zone).

    For ``callback=``; raises :exc:`click.BadParameter` for invalid input.
    """
    del context, parameter
    if text is None:
        return None
    try:
        ago_ms = duration_ms_of(text.strip()) if DURATION.fullmatch(text.strip()) else None
        return AtTime(timestamp_of(text, now_ms=_now_ms()), ago_ms)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


def headers_option(
    context: click.Context, parameter: click.Parameter, texts: Sequence[str]
) -> tuple[tuple[str, bytes], ...]:
    """Read record headers, each as ``NAME=VALUE``; for ``callback=``."""
    del context, parameter
    headers = []
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals or not name:
            raise click.BadParameter(f"{text!r} is not NAME=VALUE")
        headers.append((name, value.encode(errors="surrogateescape")))
    return tuple(headers)


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


class Beginning(NamedTuple):
    """At the first record that is there."""


class End(NamedTuple):
    """At the end of the log."""


class AtOffset(NamedTuple):
    """At an offset. A negative one counts records back from the end."""

    offset: int


class AtTime(NamedTuple):
    """At the first record of that time or later; at the end of the log if there is none."""

    timestamp_ms: int
    ago_ms: int | None = None
    """The duration that was subtracted from the local clock, if the time was given as one."""

    def earliest_ms(self, now_ms: int) -> int:
        """Return the time; a duration counts from ``now_ms``, if the local clock was later."""
        if self.ago_ms is None:
            return self.timestamp_ms
        return max(0, min(self.timestamp_ms, now_ms - self.ago_ms))


StartingPoint = Beginning | End | AtOffset | AtTime


_ESCAPE = re.compile(rb"\\(x[0-9A-Fa-f]{2}|.)", re.DOTALL)
_PLAIN: Final = {b"n": b"\n", b"t": b"\t", b"r": b"\r", b"0": b"\0", b"\\": b"\\"}


def unescape(text: str) -> bytes:
    r"""Return the bytes that ``text`` stands for: ``\n``, ``\t``, ``\r``, ``\0``, ``\\``, ``\xHH``.

    A backslash before anything else stands for itself.
    """

    def replaced(match: re.Match[bytes]) -> bytes:
        code = match[1]
        if code.startswith(b"x"):
            return bytes((int(code[1:], 16),)) if len(code) > 1 else match[0]
        return _PLAIN.get(code, match[0])

    return _ESCAPE.sub(replaced, text.encode(errors="surrogateescape"))
