"""Keeps a worker running. Its keeper imports the application once, and forks each new worker.

    python -m tests.checks.task_results.workers APPLICATION ARGUMENT...

A byte on standard input is a signal for the worker. The keeper and the worker end with that input.
"""

import os
import select
import signal
import subprocess
import sys
from contextlib import suppress
from importlib import import_module
from pathlib import Path


class Keeper:
    def __init__(self, application, name, *arguments):
        self.name = f"{application}-{name}-{arguments[0].partition(',')[0]}"
        self.log = Path(f"{self.name}.log")
        command = [sys.executable, "-u", "-m", __spec__.name, application, name, *arguments]
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True
            )

    @property
    def has_started(self):
        assert self._process.poll() is None, self.log.read_text()
        text = self.log.read_text()
        return " ready." in text or "Running the tasks" in text

    def signal(self, number):
        os.write(self._process.stdin.fileno(), bytes([number]))

    def close(self):
        self._process.stdin.close()
        self._process.wait()


def _watch(pid):
    """Return whether the worker has ended and needs a successor."""
    while not os.waitpid(pid, os.WNOHANG)[0]:
        if select.select([0], [], [], 0.1)[0]:
            if not (number := os.read(0, 1)):
                return False
            os.kill(pid, number[0])
    return True


def _keep(application, *arguments):
    work, is_needed = import_module(f"tests.checks.task_results.{application}_app").work, True
    while is_needed:
        if not (pid := os.fork()):
            os.setpgid(0, 0)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            work(*arguments)
            return
        is_needed = _watch(pid)
        with suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGKILL)


if __name__ == "__main__":
    _keep(*sys.argv[1:])
