"""The latest release of Ottla, taken from the history of this repository.

A release runs the code of its commit with the dependency versions that the commit pinned. Its
environment is a thin layer over the one that runs the tests: pip installs only the packages whose
pins differ, so the usual cost is a second or two. Code and environment stay in ``.releases/``; two
runs that need the same release at the same time wait for each other.

A copy of the files alone, or a shallow clone, does not have that commit.
"""

import fcntl
import os
import shutil
import subprocess
import sys
import sysconfig
import tomllib
import venv
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.support.repository import ROOT

INSTALLED: Final = ROOT / ".releases"
FILES: Final = ("ottla", "pyproject.toml", "constraints.txt")


class InstallationError(Exception):
    """The dependencies of a release could not be installed."""


class UnavailableError(Exception):
    """The history or the package index is unavailable, so the release cannot be run here."""


@dataclass(frozen=True, slots=True)
class Release:
    """A version that users have, and the commit that it was made from."""

    version: str
    commit: str
    metadata_level: int
    """The highest level that it reads; its new clusters start there."""

    def __str__(self) -> str:
        return self.version

    @property
    def directory(self) -> Path:
        """Its files; its environment is in ``.venv`` there."""
        return INSTALLED / self.version

    @property
    def python(self) -> Path:
        """The interpreter that imports it."""
        return self.directory / ".venv" / "bin" / "python"

    def install(self) -> None:
        """Make the release ready to run; :exc:`UnavailableError`, :exc:`InstallationError`."""
        INSTALLED.mkdir(exist_ok=True)
        ready = self.directory / ".ready"
        # The layer is only right for the environment that it was made over.
        made_for = f"{self.commit}\n{sys.prefix}\n{(ROOT / 'constraints.txt').read_text()}"
        with (INSTALLED / f"{self.version}.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not ready.exists() or ready.read_text() != made_for:
                self._check_out()
                self._make_environment()
                self._install_dependencies()
                ready.write_text(made_for)

    def _check_out(self) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)
        if shutil.which("git") is None:
            raise UnavailableError(
                f"Ottla {self} is commit {self.commit}, and git is not installed"
            )
        archive = subprocess.run(
            ["git", "-C", ROOT, "archive", self.commit, *FILES],
            capture_output=True,
            check=False,
        )
        if archive.returncode:
            raise UnavailableError(
                f"Ottla {self} is commit {self.commit}, which is not in this clone "
                f"({archive.stderr.decode().strip()}). Clone without --depth, or run "
                "'git fetch --unshallow'"
            )
        self.directory.mkdir()
        subprocess.run(["tar", "x", "-C", self.directory], input=archive.stdout, check=True)

    def _make_environment(self) -> None:
        environment = self.directory / ".venv"
        venv.create(environment, symlinks=True)
        (packages,) = environment.glob("lib/python*/site-packages")
        # Python does not read the .pth files of these directories, so the editable installation
        # of the working tree stays invisible.
        (packages / "release.pth").write_text(
            f"{self.directory}\n{sysconfig.get_path('purelib')}\n"
        )

    def _install_dependencies(self) -> None:
        if _pins(self.directory) <= _pins(ROOT):
            return  # pip takes seconds to find that out
        project = tomllib.loads((self.directory / "pyproject.toml").read_text())["project"]
        pip = [self.python, "-m", "pip", "install", "--disable-pip-version-check"]
        done = subprocess.run(
            [*pip, "--no-warn-conflicts", "-c", "constraints.txt", *project["dependencies"]],
            cwd=self.directory,
            env=_without_path(os.environ),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        if done.returncode and "(from versions: none)" in done.stdout:
            raise UnavailableError(f"Ottla {self} needs packages, and the index is unreachable")
        if done.returncode:
            raise InstallationError(
                f"Ottla {self} could not be installed in {self.directory}:\n{done.stdout}"
            )


def _pins(directory: Path) -> set[str]:
    lines = (directory / "constraints.txt").read_text().splitlines()
    return {line for line in lines if not line.startswith("#")}


def _without_path(environment: Mapping[str, str]) -> dict[str, str]:
    """Leave out the variable that would make the release import the working tree."""
    return {key: value for key, value in environment.items() if key != "PYTHONPATH"}


LATEST: Final = Release("0.8.0", "c9e2d78ff97de9caf66f1441026ecaef0d9ff134", 8)
"""The working tree runs beside this release, and keeps its public surface."""
