"""Keeps Ottla's HTTP/2 headers, which have passwords and tokens, out of the application's log.

At ``DEBUG``, the library hpack logs every header block, even with the headers that are marked as
sensitive. Its records are dropped if Ottla is its caller. Other users of hpack are not affected.
"""

import inspect
import logging
from itertools import islice
from traceback import walk_stack
from typing import Final

_LOGGERS: Final = ("hpack.hpack", "hpack.table")
_INTERMEDIARIES: Final = frozenset({"logging", "hpack", "h2"})


def hide_headers_from_log() -> None:
    """Call this before using hpack or h2. A repeated call does nothing."""
    for name in _LOGGERS:
        logging.getLogger(name).addFilter(_has_other_caller)


def _has_other_caller(_record: logging.LogRecord) -> bool:
    frames = islice(walk_stack(inspect.currentframe()), 1, None)
    packages = (frame.f_globals.get("__name__", "").partition(".")[0] for frame, _ in frames)
    return next((each for each in packages if each not in _INTERMEDIARIES), None) != "ottla"
