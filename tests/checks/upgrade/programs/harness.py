"""What the programs beside this share: a broker, and waiting."""

import json
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager

OTTLA = [sys.executable, "-m", "ottla"]
DEFAULTS = {
    "grpc.listen": "127.0.0.1:0",
    "http.listen": "127.0.0.1:0",
    "listeners": "PLAINTEXT://127.0.0.1:0",
    "schema.registry.listen": "127.0.0.1:0",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "2",
    "transaction.state.log.num.partitions": "2",
}


@contextmanager
def running(*words):
    """Run a command that serves, and yield its ready line."""
    with subprocess.Popen([*OTTLA, *words], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield json.loads(process.stdout.readline())
        finally:
            process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 0


@contextmanager
def broker(settings=()):
    words = [f"--set={key}={value}" for key, value in (DEFAULTS | dict(settings)).items()]
    with tempfile.TemporaryDirectory() as data:
        with running("broker", "--json", "--data", data, *words) as ready:
            yield ready


def until(condition, seconds=60):
    """Return the first true value of ``condition()``."""
    end = time.monotonic() + seconds
    while not (value := condition()):
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.05)
    return value


@contextmanager
def raises(kind):
    try:
        yield
    except kind:
        return
    raise AssertionError(f"no {kind}")
