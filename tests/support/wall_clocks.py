"""Wall clocks that a test sets, one per broker process, by means of libfaketime.

Monotonic clocks stay correct, as they do when a machine's time is set. So do the times of files,
which the kernel assigns.
"""

import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO, Final

import pytest

from ottla.client import Admin
from ottla.testing.broker_process import Child, spawn
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.polling import until

MINUTE_S: Final = 60
HOUR_S: Final = 60 * MINUTE_S
DAY_S: Final = 24 * HOUR_S
YEAR_S: Final = 365 * DAY_S

_SHARED_MEMORY: Final = Path("/dev/shm")
CACHE_S: Final = 1
"""How long libfaketime keeps an offset before it reads the file again."""


class WallClocks:
    """A launcher of brokers whose clocks are correct until :meth:`set` changes them."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
        if self._library is None:
            pytest.skip("libfaketime is not installed")
        self._pids: list[int] = []

    def close(self) -> None:
        """Remove the shared memory that libfaketime leaves when its process is killed."""
        for pid in self._pids:
            for name in (f"faketime_shm_{pid}", f"sem.faketime_sem_{pid}"):
                (_SHARED_MEMORY / name).unlink(missing_ok=True)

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
            "FAKETIME_CACHE_DURATION": str(CACHE_S),
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",
            "NO_FAKE_STAT": "1",
        }
        child = spawn(arguments, {**environment, **faked}, stderr)
        self._pids.append(child.pid)
        return child

    def set(self, *broker_ids: int, ahead_s: int) -> None:
        """Put brokers' clocks ahead of the true time, or behind it.

        A broker that starts later has that time at once. One that is running gets it a moment
        later, so wait for its reaction, or use :meth:`jump`.
        """
        for broker_id in broker_ids:
            self._write(broker_id, ahead_s)

    async def jump(self, cluster: ClusterProcesses, broker_id: int, *, ahead_s: int) -> None:
        """Change the clock of a running broker, and wait until the broker reports that time."""
        self._write(broker_id, ahead_s)
        await self.wait_shown(cluster, broker_id, ahead_s=ahead_s)

    async def wait_shown(self, cluster: ClusterProcesses, broker_id: int, *, ahead_s: int) -> None:
        """Wait until a broker reports a time that is so far ahead."""
        async with Admin(cluster.bootstrap) as admin:

            async def is_shown() -> bool:
                shown_s = (await admin.describe_broker(broker_id)).machine.now_ms / 1000
                return abs(shown_s - time.time() - ahead_s) < MINUTE_S

            await until(is_shown, f"the clock of broker {broker_id} is not set", interval_s=0.1)

    def _write(self, broker_id: int, ahead_s: int) -> None:
        staged = self._directory / "clock.new"
        staged.write_text(f"{ahead_s:+d}")
        staged.replace(self._file_of(broker_id))

    def _file_of(self, broker_id: int) -> Path:
        return self._directory / f"clock-{broker_id}"
