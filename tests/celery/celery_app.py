"""A Celery application whose tasks print what happens to them."""

import json
import os
import signal
import time
from pathlib import Path

from celery import Celery
from celery.exceptions import Ignore
from celery.signals import before_task_publish

import ottla.celery  # noqa: F401

app = Celery("celery_app", broker=os.environ.get("BROKER"), backend=os.environ.get("BACKEND"))
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    task_default_queue=os.environ.get("QUEUE", "celery"),
    worker_redirect_stdouts=False,
)
app.conf.update(json.loads(os.environ.get("SETTINGS", "{}")))


def say(text):
    os.write(1, f"{text}\n".encode())


@app.task(name="echo")
def echo(text):
    say(f"echo {text}")
    return text


@app.task(name="flaky", bind=True)
def flaky(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    echo.delay("after two retries")


@app.task(name="hold", bind=True)
def hold(self):
    say(f"holding, redelivered={self.request.delivery_info['redelivered']}")
    while not Path("finish").exists():
        time.sleep(0.01)
    say("held")


@app.task(name="hold_and_retry", bind=True)
def hold_and_retry(self, name):
    if self.request.retries:
        say(f"retried {name}")
        return
    say("holding")
    while not Path("finish").exists():
        time.sleep(0.01)
    raise self.retry(exc=KeyError(name), countdown=0)


@app.task(name="poison")
def poison():
    os.kill(os.getpid(), signal.SIGKILL)


@app.task(name="fail", acks_on_failure_or_timeout=False)
def fail(key):
    return {}[key]


@app.task(name="text")
def text(size):
    return "x" * size


@app.task(name="length")
def length(value):
    return len(value)


@app.task(name="ignore")
def ignore():
    raise Ignore


@before_task_publish.connect
def kill_once(**_):
    """`$KILL` is the pool's `process` or the whole `worker`."""
    if "KILL" in os.environ and not Path("killed").exists():
        Path("killed").touch()
        say("killed before sending")
        os.kill(os.getpid() if os.environ["KILL"] == "process" else -os.getpgrp(), signal.SIGKILL)
