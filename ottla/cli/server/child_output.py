"""Merges the output of child processes into one stream, labelling each line.

A text line is prefixed with the name: ``broker-1 | ...``. A JSON line stays valid JSON, and gets
the name as its first field.

Under systemd, each line keeps the priority of its level. A line without a level is the rest of an
event, or else something unexpected, such as a crash.

Write errors are ignored, so the children keep running if the stream's reader exits.
"""

import contextlib
import json
import re
from typing import BinaryIO, Final

from ottla.common.runtime.syslog import with_priority

_LEVEL: Final = re.compile(rb'[\d:.]{12} ([A-Z]+) |\{"ts":"[^"]*","level":"([a-z]+)"')
_CONTINUATION: Final = b"  | "
_UNEXPECTED: Final = "WARNING"


class ChildOutput:
    """Writes children's lines to a stream, each line whole."""

    def __init__(self, stream: BinaryIO, names: list[str]) -> None:
        """Write to ``stream``; all ``names`` are known, so that their lines are aligned."""
        self._stream = stream
        self._width = max(map(len, names), default=0)
        self._levels: dict[str, str] = {}
        """The level of each child's latest line."""

    def show(self, name: str, line: bytes) -> None:
        """Write one line, and see it off. Raises nothing."""
        if found := _LEVEL.match(line):
            self._levels[name] = (found[1] or found[2]).decode().upper()
        elif not line.startswith(_CONTINUATION):
            self._levels[name] = _UNEXPECTED
        level = self._levels.get(name, _UNEXPECTED)
        if line.startswith(b'{"'):
            field = json.dumps({"process": name}).encode()
            self._write(field[:-1] + b"," + line[1:], level)
        else:
            self._write(f"{name:<{self._width}} | ".encode() + line, level)

    def say(self, sentence: str) -> None:
        """Write what is not of a child, likewise."""
        self._write(f"ottla: {sentence}".encode(), _UNEXPECTED)

    def _write(self, line: bytes, level: str) -> None:
        marked = with_priority(line.decode("latin-1"), level).encode("latin-1")  # any bytes
        with contextlib.suppress(OSError):
            self._stream.write(marked + b"\n")
            self._stream.flush()
