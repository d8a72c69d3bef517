"""What really happened, in a file of the run's directory that all its processes append to.

| event                           | written by   | detail                 |
| ------------------------------- | ------------ | ---------------------- |
| sent                            | any sender   |                        |
| started                         | the task     | what it received       |
| returned                        | the task     | its value              |
| raised (finally), faltered      | the task     | the exception's class  |
| died                            | the task     | its process or worker  |
| errback                         | the callback |                        |
| dead, resent, discarded         | the operator | the letter's cause     |
| revoked, removed                | the operator | the end                |
"""

import json
import os
import signal
import socket
import sys
import time
import zlib
from pathlib import Path
from typing import Any

from msgspec import Struct

from tests.checks.task_results.plans import LARGE_BYTES, TOO_LARGE_BYTES

FILE = Path("record.jsonl")
FAULTS = Path("faults")
"""Exists in a run with faults."""
HOLD = Path("hold")
"""While it exists, tasks do not return."""


class PlannedError(Exception):
    pass


class Entry(Struct, frozen=True):
    id: str
    event: str
    detail: Any = None
    at_s: float = 0


def note(name, event, detail=None):
    with FILE.open("ab", buffering=0) as file:
        file.write(json.dumps([name, event, detail, round(time.time(), 3)]).encode() + b"\n")


class Reader:
    def __init__(self):
        self.entries, self._position = [], 0
        FILE.touch()

    def take(self):
        """Return the new entries."""
        with FILE.open("rb") as file:
            file.seek(self._position)
            lines = file.read().split(b"\n")[:-1]
        self._position += sum(len(line) + 1 for line in lines)
        self.entries += (new := [Entry(*json.loads(line)) for line in lines])
        return new


def is_first(name):
    """Return whether no process has asked with this name before."""
    try:
        Path("marks", name).touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


def is_mended(step):
    """Whether the operator has fixed the cause of a step's dead letter."""
    return Path("marks", f"{step.id} mended").exists()


def short(value):
    """Replace the padding of large values by its length."""
    if isinstance(value, list | tuple):
        return [short(each) for each in value]
    if isinstance(value, str) and value.endswith(" "):
        return f"{value.rstrip()}+{len(value)}"
    return value


def finish(step, received=()):
    """Return a step's value, which depends on what it received."""
    while HOLD.exists():
        time.sleep(0.05)
    value = f"{step.id}:{zlib.crc32(repr(_without_added(short(received))).encode()):x}"
    sizes = {"returns much": LARGE_BYTES, "returns too much": TOO_LARGE_BYTES}
    value = value.ljust(sizes.get(step.end, 0))
    note(step.id, "returned", short(value))
    return object() if step.end == "returns an object" else value


ADDED = "added "
"""Begins the value of a task that was added to a chord, whose place in the header is not fixed."""


def _without_added(values):
    kept = (each for each in values if not str(each).startswith(ADDED))
    return [_without_added(each) if isinstance(each, list) else each for each in kept]


def die(name, victim="process"):
    note(name, "died", victim)
    os.kill(0 if victim == "worker" else os.getpid(), signal.SIGKILL)  # 0 is the process group


class _Countdown:
    """A profiler that kills before one of its thread's writes to a socket."""

    def __init__(self, step):
        self.step, self._left = step, step.writes

    def __call__(self, frame, event, function):
        if event == "c_call" and function.__name__ in {"send", "sendall", "sendmsg"}:
            self._left -= isinstance(function.__self__, socket.socket)
            if self._left < 0:
                die(self.step.id, self.step.victim)


def begin(step, received=()):
    note(step.id, "started", short(received))
    is_doomed = step.victim and FAULTS.exists() and is_first(f"{step.id} doomed")
    if is_doomed or step.end == "always dies late":
        sys.setprofile(_Countdown(step))


def end(**_):
    """A doomed task that made fewer writes dies now, before its job is acknowledged."""
    if isinstance(countdown := sys.getprofile(), _Countdown):
        die(countdown.step.id, countdown.step.victim)
