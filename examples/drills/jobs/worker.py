"""A worker that notes each attempt in a ledger file.

python examples/drills/jobs/worker.py LEDGER [BOOTSTRAP]
"""

import os
import signal
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from ottla.client.blocking import Job, Worker

QUEUE = "thumbnails"
ATTEMPTS = 8


@dataclass
class Thumbnail:
    """A job. Its kind says how it behaves."""

    number: int
    kind: Literal["plain", "flaky", "busy", "delayed", "broken", "poisonous"]
    due_s: float = 0


def render(thumbnail: Thumbnail, job: Job) -> None:
    """Pretend to work, or fail in the way that the job's kind says."""
    note(thumbnail, "started")
    if thumbnail.kind == "poisonous":
        os.kill(os.getpid(), signal.SIGKILL)  # as when the kernel runs out of memory
    if thumbnail.kind == "broken":
        raise ValueError(f"image {thumbnail.number} is damaged")
    if thumbnail.kind == "flaky" and job.attempt == 1:
        raise ConnectionError("the image store did not respond")
    if thumbnail.kind == "busy" and job.attempt == 1:
        job.retry(after=1)
    time.sleep(0.005)
    note(thumbnail, "done")


def note(thumbnail: Thumbnail, event: str) -> None:
    """Append a line that survives the death of this process."""
    with Path(sys.argv[1]).open("a") as ledger:
        ledger.write(f"{thumbnail.number} {event} {time.time()}\n")


if __name__ == "__main__":
    bootstrap = sys.argv[2] if sys.argv[2:] else "127.0.0.1:7092"
    Worker(QUEUE, render, bootstrap_servers=bootstrap, slots=4).run()
