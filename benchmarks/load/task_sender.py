"""Sends tasks from one thread of a new process, and prints what that cost as a JSON object.

    python -m benchmarks.load.task_sender celery|django URL COUNT

With ``memory://``, nothing leaves the process, which shows the framework's own cost.
"""

import json
import os
import statistics
import sys
import time
from collections.abc import Callable
from importlib import import_module
from pathlib import Path

from benchmarks import processes


def _welcome(email: str) -> None:
    """Do nothing."""


def _celery(url: str) -> Callable[[str], object]:
    if url.startswith("ottla:"):
        import_module("ottla.celery")
    app = import_module("celery").Celery(broker=url, task_default_queue="sent")
    return app.task(name="welcome")(_welcome).delay


def _django(url: str) -> Callable[[str], object]:
    scheme, _, address = url.partition("://")
    entry = {"BACKEND": "ottla.django.OttlaBackend", "OPTIONS": {"bootstrap_servers": address}}
    if scheme == "memory":
        entry = {"BACKEND": "django.tasks.backends.dummy.DummyBackend"}
    import_module("django.conf").settings.configure(TASKS={"default": entry})
    import_module("django").setup()
    return import_module("benchmarks.load.django_task").welcome.enqueue


def main() -> None:
    """Measure. CPU times include child processes."""
    framework, url, count = sys.argv[1:]
    send = {"celery": _celery, "django": _django}[framework](url)
    send("ada@example.com")
    first_s = time.process_time()
    children = processes.descendants(os.getpid())
    first_s += processes.cpu_s(children)
    family, latencies_s = [os.getpid(), *children], []
    before_s = processes.cpu_s(family)
    for _ in range(int(count)):
        began_s = time.perf_counter()
        send("ada@example.com")
        latencies_s.append(time.perf_counter() - began_s)
    figures = {
        "first ms": first_s * 1000,
        "task ms": (processes.cpu_s(family) - before_s) * 1000 / int(count),
        "p50": statistics.median(latencies_s) * 1000,
        "threads": len(list(Path("/proc/self/task").iterdir())),
        "processes": len(family),
    }
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
