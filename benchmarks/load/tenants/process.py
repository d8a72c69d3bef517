"""Starts a tenant, and watches its counters and its process."""

import os
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import Target
from benchmarks.load.tool import BenchmarkError
from compat.installation import ROOT
from compat.polling import holds_within

Work = Callable[[Target, Tally], Any]
"""A module's function or coroutine function that never returns."""

PATIENCE_S: Final = 60.0


class Tenant:
    """A running tenant."""

    def __init__(self, name: str, process: subprocess.Popen[bytes], directory: Path) -> None:
        self.name = name
        self.tally = Tally.open(directory)
        self._process = process
        self._directory = directory

    def check_alive(self) -> None:
        """Raise :exc:`BenchmarkError` if the process has ended."""
        if (status := self._process.poll()) is not None:
            said = (self._directory / "errors").read_text(errors="replace")[-1_500:].strip()
            raise BenchmarkError(f"{self.name} ended with status {status}: {said}")

    def output(self) -> list[str]:
        """Return the complete lines that it has printed."""
        return (self._directory / "output").read_text().split("\n")[:-1]

    def wait_until(
        self, condition: Callable[[], bool], what: str, patience_s: float = PATIENCE_S
    ) -> None:
        """Raise :exc:`BenchmarkError` if it takes too long, or the process ends."""
        if not holds_within(condition, patience_s, interval_s=0.02, meanwhile=self.check_alive):
            raise BenchmarkError(f"{self.name} did not {what} within {patience_s:g} s")

    def wait_until_ready(self) -> None:
        """Wait until its clients are connected and working."""
        self.wait_until(lambda: self.tally.is_ready, "become ready")

    def kill(self) -> None:
        """Kill the process and its children."""
        if self._process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)


@contextmanager
def running(python: Sequence[str], work: Work, target: Target, home: Path) -> Iterator[Tenant]:
    """Run a tenant, with its temporary files under ``home``."""
    arguments = (f"{work.__module__}:{work.__name__}", target.encode())
    with (
        tempfile.TemporaryDirectory(dir=home, ignore_cleanup_errors=True) as directory,
        Path(directory, "output").open("wb") as output,
        Path(directory, "errors").open("wb") as errors,
        subprocess.Popen(
            [*python, "-m", __package__, *arguments, directory],
            cwd=ROOT,
            env={**os.environ, "TMPDIR": directory},
            stdin=subprocess.PIPE,
            stdout=output,
            stderr=errors,
            process_group=0,
        ) as process,
    ):
        tenant = Tenant(work.__name__, process, Path(directory))
        try:
            yield tenant
        finally:
            tenant.kill()
