"""Runs worker programs as processes, and waits for what they write to a file."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

from ottla.client.blocking import Consumer
from tests.support.polling import wait_until

PATIENCE_S = 30
LINE_BUFFERED = str(Path(__file__).parent / "line_buffered")


class Program:
    def __init__(self, process, output):
        self.process, self.output = process, output

    def wait_for(self, text, count=1):
        wait_until(lambda: self.output.read_text().count(text) >= count, self.output.read_text)

    def end(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        return self.process.wait(PATIENCE_S)


@contextmanager
def running(directory, *arguments, **environment):
    """Run Python in a directory. All programs of one directory append to the same output."""
    output = directory / "output"
    environment = {**os.environ, "C_FORCE_ROOT": "1", **environment}
    path = os.pathsep.join(filter(None, [LINE_BUFFERED, environment.get("PYTHONPATH")]))
    with (
        output.open("ab") as file,
        subprocess.Popen(
            [sys.executable, *arguments],
            cwd=directory,
            env={**environment, "PYTHONPATH": path},
            stdout=file,
            stderr=file,
            process_group=0,
        ) as process,
    ):
        try:
            yield Program(process, output)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def dead_letters(address, queue, count):
    """Return the value and the cause of the first dead letters."""
    with Consumer(f"dlq.{queue}", bootstrap_servers=address, auto_offset_reset="earliest") as dead:
        records = [dead.getone() for _ in range(count)]
    return [(each.value, dict(each.headers)["__dlq.errors.message"].decode()) for each in records]
