"""The Celery application of all scenarios. Its tasks append what they see to a journal."""

import json
import os
import pickle
import signal
import time
from hashlib import sha256
from pathlib import Path

from celery import Celery, shared_task
from celery.exceptions import Reject
from kombu.common import Broadcast

import ottla.celery  # noqa: F401 -- registers ottla://

JOURNAL = Path("journal")


def create(settings):
    application = Celery("shop", set_as_current=False)
    application.conf.update(settings)
    if name := settings.get("broadcast_queue"):  # each process has a queue of its own
        application.conf.task_queues = [Broadcast(name)]
    return application


if "CELERY_SETTINGS_FILE" in os.environ:
    app = create(pickle.loads(Path(os.environ["CELERY_SETTINGS_FILE"]).read_bytes()))


def write(task, label, **facts):
    entry = {"label": label, "worker": task.request.hostname, "time": time.time(), **facts}
    with JOURNAL.open("ab", buffering=0) as journal:
        journal.write(json.dumps(entry).encode() + b"\n")


def is_first_time(label):
    path = Path(f"seen-{label}")
    try:
        path.touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


@shared_task(name="note", bind=True)
def note(self, label):
    write(self, label)
    return label


@shared_task(name="describe", bind=True)
def describe(self, label, *args, **kwargs):
    request, text = self.request, repr((args, kwargs))
    write(
        self,
        label,
        arguments=text if len(text) < 500 else sha256(text.encode()).hexdigest(),
        delivery={key: value or None for key, value in request.delivery_info.items()},
        header=request.get("tenant"),
    )


@shared_task(name="hold", bind=True)
def hold(self, label):
    write(self, label)
    while not Path("release").exists():
        time.sleep(0.02)
    return label


@shared_task(name="flaky", bind=True)
def flaky(self, label):
    write(self, label, retries=self.request.retries)
    if self.request.retries < 2:
        raise self.retry(countdown=0.2)
    self.app.send_task("note", [f"sent by {label}"])


@shared_task(name="crash_once", bind=True)
def crash_once(self, label):
    write(self, label)
    if is_first_time(label):
        os.kill(os.getpid(), signal.SIGKILL)


@shared_task(name="reject_once", bind=True)
def reject_once(self, label, requeue):
    write(self, label)
    if is_first_time(label):
        raise Reject("not now", requeue=requeue)


@shared_task(name="add")
def add(left, right):
    return left + right


@shared_task(name="total")
def total(numbers):
    return sum(numbers)


@shared_task(name="fail")
def fail(*_):
    raise LookupError("no such order")
