"""A Celery worker whose task does nothing, and its producer. Prints one JSON object per round.

    python -m benchmarks.load.celery_tasks --broker ottla://HOST:PORT

A round publishes a backlog from several threads while the worker is stopped by SIGSTOP, and times
how the worker drains it. It repeats that with one thread and ``acks_late``, and then sends tasks at
a fixed rate. Each task appends its latency to a file.
"""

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

from celery import Celery, Task

import ottla.celery  # noqa: F401 -- registers the transport
from benchmarks.load.jobs import wait_until
from benchmarks.report import percentile

PROCESSES: Final = 4
PUBLISHERS: Final = 8
RATE: Final = 50

_BACKLOG_PER_S: Final = 1_000

app = Celery("benchmark")
app.conf.update(task_ignore_result=True)


def _note(file: str, due_s: float) -> None:
    """Record how late the task started."""
    with Path(file).open("ab", buffering=0) as latencies:
        latencies.write(array("d", [(time.time() - due_s) * 1000]))


note = app.task(name="note")(_note)
note_late = app.task(name="note_late", acks_late=True)(_note)


def _round(worker: subprocess.Popen[bytes], file: Path, seconds: float) -> dict[str, float]:
    def wait_for(count: int) -> list[float]:
        wait_until(lambda: file.stat().st_size >= count * 8, "all tasks have run")
        found = sorted(array("d", file.read_bytes()))
        file.write_bytes(b"")
        return found

    def publish_and_drain(task: Task, threads: int, count: int) -> tuple[float, float]:
        def publish(_: int) -> None:
            for _ in range(count):
                task.delay(str(file), 0)

        worker.send_signal(signal.SIGSTOP)
        began_s = time.monotonic()
        with ThreadPoolExecutor(threads) as pool:
            list(pool.map(publish, range(threads)))
        took_s = time.monotonic() - began_s
        worker.send_signal(signal.SIGCONT)
        starts_ms = wait_for(threads * count)  # they were due in 1970
        return len(starts_ms) / took_s, (len(starts_ms) - 1) * 1000 / (starts_ms[-1] - starts_ms[0])

    backlog, paced = max(PUBLISHERS, int(_BACKLOG_PER_S * seconds)), max(1, int(RATE * seconds))
    published, ran = publish_and_drain(note, PUBLISHERS, backlog // PUBLISHERS)
    published_alone, ran_late = publish_and_drain(note_late, 1, backlog // 2)
    first_s = time.time()
    for number in range(paced):
        due_s = first_s + number / RATE
        time.sleep(max(0.0, due_s - time.time()))
        note.delay(str(file), due_s)
    latencies_ms = wait_for(paced)
    return {
        "published/s": published,
        "published alone/s": published_alone,
        "records/s": ran,
        "late records/s": ran_late,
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
