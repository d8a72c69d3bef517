"""Wall clocks that a test sets, one per broker process, by means of libfaketime.

Monotonic clocks stay correct, as they do when a machine's time is set. So do the times of files,
which the kernel assigns.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO, Final

import pytest

from ottla.testing.broker_process import Child, spawn

MINUTE_S: Final = 60
HOUR_S: Final = 60 * MINUTE_S
DAY_S: Final = 24 * HOUR_S
YEAR_S: Final = 365 * DAY_S

_CACHE_S: Final = 1
"""How long libfaketime keeps an offset before it reads the file again."""


class WallClocks:
    """A launcher of brokers whose clocks are correct until :meth:`set` changes them."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
        if self._library is None:
            pytest.skip("libfaketime is not installed")

    def __call__(
        self, arguments: Sequence[str], environment: Mapping[str, str], stderr: IO[bytes]
    ) -> Child:
        ids = [word.removeprefix("node.id=") for word in arguments if word.startswith("node.id=")]
        broker_id = int(ids[-1]) if ids else 0
        if not self._file_of(broker_id).exists():
            self._write(broker_id, 0)
        faked = {
            "LD_PRELOAD": str(self._library),
            "FAKETIME_TIMESTAMP_FILE": str(self._file_of(broker_id)),
            "FAKETIME_CACHE_DURATION": str(_CACHE_S),
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",
            "NO_FAKE_STAT": "1",
        }
        return spawn(arguments, {**environment, **faked}, stderr)

    def set(self, *broker_ids: int, ahead_s: int) -> None:
        """Put brokers' clocks ahead of the true time, or behind it; return when they show it."""
        for broker_id in broker_ids:
            self._write(broker_id, ahead_s)
        time.sleep(2 * _CACHE_S)  # the cache counts whole seconds

    def _write(self, broker_id: int, ahead_s: int) -> None:
        staged = self._directory / "clock.new"
        staged.write_text(f"{ahead_s:+d}")
        staged.replace(self._file_of(broker_id))

    def _file_of(self, broker_id: int) -> Path:
        return self._directory / f"clock-{broker_id}"
