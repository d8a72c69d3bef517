"""Compiles the load tool and runs it; ``main.c`` says what it does.

A language binding spends more on each record than the library below it, so with one the figures
would be the binding's. librdkafka is the one in the wheel of ``confluent-kafka``; its header, and
the client of NATS, are Debian's.
"""

import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from importlib.metadata import files
from pathlib import Path
from typing import Final, NamedTuple

from compat.installation import ensure
from compat.system_packages import need_headers, need_programs, run
from compat.verdict import NotAvailableError
from ottla.model.replacing import replace

BULK: Final = {
    "linger.ms": "10",
    "queue.buffering.max.messages": "500000",
    "queue.buffering.max.kbytes": "65536",
    # By default a consumer with 100,000 records in hand pauses for a second.
    "queued.min.messages": "500000",
    "fetch.queue.backoff.ms": "1",
    "fetch.wait.max.ms": "10",
}
"""Settings of librdkafka for throughput."""

AT_ONCE: Final = {"linger.ms": "0"}

_HERE: Final = Path(__file__).resolve().parent
_SECONDS_MAX: Final = 900.0
_PATIENCE_S: Final = 150.0


class BenchmarkError(Exception):
    """A broker or the load tool failed, so there is no figure; the message says how."""


class Moved(NamedTuple):
    """Records that were acknowledged, or read."""

    records: int
    megabytes: float
    seconds: float

    @property
    def records_per_s(self) -> float:
        """The throughput."""
        return self.records / self.seconds


def build_for_kafka(directory: Path) -> Path:
    """Return the tool with librdkafka; :exc:`NotAvailableError` if it cannot be had here."""
    found = [each for each in files("confluent-kafka") or () if each.match("librdkafka*.so*")]
    if not found:
        raise NotAvailableError("the load tool needs Linux, and confluent-kafka from its wheel")
    library = Path(found[0].locate())
    headers = ensure("librdkafka-header") / "usr" / "include"
    return _build(directory, "kafka", f"-I{headers}", str(library), f"-Wl,-rpath,{library.parent}")


def build_for_nats(directory: Path) -> Path:
    """Return the tool with nats.c; :exc:`NotAvailableError` if it cannot be had here."""
    need_headers({"nats/nats.h": "libnats-dev"})
    return _build(directory, "nats", "-lnats")


def _build(directory: Path, driver: str, *flags: str) -> Path:
    program = directory / f"load-{driver}"
    if not program.exists():
        need_programs({"cc": "gcc"})
        sources = (_HERE / "main.c", _HERE / f"{driver}.c")
        run("cc", "-O2", "-pthread", "-o", program, *sources, *flags)
    return program


@dataclass(frozen=True, slots=True, kw_only=True)
class Load:
    """The tool, for one topic. Its methods raise :exc:`BenchmarkError`."""

    program: Path
    addresses: str
    topic: str
    partitions: int = 1
    record_bytes: int = 100
    settings: Mapping[str, str] = field(default_factory=dict)
    """Of librdkafka, whose default is ``acks=all``."""
    niceness: int = 0

    def using(self, settings: Mapping[str, str]) -> Load:
        """Return it with further settings."""
        return replace(self, settings={**self.settings, **settings})

    def produce(self, *, seconds: float = _SECONDS_MAX, records: int = sys.maxsize) -> Moved:
        """Write as fast as possible, until one of the two is reached."""
        return self._move("produce", seconds, records)

    def consume(self, *, records: int, seconds: float = _SECONDS_MAX) -> Moved:
        """Read from the beginning, until one of the two is reached."""
        return self._move("consume", seconds, records)

    def latencies_ms(self, action: str, *, seconds: float, rate: int = 0) -> list[float]:
        """Return how long each record took, the shortest first."""
        times = map(_times, self._run(action, seconds, rate).splitlines())
        return sorted((done_s - due_s) * 1e3 for due_s, done_s in times)

    @contextmanager
    def watch(self, *, seconds: float, rate: int) -> Iterator[Iterator[tuple[float, float]]]:
        """Give, as they come, the ``time.monotonic()`` when records were due and acknowledged."""
        with subprocess.Popen(
            self._command("watch", seconds, rate),
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        ) as process:
            assert process.stdout is not None
            try:
                yield map(_times, process.stdout)
            finally:
                process.kill()

    def _move(self, action: str, seconds: float, records: int) -> Moved:
        moved, taken_s = self._run(action, seconds, records).split()
        return Moved(int(moved), int(moved) * self.record_bytes / 1e6, float(taken_s))

    def _command(self, action: str, seconds: float, number: int) -> list[str]:
        job = (self.addresses, self.topic, self.partitions, self.record_bytes, seconds, number)
        settings = (f"{key}={value}" for key, value in self.settings.items())
        return list(map(str, ("nice", "-n", self.niceness, self.program, action, *job, *settings)))

    def _run(self, action: str, seconds: float, number: int) -> str:
        try:
            return subprocess.run(
                self._command(action, seconds, number),
                capture_output=True,
                text=True,
                timeout=seconds + _PATIENCE_S,
                check=True,
            ).stdout
        except subprocess.CalledProcessError as error:
            said = error.stderr[-1_000:].strip()
            raise BenchmarkError(f"{action} ended with {error.returncode}: {said}") from error
        except subprocess.TimeoutExpired as error:
            raise BenchmarkError(f"{action} did not end in {error.timeout:.0f} s") from error


def _times(line: str) -> tuple[float, float]:
    due_s, done_s = line.split()
    return float(due_s), float(done_s)
