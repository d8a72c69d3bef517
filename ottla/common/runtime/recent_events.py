"""The latest events of this process's diagnostic log, redacted for a bug report.

Text can hold a user's name, a credential in a URL or part of a record. So it is kept only in fields
that are known to be harmless, and an exception is reduced to its type and its frames. Warnings are
kept apart from other events, so that routine events do not displace them.
"""

import json
import traceback
from collections import deque
from collections.abc import Mapping
from itertools import count
from pathlib import PurePath
from threading import Lock
from typing import Final

EVENTS_MAX: Final = 500
"""Of warnings and errors, and again of other events."""

LINE_CHARACTERS_MAX: Final = 3_000
"""With :data:`EVENTS_MAX`, keeps a response below the 4 MiB that gRPC clients accept."""

FRAMES_MAX: Final = 12
WITHHELD: Final = "(withheld)"

_HARMLESS: Final = frozenset(
    {"address", "code", "directory", "file", "files", "goal", "group", "grpc", "http", "kafka"}
    | {"kept_as", "linked", "listen", "listener", "logger", "method", "offsets", "partition"}
    | {"path", "task", "topic", "topic_id", "voters"}
)
_HARMLESS_REASONS: Final = (
    "broker.",
    "controller.",
    "network.",
    "quorum.",
    "replica.",
    "replication.",
    "storage.",
)
"""Events about disks and other brokers, whose reasons quote no client and no other service."""


class RecentEvents:
    """Thread-safe."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._numbers = count()
        self._lines: dict[bool, deque[tuple[int, str]]] = {
            is_warning: deque(maxlen=EVENTS_MAX) for is_warning in (False, True)
        }

    def add(
        self,
        heading: Mapping[str, str],
        fields: Mapping[str, object],
        error: BaseException | None,
        *,
        is_warning: bool,
    ) -> None:
        """Keep an event; ``heading`` has its time, its level and its name under ``event``."""
        shown = {name: _shown(heading["event"], name, value) for name, value in fields.items()}
        if error is not None:
            frames = list(traceback.walk_tb(error.__traceback__))[-FRAMES_MAX:]
            shown["error"] = type(error).__name__
            shown["traceback"] = [
                f"{'/'.join(PurePath(frame.f_code.co_filename).parts[-3:])}:{number}"
                for frame, number in frames
            ]
        line = json.dumps({**heading, **shown})
        if len(line) > LINE_CHARACTERS_MAX:
            line = json.dumps({**heading, "omitted_characters": len(line)})
        with self._lock:
            self._lines[is_warning].append((next(self._numbers), line))

    def lines(self) -> list[str]:
        """Return the events as JSON objects, oldest first."""
        with self._lock:
            return [line for _, line in sorted([*self._lines[False], *self._lines[True]])]


def _shown(event: str, name: str, value: object) -> object:
    is_harmless = name in _HARMLESS or (name == "reason" and event.startswith(_HARMLESS_REASONS))
    return value if is_harmless or not isinstance(value, str) else WITHHELD


RECENT_EVENTS: Final = RecentEvents()
"""Filled by :mod:`ottla.common.runtime.logging`."""
