"""Gives lines of standard error a priority, if systemd's journal reads them.

The journal removes a prefix such as ``<4>`` from a line, and stores it as the priority, which
``journalctl -p warning`` selects by. Terminals, files and pipes get no prefix.
"""

import os
from typing import Final

_PRIORITIES: Final = {"ERROR": 3, "CRITICAL": 3, "WARNING": 4, "WARN": 4, "INFO": 6, "DEBUG": 7}

LEVELS: Final = frozenset(_PRIORITIES)
"""The names of levels in the logs of Python and Java."""


def is_read_by_journal() -> bool:
    """Return whether standard error is the stream that systemd has connected to its journal."""
    if (announced := os.environ.get("JOURNAL_STREAM")) is None:
        return False
    try:
        status = os.fstat(2)
    except OSError:
        return False
    return announced == f"{status.st_dev}:{status.st_ino}"  # children inherit the variable


def with_priority(text: str, level: str) -> str:
    """Return a text for standard error, whose lines have the priority of a level's name."""
    if not is_read_by_journal():
        return text
    prefix = f"<{_PRIORITIES.get(level, _PRIORITIES['INFO'])}>"
    return "\n".join(line and prefix + line for line in text.split("\n"))
