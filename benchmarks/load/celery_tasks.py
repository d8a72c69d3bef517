"""A Celery worker whose task does nothing, and its producer. Prints one JSON object per round.

    python -m benchmarks.load.celery_tasks --broker ottla://HOST:PORT

A round publishes a backlog while the worker is stopped by SIGSTOP, times how the worker drains it,
and then sends tasks at a fixed rate. Each task appends its latency to a file.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from array import array
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from celery import Celery

import ottla.celery  # noqa: F401 -- registers the transport
from benchmarks.load.jobs import wait_until
from benchmarks.report import percentile

PROCESSES: Final = 4
PUBLISHERS: Final = 8
RATE: Final = 50

_BACKLOG_PER_S: Final = 1_000

app = Celery("benchmark")
app.conf.update(task_acks_late=True, task_ignore_result=True)


@app.task(name="note")
def note(file: str, due_s: float) -> None:
    """Record how late the task started."""
    with Path(file).open("ab", buffering=0) as latencies:
        latencies.write(array("d", [(time.time() - due_s) * 1000]))


def _round(worker: subprocess.Popen[bytes], file: Path, seconds: float) -> dict[str, float]:
    def wait_for(count: int) -> list[float]:
        wait_until(lambda: file.stat().st_size >= count * 8, "all tasks have run")
        found = sorted(array("d", file.read_bytes()))
        file.write_bytes(b"")
        return found

    backlog, paced = max(2, int(_BACKLOG_PER_S * seconds)), max(1, int(RATE * seconds))
    worker.send_signal(signal.SIGSTOP)
    began_s = time.monotonic()
    with ThreadPoolExecutor(PUBLISHERS) as pool:
        list(pool.map(lambda _: note.delay(str(file), 0), range(backlog)))
    published_s = time.monotonic()
    worker.send_signal(signal.SIGCONT)
    starts_ms = wait_for(backlog)  # they were due in 1970
    first_s = time.time()
    for number in range(paced):
        due_s = first_s + number / RATE
        time.sleep(max(0.0, due_s - time.time()))
        note.delay(str(file), due_s)
    latencies_ms = wait_for(paced)
    return {
        "published/s": backlog / (published_s - began_s),
        "records/s": (backlog - 1) * 1000 / (starts_ms[-1] - starts_ms[0]),
        "p50": percentile(latencies_ms, 50),
        "p99": percentile(latencies_ms, 99),
    }


def main() -> None:
    """Start the worker, warm up, and run the rounds."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", required=True)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=1.5, help="of each part of a round")
    options = parser.parse_args()
    os.environ["CELERY_BROKER_URL"] = options.broker
    command = [sys.executable, "-m", "celery", "-q", "-A", "benchmarks.load.celery_tasks", "worker"]
    command += [f"--concurrency={PROCESSES}", "--without-mingle", "--without-gossip"]
    with (
        tempfile.NamedTemporaryFile() as file,
        subprocess.Popen(command, stdout=sys.stderr) as worker,
    ):
        try:
            _round(worker, Path(file.name), options.seconds / 10)
            for _ in range(options.rounds):
                print(json.dumps(_round(worker, Path(file.name), options.seconds)), flush=True)
        finally:
            worker.send_signal(signal.SIGCONT)
            worker.terminate()


if __name__ == "__main__":
    main()
