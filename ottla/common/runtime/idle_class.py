"""Linux's idle scheduling class for child processes, and the detection of their starvation.

A broker thread that wakes up preempts a process of this class at once; beside any other, that
thread and its producer would wait a few milliseconds. But on a full core such a process gets 0.3 %
of the time, too little even to report that. So the broker watches it from outside. A process cannot
leave the class without privileges, so a starved one is replaced.
"""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

SHARE_MIN: Final = 0.25
"""With less of a processor, a busy broker would be written to faster than it is compacted."""

SAMPLE_INTERVAL_S: Final = 0.1
RUNNABLE_SAMPLES: Final = 20
"""The share is judged whenever this many samples have found the process in need of a processor."""


class StarvedError(Exception):
    """Other processes have left too little of the processors."""


class CpuUse(NamedTuple):
    """A process's processor time so far, and whether any of its threads runs or waits to run."""

    used_s: float
    is_runnable: bool


def enter_idle_class() -> None:
    """Leave the processors to all others, where possible. Call it before starting threads."""
    if sys.platform == "linux" and Path("/proc/self/stat").exists():
        with suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))


def idle_cpu_use(pid: int) -> CpuUse | None:
    """Sample a process; ``None`` unless it is in the idle class."""
    with suppress(OSError):  # It has exited, or one of its threads has.
        if sys.platform == "linux" and os.sched_getscheduler(pid) == os.SCHED_IDLE:
            process = Path(f"/proc/{pid}")
            user_ticks, system_ticks = map(int, _status(process)[11:13])
            return CpuUse(
                (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK"),
                any(_status(thread)[0] == b"R" for thread in (process / "task").iterdir()),
            )
    return None


def _status(directory: Path) -> list[bytes]:
    return (directory / "stat").read_bytes().rpartition(b")")[2].split()


class StarvationWatch:
    """Watches one process across its jobs, each of which may be too short to judge."""

    def __init__(self, sample: Callable[[], CpuUse | None]) -> None:
        self._sample = sample
        self._runnable: list[CpuUse] = []

    async def wait[T](self, receive: Callable[[], Awaitable[T]]) -> T:
        """Return the result of ``receive``, which is restarted; raises :exc:`StarvedError`."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(SAMPLE_INTERVAL_S):
                    return await receive()
            self._check()

    def _check(self) -> None:
        use = self._sample()
        if use is None or not use.is_runnable:
            return
        self._runnable.append(use)
        if len(self._runnable) > RUNNABLE_SAMPLES:
            used_s, self._runnable = use.used_s - self._runnable[0].used_s, [use]
            if used_s < SHARE_MIN * RUNNABLE_SAMPLES * SAMPLE_INTERVAL_S:
                raise StarvedError
