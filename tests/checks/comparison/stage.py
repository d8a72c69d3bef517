"""What a scenario uses. It runs in a process of its own, and cannot tell which broker it has.

    python -m tests.checks.comparison.stage MODULE.SCENARIO BROKER_URL

The observations go to the file ``outcome``. A line on standard output is a call of the broker.
"""

import faulthandler
import json
import os
import pickle
import signal
import subprocess
import sys
import time
from collections import Counter
from importlib import import_module
from pathlib import Path

from tests.checks.comparison import application
from tests.support.polling import wait_until

PATIENCE_S = 60
"""For what must happen, also across a change of leader on a busy machine."""

STALL_MAX_S = 300
"""A scenario that observes nothing for this long is ended, with its stacks in the log."""

QUIET_S = 1.5
"""For what must not happen."""

REPLY_TIMEOUT_S = 20
"""For remote control, which returns earlier if it is given the number of replies."""


class Stage:
    def __init__(self, url):
        self.url = url
        self.outcome = {}
        self._programs = 0

    def app(self, **settings):
        """Return an application. Programs that are started for it have the same settings."""
        app = application.create({"broker_url": self.url, **settings})
        app.settings = {"broker_url": self.url, **settings}
        return app

    def celery(self, app, *arguments):
        """Start Celery's command line. Its output is in the file ``process.log``."""
        self._programs += 1
        settings = Path(f"settings-{self._programs}")
        settings.write_bytes(pickle.dumps(app.settings))
        log = Path(f"{self._programs}-{arguments[0]}.log")
        with log.open("wb") as output:
            process = subprocess.Popen(
                [sys.executable, "-u", "-m", "celery", "-A", application.__name__, *arguments],
                env={**os.environ, "CELERY_SETTINGS_FILE": str(settings), "C_FORCE_ROOT": "1"},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        process.log = log
        return process

    def command(self, app, *arguments):
        """Return the exit status and the words of a command's output."""
        process = self.celery(app, *arguments)
        return [process.wait(PATIENCE_S), " ".join(process.log.read_text().split())]

    def worker(self, app, *arguments, name="one"):
        """Start a worker with one pool process, and wait until it is ready."""
        options = ("-n", f"{name}@shop", "-c", "1", "-l", "info")
        process = self.celery(app, "worker", *options, *arguments)
        self.wait_for_log(process, f"{name}@shop ready.")
        return process

    def controlled_worker(self, app, *arguments, name="one"):
        """Start a worker that gets the next command. On Redis, it subscribes after it is ready."""
        process = self.worker(app, *arguments, name=name)
        if self.url.startswith("redis"):
            self.until(lambda: app.control.ping([f"{name}@shop"]), "the worker's subscription")
        return process

    def stop(self, *workers):
        """Return the exit statuses of a warm shutdown."""
        for worker in workers:
            worker.terminate()
        return [worker.wait(PATIENCE_S) for worker in workers]

    def disturb(self, topic="celery"):
        """Have the leader of a topic killed or paused, if this run has a fault."""
        self.call("disturb", topic)

    def call(self, method, *arguments):
        """Return the result of a method in :mod:`tests.checks.comparison.brokers`."""
        sys.stdout.write(json.dumps([method, *arguments]) + "\n")
        sys.stdout.flush()
        return json.loads(sys.stdin.readline())

    def see(self, name, value):
        assert name not in self.outcome
        self.outcome[name] = value
        signal.alarm(STALL_MAX_S)

    def error_of(self, function, *arguments, **options):
        """Return the name of the exception that a call raises, or ``None``."""
        try:
            function(*arguments, **options)
        except Exception as error:  # noqa: BLE001 -- it is the observation
            return type(error).__name__
        return None

    def until(self, condition, what):
        return wait_until(condition, what, timeout_s=PATIENCE_S, interval_s=0.05)

    def wait_for_log(self, process, text, count=1):
        def is_logged():
            has_exited = process.poll() is not None
            is_there = process.log.read_text().count(text) >= count
            assert is_there or not has_exited, f"{process.log} ended without {text!r}"
            return is_there

        self.until(is_logged, f"{text!r} in {process.log}")

    def journal(self, label=None):
        text = application.JOURNAL.read_text() if application.JOURNAL.exists() else ""
        entries = map(json.loads, text.split("\n")[:-1])
        return [each for each in entries if label in {None, each["label"]}]

    def wait_for(self, *labels):
        """Wait until tasks with these labels have started; a repeated label counts."""
        wanted = Counter(labels)
        self.until(lambda: wanted <= self._counts(), f"the tasks {sorted(wanted)}")

    def runs(self):
        """Return how often each label has started, after waiting for those that should not."""
        time.sleep(QUIET_S)
        return dict(self._counts())

    def release(self):
        """Let the tasks ``hold`` return."""
        Path("release").touch()

    def _counts(self):
        return Counter(each["label"] for each in self.journal())


def inspect(app, replies=1, **options):
    return app.control.inspect(timeout=REPLY_TIMEOUT_S, limit=replies, **options)


def send(app, task, *labels, **options):
    return [app.send_task(task, [label], **options) for label in labels]


def numbered(name, count):
    return [f"{name} {number:03}" for number in range(count)]


if __name__ == "__main__":
    module, _, function = sys.argv[1].partition(".")
    faulthandler.register(signal.SIGALRM, chain=True)
    signal.alarm(STALL_MAX_S)
    stage = Stage(sys.argv[2])
    getattr(import_module(f"tests.checks.comparison.scenarios.{module}"), function)(stage)
    Path("outcome").write_text(json.dumps(stage.outcome))
