"""The released versions of Ottla, taken from the history of this repository.

A release runs the code of its commit with the dependency versions that the commit pinned. Its
environment is a thin layer over the one that runs the tests: pip installs only the packages whose
pins differ, so the usual cost is a second or two. Code and environment stay in ``.releases/``; two
runs that need the same release at the same time wait for each other.

A copy of the files alone, or a shallow clone, does not have those commits.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import sys
import sysconfig
import tomllib
import venv
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Final

from ottla.config.listeners import REPLICATION_LISTEN
from ottla.testing.broker_process import Child

REPOSITORY: Final = Path(__file__).parents[2]
INSTALLED: Final = REPOSITORY / ".releases"
FILES: Final = ("ottla", "pyproject.toml", "constraints.txt")

_REPLICATION_PORT_LEVEL: Final = 4
"""Releases before 0.4.0 reject the setting of the replication port as unknown."""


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
    batches_kept_at_stop: int = 5
    """How many batches of an idempotent producer it remembers over a clean stop."""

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
        made_for = f"{self.commit}\n{sys.prefix}\n{(REPOSITORY / 'constraints.txt').read_text()}"
        with (INSTALLED / f"{self.version}.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not ready.exists() or ready.read_text() != made_for:
                self._check_out()
                self._make_environment()
                self._install_dependencies()
                ready.write_text(made_for)

    def launch(
        self, arguments: Sequence[str], environment: Mapping[str, str], stderr: IO[bytes]
    ) -> Child:
        """Start its command ``ottla``; see :class:`~ottla.testing.broker_process.Launcher`."""
        if self.version == "0.2.0":  # gRPC's fork handlers can crash its compaction, which stops it
            environment = {**environment, "GRPC_ENABLE_FORK_SUPPORT": "0"}
        if self.metadata_level < _REPLICATION_PORT_LEVEL:
            arguments = _without_setting(arguments, REPLICATION_LISTEN)
        return subprocess.Popen(
            [self.python, "-m", "ottla", *arguments],
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=stderr,
            env=_without_path(environment),
        )

    def _check_out(self) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)
        if shutil.which("git") is None:
            raise UnavailableError(
                f"Ottla {self} is commit {self.commit}, and git is not installed"
            )
        archive = subprocess.run(
            ["git", "-C", REPOSITORY, "archive", self.commit, *FILES],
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
        if _pins(self.directory) <= _pins(REPOSITORY):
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


def _without_setting(arguments: Sequence[str], key: str) -> list[str]:
    """Leave out each ``--set`` of a key."""
    values = {place for place, word in enumerate(arguments) if word.startswith(f"{key}=")}
    return [word for place, word in enumerate(arguments) if not {place, place + 1} & values]


def _without_path(environment: Mapping[str, str]) -> dict[str, str]:
    """Leave out the variable that would make the release import the working tree."""
    return {key: value for key, value in environment.items() if key != "PYTHONPATH"}


RELEASES: Final = (
    Release("0.1.0", "ef95d085dfb8bf4d8bf30788f02de8237f93e147", 1, batches_kept_at_stop=1),
    Release("0.2.0", "158446f0d852f3f18b99a701d8e9324ca525e844", 2),
    Release("0.3.0", "f327bea088b64833823f0735e63517a6b9527332", 3),
    Release("0.4.0", "fe8199876c9d8e904693b904a55a693c78d1576a", 4),
    Release("0.5.0", "23a2dabb2e432fbfbcf6c6b0ffe884e25f125a8f", 5),
    Release("0.6.0", "eeb5e4d5e055992b1d1786bc4933b11e48be3adf", 6),
    Release("0.7.0", "f0f082cba03e719f4d6fcdaab12177d5a11a382a", 7),
)
"""Oldest first. The working tree must work with each."""

LATEST: Final = RELEASES[-1]
