"""The broker's diagnostic log: one line per event, on stderr.

An event has a constant name and fields, never a sentence with values inside: people read
the line, and programs group by the name. Events are declared beside the code that emits them::

    PARTITION_RECOVERED = Event("log.partition_recovered", Severity.WARNING)
    ...
    emit(PARTITION_RECOVERED, partition=topic_partition, truncated_bytes=4096)

in one of two forms::

    {"ts":"2026-11-20T10:03:01.127Z","level":"warning","event":"log.partition_recovered",...}
    10:03:01.127 WARNING log.partition_recovered partition=web-0 truncated_bytes=4096

Beneath is the standard library's logging, so that what libraries log arrives on the same stream
in the same form, as the event ``library`` with the fields ``logger`` and ``message``.

A line never contains a line break or a terminal control character, because values may come from
clients. An event that repeats more than ``DIAGNOSTICS_PER_EVENT_MAX`` times per second is dropped,
and the next one reports the count as ``suppressed``. An event with an ``about`` key is dropped for
ten minutes after the last one with the same key.

State machines emit nothing; the shell emits events for their effects and errors.
"""

import json
import logging
import sys
import time
import traceback
from collections.abc import Hashable
from contextlib import suppress
from enum import Enum, IntEnum
from threading import Lock
from typing import Final, TextIO

from msgspec import Struct

from ottla.common.runtime.cache import Cache
from ottla.common.runtime.recent_events import RECENT_EVENTS
from ottla.common.runtime.syslog import with_priority

DIAGNOSTICS_PER_EVENT_MAX: Final = 50
"""Log lines per second for one kind of event. More adds no information, and a flood of bad requests
must not flood the log.
"""

DIAGNOSTICS_SILENCE_MS: Final = 600_000
"""The minimum interval between two log lines about the same problem with the same retrying client.
"""

DIAGNOSTICS_TROUBLES_MAX: Final = 1_000
"""Problems that are remembered to suppress repeated log lines. Beyond that, the oldest may be
logged again.
"""

DIAGNOSTICS_FIELD_CHARACTERS_MAX: Final = 1_000
"""The longest value of a log field, which may come from a client."""

_PLAIN = frozenset("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:/+@[],*#")
_LOGGER: Final = logging.getLogger("ottla")

Value = object
"""Numbers, booleans and ``None`` stay what they are; everything else is logged as its ``str()``."""


class Severity(IntEnum):
    """How urgently an event wants to be read; the numbers are the standard library's."""

    DEBUG = logging.DEBUG
    INFO = logging.INFO
    WARNING = logging.WARNING
    """Something is not as it should be, and was dealt with."""
    ERROR = logging.ERROR
    """Something does not work, and an operator should look."""


class Format(Enum):
    """How a line looks."""

    JSON = "json"
    TEXT = "text"


class Event(Struct, frozen=True):
    """A kind of event; ``name`` is lower case, ``part.what_happened``."""

    name: str
    severity: Severity = Severity.INFO


LIBRARY: Final = Event("library")
"""What a library logged."""


def emit(
    event: Event,
    *,
    error: BaseException | None = None,
    about: Hashable = None,
    **fields: Value,
) -> None:
    """Log that ``event`` happened. Never raises; waits for stderr at worst.

    With ``about``, once and then not again for a while: for what clients do that try again.

    ``error`` is logged with its traceback, which is what a bug needs; for an error of the world,
    pass its text as a field instead.
    """
    if _LOGGER.isEnabledFor(event.severity):
        extra = {"ottla_event": event, "ottla_fields": fields, "ottla_about": about}
        _LOGGER.log(event.severity, event.name, extra=extra, exc_info=error)


def configure(
    *, form: Format, severity: Severity = Severity.INFO, stream: TextIO | None = None
) -> None:
    """Write events of ``severity`` and above to ``stream``, stderr by default.

    Libraries log from ``WARNING`` on. Replaces what an earlier call set up. Until the first call,
    the standard library prints the names of warnings and errors, without fields.
    """
    handler = _Handler(stream or sys.stderr)
    handler.setFormatter(_JsonFormatter() if form is Format.JSON else _TextFormatter())
    handler.addFilter(_RateLimit())
    handler.addFilter(_keep)
    root = logging.getLogger()
    for old in list(root.handlers):
        if isinstance(old.formatter, (_JsonFormatter, _TextFormatter)):
            root.removeHandler(old)
    root.addHandler(handler)
    root.setLevel(max(severity, Severity.WARNING))
    _LOGGER.setLevel(severity)
    # Diagnostics must not take the broker down, nor bury its events under complaints.
    logging.raiseExceptions = False


class _Handler(logging.StreamHandler):  # type: ignore[type-arg]
    """Writes each event with the priority of its level."""

    def format(self, record: logging.LogRecord) -> str:
        return with_priority(super().format(record), record.levelname)


class _RateLimit(logging.Filter):
    """Lets each event pass so many times a second, once about the same, and counts the rest."""

    def __init__(self) -> None:
        super().__init__()
        self._counting = Lock()
        self._second = 0
        self._passed: dict[str, int] = {}
        self._suppressed: dict[str, int] = {}
        self._troubles: Cache[int, float] = Cache(DIAGNOSTICS_TROUBLES_MAX)
        """The time at which each problem was logged."""

    def filter(self, record: logging.LogRecord) -> bool:
        name = _event_of(record).name
        about = getattr(record, "ottla_about", None)
        trouble = hash((name, about))  # does not keep the text of a rejected request
        with self._counting:
            if about is not None and self._is_known(trouble, record.created):
                self._suppressed[name] = self._suppressed.get(name, 0) + 1
                return False
            if int(record.created) != self._second:
                self._second = int(record.created)
                self._passed.clear()
            self._passed[name] = self._passed.get(name, 0) + 1
            if self._passed[name] > DIAGNOSTICS_PER_EVENT_MAX:
                self._suppressed[name] = self._suppressed.get(name, 0) + 1
                return False
            if about is not None:
                self._troubles.put(trouble, record.created)
            suppressed = self._suppressed.pop(name, 0)
        if suppressed:
            record.ottla_suppressed = suppressed
        return True

    def _is_known(self, trouble: int, now_s: float) -> bool:
        """Whether it was logged a short while ago."""
        logged_s = self._troubles.peek(trouble)
        return logged_s is not None and 0 <= now_s - logged_s < DIAGNOSTICS_SILENCE_MS / 1000


class _JsonFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        return json.dumps({**_heading_of(record), **_fields_of(record)}, separators=(",", ":"))


class _TextFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        fields = _fields_of(record)
        trace = fields.pop("traceback", None)
        words = [_time_of(record, "%H:%M:%S"), f"{record.levelname:<7}", _event_of(record).name]
        words += [f"{name}={_quoted(value)}" for name, value in fields.items()]
        line = " ".join(words)
        if trace is None:
            return line
        # The one thing that is read as a block; each of its lines is marked as such.
        return "\n  | ".join([line, *(printable(part) for part in str(trace).splitlines())])


def _keep(record: logging.LogRecord) -> bool:
    """Keep an event for bug reports; as a filter, it lets every event pass."""
    if record.levelno >= Severity.INFO:
        error = record.exc_info[1] if record.exc_info else None
        is_warning = record.levelno > Severity.INFO
        with suppress(Exception):  # as in a handler: a value that cannot be printed is no failure
            RECENT_EVENTS.add(_heading_of(record), _fields_of(record), error, is_warning=is_warning)
    return True


def _heading_of(record: logging.LogRecord) -> dict[str, str]:
    return {
        "ts": _time_of(record, "%Y-%m-%dT%H:%M:%S") + "Z",
        "level": record.levelname.lower(),
        "event": _event_of(record).name,
    }


def _event_of(record: logging.LogRecord) -> Event:
    event = getattr(record, "ottla_event", LIBRARY)
    assert isinstance(event, Event)
    return event


def _fields_of(record: logging.LogRecord) -> dict[str, Value]:
    fields: dict[str, Value] = {}
    if hasattr(record, "ottla_event"):
        for name, value in getattr(record, "ottla_fields", {}).items():
            fields[name] = _limited(value)
    else:
        fields |= {"logger": record.name, "message": _limited(record.getMessage())}
    suppressed = getattr(record, "ottla_suppressed", 0)
    if suppressed:
        fields["suppressed"] = suppressed
    if record.exc_info and record.exc_info[1] is not None:
        error = record.exc_info[1]
        fields["error"] = _limited(f"{type(error).__name__}: {error}")
        fields["traceback"] = "".join(traceback.format_exception(error))
    return fields


def _limited(value: Value) -> Value:
    if value is None or isinstance(value, (bool, int, float)):
        return value
    text = str(value)
    if len(text) <= DIAGNOSTICS_FIELD_CHARACTERS_MAX:
        return text
    return f"{text[:DIAGNOSTICS_FIELD_CHARACTERS_MAX]}... ({len(text)} characters)"


def _quoted(value: Value) -> str:
    if value is None or isinstance(value, (bool, int, float)):
        return json.dumps(value)
    text = str(value)
    if text and _PLAIN.issuperset(text):
        return text
    return json.dumps(text)


def printable(text: str) -> str:
    """Escape every character that moves a terminal's cursor or changes its colours."""
    return "".join(c if c.isprintable() else json.dumps(c)[1:-1] for c in text)


def _time_of(record: logging.LogRecord, form: str) -> str:
    return f"{time.strftime(form, time.gmtime(record.created))}.{int(record.msecs):03d}"
