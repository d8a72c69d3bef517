"""Clients of several languages log in with each mechanism, over TLS."""

import os
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from compat.installation import CACHE, ROOT, python_of
from compat.results import CaseResult
from compat.secured import PASSWORD, USER
from compat.suites.scenarios import run_scenario
from compat.suites.suite import Run, Suite
from compat.targets import Shape

CLIENTS: Final = ROOT / "compat" / "clients"
TIME_LIMIT_S: Final = 240.0


def _given(run: Run) -> Path:
    """Write what the programs need to know."""
    logins = run.target.logins
    assert logins is not None, "the cluster is secured"
    path = run.directory / "logins.properties"
    given = {
        **logins.bootstrap,
        "ca": logins.certificates / "ca.pem",
        "certificate": logins.certificates / "client.pem",
        "key": logins.certificates / "client-key.pem",
        "user": USER,
        "password": PASSWORD,
        "provider": logins.provider.url("token"),
        "token": logins.provider.token(),
    }
    path.write_text("".join(f"{key}={value}\n" for key, value in given.items()))
    return path


def _programs(given: Path) -> dict[str, Sequence[str | Path]]:
    # Node looks for packages beside the program, so the program goes to the packages.
    copy = CACHE / "node-clients" / "scenarios"
    (copy / "logins").mkdir(parents=True, exist_ok=True)
    shutil.copy(CLIENTS / "steps.mjs", copy)
    shutil.copy(CLIENTS / "logins" / "kafkajs.mjs", copy / "logins")
    jars = f"{CACHE}/java-clients/jars/*"
    quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
    classpath = f"{jars}{os.pathsep}{CACHE}/java-programs"
    python = python_of("python-clients")
    return {
        "python": (python, "-m", "compat.clients.logins.python_clients", given),
        "kafkajs": ("node", copy / "logins" / "kafkajs.mjs", given),
        "java": ("java", "-Xmx256m", quiet, "-cp", classpath, "Login", given),
        "tools": (CLIENTS / "logins" / "tools.sh", given, jars),
    }


def cases(run: Run) -> Iterator[CaseResult]:
    """Run one program after another."""
    for name, program in _programs(_given(run)).items():
        if run.wants(name):
            yield from run_scenario(run, program, name)


SUITE: Final = Suite(
    name="logins",
    title="Clients of four languages log in, with passwords, tokens and certificates",
    needs=("python-clients", "node-clients", "java-programs"),
    cases=cases,
    shape=Shape(is_secured=True),
    in_quick=False,
    targets=frozenset({"ottla"}),
)
