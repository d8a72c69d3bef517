"""Timeouts for other processes, which a busy machine does not use up.

A program that starts in ten seconds can need minutes while it competes for the CPU. So its timeout
counts only the time in which it runs or sleeps, and not that in which it waits for the CPU. One
that hangs or spins still reaches its timeout. Only Linux shows the difference; elsewhere all time
counts.
"""

import os
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

POLL_S: Final = 0.25
"""How often to read a :class:`ProcessClock`."""


class ProcessClock:
    """Measures the time since its creation, less what a process has waited for the CPU."""

    def __init__(self, pid: int) -> None:
        self._directory = Path("/proc", str(pid))
        self._read_at_s = time.monotonic()
        self._cpu_time_s = 0.0
        self._elapsed_s = 0.0

    def elapsed_s(self) -> float:
        """Return the time. The present state of the process counts for all since the last call."""
        now_s = time.monotonic()
        step_s, self._read_at_s = now_s - self._read_at_s, now_s
        with suppress(OSError):  # it has exited, or this is not Linux
            user_ticks, system_ticks = map(int, _status_of(self._directory)[11:13])
            before_s = self._cpu_time_s
            self._cpu_time_s = (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK")
            if any(_status_of(each)[0] == b"R" for each in (self._directory / "task").iterdir()):
                step_s = min(step_s, self._cpu_time_s - before_s)
        self._elapsed_s += step_s
        return self._elapsed_s


def _status_of(directory: Path) -> list[bytes]:
    """Return the fields of ``stat`` that follow the name, which may contain spaces."""
    return (directory / "stat").read_bytes().rpartition(b")")[2].split()


def run_program(
    command: Sequence[str], environment: Mapping[str, str], *, timeout_s: float
) -> subprocess.CompletedProcess[str]:
    """Run a program without input, and return its output; the timeout is by its own clock.

    Raises :exc:`OSError`, or :exc:`subprocess.TimeoutExpired` after killing it.
    """
    with subprocess.Popen(  # noqa: S603 -- callers name the program
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        errors="replace",
        env=environment,
    ) as process:
        clock = ProcessClock(process.pid)
        try:
            while clock.elapsed_s() < timeout_s:
                with suppress(subprocess.TimeoutExpired):
                    output, errors = process.communicate(timeout=POLL_S)
                    return subprocess.CompletedProcess(command, process.returncode, output, errors)
        finally:
            process.kill()
    raise subprocess.TimeoutExpired(command, timeout_s)
