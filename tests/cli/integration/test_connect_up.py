"""``ottla connect up`` keeps a worker running, and restarts what fails.

Java is a program of these tests, which answers as Kafka Connect does; ``make demo-cdc`` runs the
real one.
"""

import hashlib
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from ottla.testing.broker_process import free_port
from ottla.tools.connect.jars import LOCK, InstalledJars
from ottla.tools.connect.plugin import plugin_directory
from ottla.tools.connect.worker import CONNECT_STOP_TIMEOUT_MS
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.slow]

JAVA = f"""#!/bin/sh
if [ "$1" = -version ]; then echo 'openjdk version "25"' >&2; exit; fi
cd {ROOT} && exec {sys.executable} -m tests.tools.connect.fake_java "$@"
"""


@pytest.fixture
def up(tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    java = tmp_path / "java" / "bin" / "java"
    java.parent.mkdir(parents=True)
    java.write_text(JAVA)
    java.chmod(0o755)
    jars = hashlib.sha256(LOCK.read_bytes()).hexdigest()[:16]
    installed = InstalledJars(tmp_path / "cache" / "ottla" / "connect" / jars)
    installed.directory.mkdir(parents=True)
    plugin_directory(installed).mkdir()
    directories = {
        "JAVA_HOME": str(tmp_path / "java"),
        "XDG_CACHE_HOME": str(tmp_path / "cache"),
        "XDG_DATA_HOME": str(tmp_path / "data"),
    }
    with socket.create_server(("127.0.0.1", 0)) as broker:
        kafka = f"127.0.0.1:{broker.getsockname()[1]}"
        command = ["connect", "up", "--kafka", kafka, "--port", str(free_port()), "--json"]
        with subprocess.Popen(
            [sys.executable, "-m", "ottla", *command],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, **directories},
        ) as running:
            yield running
            running.kill()


@pytest.mark.slow
def test_failed_task_and_killed_worker_are_started_again(up: subprocess.Popen[str]) -> None:
    assert up.stdout is not None
    assert up.stderr is not None
    ready = json.loads(up.stdout.readline())

    assert up.stderr.readline() == "shop failed: no such slot; restarting in 5 s\n"
    assert up.stderr.readline() == "POST /connectors/shop/tasks/0/restart\n"
    os.kill(ready["pid"], signal.SIGKILL)
    assert up.stderr.readline() == "Kafka Connect was killed by SIGKILL; restarting it\n"
    # The new worker's task has failed as well: for the second time.
    assert up.stderr.readline() == "shop failed: no such slot; restarting in 10 s\n"
    up.send_signal(signal.SIGINT)
    assert up.wait() == 0
    with pytest.raises(ProcessLookupError):
        os.kill(ready["pid"], 0)


def test_second_interrupt_kills_a_worker_that_does_not_stop(up: subprocess.Popen[str]) -> None:
    assert up.stdout is not None
    assert up.stderr is not None
    worker = json.loads(up.stdout.readline())["pid"]
    os.kill(worker, signal.SIGUSR1)
    up.send_signal(signal.SIGINT)
    assert "stopping\n" in up.stderr

    up.send_signal(signal.SIGINT)

    assert up.wait(CONNECT_STOP_TIMEOUT_MS / 1000 / 2) == 130
    with pytest.raises(ProcessLookupError):
        os.kill(worker, 0)
