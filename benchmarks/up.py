"""``ottla up`` with three brokers, as a user starts it."""

import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from benchmarks.load.tool import BenchmarkError


class Up(NamedTuple):
    """A cluster that is ready."""

    bootstrap: str
    pids: list[int]
    """Of the brokers."""
    supervisor: int


@contextmanager
def up(directory: Path) -> Iterator[Up]:
    """Start it with new data and free ports."""
    ports = [f"--{protocol}-port=0" for protocol in ("grpc", "kafka", "http")]
    with (
        tempfile.TemporaryDirectory(dir=directory) as data,
        subprocess.Popen(
            [Path(sys.executable).parent / "ottla", "up", "--json", "--data", data, *ports],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        ) as process,
    ):
        try:
            assert process.stdout is not None
            if not (line := process.stdout.readline()):
                raise BenchmarkError("`ottla up` did not start; run it to see why")
            ready = json.loads(line)
            yield Up(ready["bootstrap"], [each["pid"] for each in ready["brokers"]], process.pid)
        finally:
            process.terminate()
