"""Runs the loads of ordinary traffic, and relates their figures to the brokers' CPU time.

The franz-go load (``applications``) and the Python loads (``python_tasks`` and ``jobs``) print
``begin`` and ``end`` at the edges of their measured window, and then a line of JSON. The brokers'
CPU time is read at those two lines, so connecting and closing do not count.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Final

from benchmarks.load.tool import BenchmarkError
from compat.installation import ROOT, ensure
from compat.system_packages import download
from compat.verdict import NotAvailableError

Figures = dict[str, float]
Clock = Callable[[], float]
"""Returns the brokers' CPU time in seconds."""

_SOURCES: Final = Path(__file__).resolve().with_name("applications")
_TIMEOUT_S: Final = 900.0
_JAVA_SUMMARY: Final = re.compile(
    r"^(\d+) records sent, ([\d.]+) records/sec .* (\d+) ms 50th, .* (\d+) ms 99th", re.MULTILINE
)


def build_applications(directory: Path) -> Path:
    """Return the franz-go load; :exc:`NotAvailableError` without Go or its modules."""
    program = directory / "load-applications"
    if not program.exists():
        _need("go", "the franz-go load")
        download("go", "build", "-buildvcs=false", "-o", program, ".", cwd=_SOURCES)
    return program


def producer_performance() -> list[str]:
    """Return the command of Java's load tool; :exc:`NotAvailableError` without Java or its jars."""
    _need("java", "ProducerPerformance")
    jars = ensure("java-clients") / "jars"
    # The heap is that of kafka-producer-perf-test.sh. The locale fixes the format of numbers.
    java = ["java", "-Xmx512m", "-Duser.language=en", "-Duser.country=US", "-cp", f"{jars}/*"]
    return [*java, "org.apache.kafka.tools.ProducerPerformance"]


def flags(values: Mapping[str, object]) -> list[str]:
    """Return command-line flags."""
    return [word for name, value in values.items() for word in (f"--{name}", str(value))]


def run_windowed(command: Sequence[str], brokers_s: Clock) -> Figures:
    """Run a load that announces its window. Raises :exc:`BenchmarkError`."""
    return run_windowed_rounds(command, brokers_s)[-1]


def run_windowed_rounds(command: Sequence[str], brokers_s: Clock) -> list[Figures]:
    """Run a load that prints one line of JSON per round, after that round's window if it has one.

    Raises :exc:`BenchmarkError`.
    """
    edges_s, printed = {"begin": 0.0, "end": 0.0}, []
    with _output_of(command) as lines:
        for line in map(str.strip, lines):
            if line in edges_s:
                edges_s[line] = brokers_s()
            elif line.startswith("{"):
                printed.append((line, edges_s["end"] - edges_s["begin"]))
    return [_with_costs(json.loads(line), used_s) for line, used_s in printed]


def _with_costs(figures: Figures, brokers_s: float) -> Figures:
    if "count" not in figures:
        return figures
    count, seconds, client_s = (figures.pop(name) for name in ("count", "seconds", "client s"))
    return {"records/s": count / seconds, **figures, **_costs(count, brokers_s, client_s)}


def run_rounds(command: Sequence[str], timeout_s: float = _TIMEOUT_S) -> list[Figures]:
    """Run a load that prints one line of JSON per round. Raises :exc:`BenchmarkError`."""
    with _output_of(command, timeout_s) as lines:
        printed = list(lines)
    return [json.loads(line) for line in printed]


def run_producer_performance(command: Sequence[str], records: int, brokers_s: Clock) -> Figures:
    """Run Java's load tool. It has no window, so the CPU times include its start."""
    before_s, client_before_s = brokers_s(), _children_s()
    with _output_of([*command, "--num-records", str(records)]) as lines:
        output = lines.read()
    summary = _JAVA_SUMMARY.search(output)
    if not summary or int(summary[1]) != records:  # it exits with 0 even if records have failed
        raise BenchmarkError(f"ProducerPerformance did not send {records} records: {output[-500:]}")
    figures = dict(zip(("records/s", "p50", "p99"), map(float, summary.groups()[1:]), strict=True))
    return figures | _costs(records, brokers_s() - before_s, _children_s() - client_before_s)


def _costs(count: float, brokers_s: float, client_s: float) -> Figures:
    count = max(count, 1)  # a stall may span the window; the rate and the latency then show it
    return {"brokers us": brokers_s * 1e6 / count, "client us": client_s * 1e6 / count}


def _children_s() -> float:
    return sum(os.times()[2:4])


def _need(program: str, user: str) -> None:
    if not shutil.which(program):
        raise NotAvailableError(f"{user} needs `{program}`, which is not on the PATH")


@contextmanager
def _output_of(command: Sequence[str], timeout_s: float = _TIMEOUT_S) -> Iterator[IO[str]]:
    """Run a load in its own process group, which is killed on a timeout or an interruption."""
    with (
        tempfile.TemporaryFile("w+", errors="replace") as errors,
        subprocess.Popen(
            command, cwd=ROOT, stdout=subprocess.PIPE, stderr=errors, text=True, process_group=0
        ) as process,
    ):

        def kill() -> None:
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)

        assert process.stdout is not None
        timeout = threading.Timer(timeout_s, kill)
        timeout.start()
        try:
            yield process.stdout
            process.wait()
        finally:
            timeout.cancel()
            kill()
        if process.returncode:
            errors.seek(0)
            said = errors.read()[-4_000:].strip() or f"killed, or timed out after {timeout_s:g} s"
            raise BenchmarkError(f"the load ended with status {process.returncode}: {said}")
