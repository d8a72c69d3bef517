"""Runs a scenario in a process of its own, and ends whatever it has started."""

import json
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from tests.support.repository import ROOT

OLDEST = Path(sys.prefix) / "oldest-celery"
"""Celery 5.6 and its kombu, from ``scripts/setup-celery``."""
LOG_LINES_SHOWN = 25


def play(scenario, broker, directory, libraries=None):
    """Return the scenario's observations. The test fails if the scenario does not finish."""
    path = os.pathsep.join(map(str, filter(None, [libraries, ROOT])))
    with (
        (directory / "scenario.log").open("wb") as log,
        subprocess.Popen(
            [sys.executable, "-m", "tests.checks.comparison.stage", scenario, broker.url],
            cwd=directory,
            env={**os.environ, "PYTHONPATH": path, "OTTLA_PROFILE": ""},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
            text=True,
            process_group=0,
        ) as process,
    ):
        try:
            for line in process.stdout:
                method, *arguments = json.loads(line)
                process.stdin.write(json.dumps(getattr(broker, method)(*arguments)) + "\n")
                process.stdin.flush()
            status = process.wait()
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
    if status != 0:
        pytest.fail(f"{scenario} failed on {broker.url}\n{logs(directory)}", pytrace=False)
    return json.loads((directory / "outcome").read_text())


def logs(directory):
    return "\n".join(
        line
        for path in sorted(directory.glob("*.log"))
        for line in (f"--- {path}", *path.read_text().splitlines()[-LOG_LINES_SHOWN:])
    )
