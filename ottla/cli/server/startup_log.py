"""Delays the brokers' log, so that ``ottla up`` begins with its greeting.

The lines of the start follow the greeting. A terminal does not get them if all are routine, because
they would push the greeting off the screen. A start that fails or is slow shows all of them.
"""

import re
import threading
from contextlib import suppress
from typing import IO, AnyStr, Final

DELAY_MAX_S: Final = 10.0
"""A start takes about a second. After this time, the user needs to see what it is waiting for."""

LINES_MAX: Final = 1_000
"""A routine start logs about five lines per broker."""

_ROUTINE: Final = re.compile(r"(\S+ +\| )?[\d:.]+ INFO ")


class StartupLog[AnyStr: (bytes, str)]:
    """A stream that holds whole lines until it is released. Any thread may use it."""

    def __init__(self, stream: IO[AnyStr], *, delay_max_s: float = DELAY_MAX_S) -> None:
        self._stream: IO[AnyStr] = stream
        self._held: list[AnyStr] | None = []
        self._lock = threading.RLock()
        self._timer = threading.Timer(delay_max_s, self.release)
        self._timer.daemon = True
        self._timer.start()

    def write(self, line: AnyStr) -> None:
        """Hold a line, or pass it on after the release."""
        with self._lock:
            if self._held is None:
                self._stream.write(line)
                return
            self._held.append(line)
            if len(self._held) >= LINES_MAX:
                self.release()

    def flush(self) -> None:
        """Flush the lines that were passed on."""
        self._stream.flush()

    def release(self, *, after_greeting: bool = False) -> None:
        """Write the held lines, and hold no more. Later calls do nothing."""
        self._timer.cancel()
        with self._lock, suppress(OSError):  # the stream's reader may have exited
            held, self._held = self._held or [], None
            if not (after_greeting and self._stream.isatty() and all(map(_is_routine, held))):
                self._stream.writelines(held)
                self._stream.flush()


def _is_routine(line: str | bytes) -> bool:
    return bool(_ROUTINE.match(line if isinstance(line, str) else line.decode(errors="replace")))
