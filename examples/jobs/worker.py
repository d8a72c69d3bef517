"""Run the jobs of the queue ``thumbnails``, four at a time, until Ctrl-C or SIGTERM.

python examples/jobs/worker.py [BOOTSTRAP]
"""

import sys
from dataclasses import dataclass

from ottla.client.blocking import Job, Worker


@dataclass
class Thumbnail:
    """A job: the image to scale, and its new width."""

    image: str
    width: int


def render(thumbnail: Thumbnail, job: Job) -> None:
    """Do one job. If this raises, the job is retried after a back-off."""
    if thumbnail.width <= 0:
        job.reject("the width must be positive")  # a dead letter at once, without retries
    print(f"scaled {thumbnail.image} to {thumbnail.width} pixels", flush=True)


if __name__ == "__main__":
    bootstrap = sys.argv[1] if sys.argv[1:] else "127.0.0.1:7092"
    Worker("thumbnails", render, bootstrap_servers=bootstrap, slots=4).run()
