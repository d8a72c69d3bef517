"""Ottla from another directory or commit, or on another interpreter.

A version's import path is a directory with two links: ``ottla`` to that version's package, and
``benchmarks`` to the working tree's. So the same load programs run with each version's client.
"""

import shlex
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from benchmarks.load.tool import BenchmarkError
from benchmarks.systems.ottla_brokers import Ottla
from compat.installation import ROOT
from ottla.common.config.brokers.listeners import REPLICATION_LISTEN

_COMMITS: Final = ROOT / "build" / "bench-compare"
"""Unpacked commits stay here, with their bytecode."""
_PROBE: Final = """\
import platform, grpc, ottla
print(f"Ottla {ottla.__version__}, Python {platform.python_version()}")
"""


def ottla_of(name: str, source: str, python: str | None, directory: Path) -> type[Ottla]:
    """Return the system for a directory or a commit. Raises :exc:`BenchmarkError`."""
    links = directory / f"path-{name}"
    links.mkdir()
    (links / "ottla").symlink_to(_package(source))
    for ours in ("benchmarks", "compat"):
        (links / ours).symlink_to(ROOT / ours)
    variables = (f"PYTHONPATH={links}", "PYTHONSAFEPATH=1", "PYTHONDONTWRITEBYTECODE=")
    command = ("env", *variables, *(shlex.split(python) if python else [sys.executable]))
    found = _output(*command, "-c", _PROBE, failure=f"{python or 'Python'} cannot import {source}")
    # Otherwise the first round would include the compilation.
    compile_all = ("-m", "compileall", "-q", "-j0", f"{links}/ottla/")
    _output(*command, *compile_all, failure=f"{source} does not compile")
    version = f"{source} ({found.decode().strip()})"
    help_command = ("-m", "ottla", "settings", "--brokers")
    settings = _output(*command, *help_command, failure=f"{source} lists no settings").decode()
    attributes = {"name": name, "version": version, "python": command}
    return type(
        name, (Ottla,), attributes | {"has_replication_port": REPLICATION_LISTEN in settings}
    )


def _package(source: str) -> Path:
    if (package := Path(source) / "ottla").is_dir():
        return package.resolve()
    failure = f"{source} is neither a directory that contains ottla/ nor a commit"
    git = ("git", "-C", str(ROOT))
    commit = _output(*git, "rev-parse", "--verify", f"{source}^{{commit}}", failure=failure)
    package = _COMMITS / commit.decode().strip()
    if not package.exists():
        _COMMITS.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=_COMMITS) as unpacked:
            archive = f"{unpacked}/ottla.tar"
            failure = f"commit {source} could not be unpacked"
            _output(*git, "archive", "-o", archive, package.name, "ottla", failure=failure)
            _output("tar", "xf", archive, "-C", unpacked, failure=failure)
            Path(unpacked, "ottla").rename(package)
    return package


def _output(*command: str, failure: str) -> bytes:
    try:
        return subprocess.run(command, capture_output=True, check=True).stdout
    except subprocess.CalledProcessError as error:
        said = (error.stderr + error.stdout).decode(errors="replace").strip()
        raise BenchmarkError(f"{failure}: {said[-1_000:]}") from error
    except OSError as error:
        raise BenchmarkError(f"{failure}: {error}") from error
