"""What recipes need of the machine: commands that say why they failed, and Debian's packages.

Other checks install missing programs with ``python -m compat.system_packages jq ip=iproute2``.
Programs in :data:`TOOLCHAINS` are only looked for, because Debian's versions of them are too old.
"""

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from compat.verdict import (
    NotAvailableError,
    SetupFailedError,
    build_error,
    download_error,
    status_of,
)

TOOLCHAINS: Final = {
    "go": "Go 1.27",
    "java": "Java 25",
    "javac": "JDK 25",
    "mvn": "Apache Maven 3.10",
    "node": "Node.js 26",
    "npm": "Node.js 26",
}
"""What to install for each program."""

_DAY_S: Final = 24 * 3600


def say(text: str) -> None:
    """Print what is being done."""
    sys.stderr.write(f"setup-compat: {text}\n")


def run(
    *command: str | Path,
    cwd: Path | None = None,
    environment: Mapping[str, str] | None = None,
    error_of: Callable[[str, str], Exception] = build_error,
) -> str:
    """Run a command at low priority and return its output; a failure fails the check."""
    done = subprocess.run(
        ["nice", "-n", "15", *map(str, command)],
        cwd=cwd,
        env={**os.environ, **(environment or {})},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        check=False,
    )
    if done.returncode:
        shown = " ".join(str(part) for part in command[:6])
        raise error_of(f"`{shown}`", f"{done.stdout}\n{done.stderr}".strip())
    return done.stdout


download: Final = partial(run, error_of=download_error)
"""As :func:`run`, but an unreachable registry raises :exc:`NotAvailableError`."""


def need_toolchains(*programs: str) -> None:
    """Raise :exc:`NotAvailableError` if one of these :data:`TOOLCHAINS` is missing."""
    if missing := [program for program in programs if not shutil.which(program)]:
        wanted = " and ".join(sorted({TOOLCHAINS[program] for program in missing}))
        raise NotAvailableError(f"PATH has no {' or '.join(missing)}; install {wanted}")


def need_programs(packages: Mapping[str, str]) -> None:
    """Install the Debian packages of programs that are missing; ``{program: package}``."""
    missing = sorted({pkg for program, pkg in packages.items() if not shutil.which(program)})
    if missing:
        _install_debian(missing)


def need_headers(packages: Mapping[str, str]) -> None:
    """Install the Debian packages of C headers that are missing; ``{header: package}``."""
    missing = sorted(package for header, package in packages.items() if not _has_header(header))
    if missing:
        _install_debian(missing)


def _has_header(header: str) -> bool:
    """Whether a header is installed, for all processors or for this one."""
    found = Path("/usr/include")
    return (found / header).exists() or any(found.glob(f"*-linux-*/{header}"))


def _install_debian(packages: Sequence[str]) -> None:
    names = " ".join(packages)
    as_root = _update_debian_lists(names)
    say(f"apt-get install {names}")
    quiet = {"DEBIAN_FRONTEND": "noninteractive"}
    install = ("apt-get", "install", "-y", "-qq", "--no-install-recommends")
    download(*as_root, *install, *packages, environment=quiet)


def _update_debian_lists(names: str) -> Sequence[str]:
    """Read anew which packages there are, once a day; return what makes a command run as root."""
    if not shutil.which("apt-get"):
        raise NotAvailableError(f"needs {names}, and there is no apt-get to install it with")
    as_root = [] if os.geteuid() == 0 else ["sudo", "-n"]
    if as_root and not shutil.which("sudo"):
        raise NotAvailableError(f"needs {names}; install it as root: apt-get install {names}")
    lists = Path("/var/lib/apt/lists")
    newest = max((path.stat().st_mtime for path in lists.glob("*_Packages*")), default=0.0)
    if time.time() - newest > _DAY_S:
        download(*as_root, "apt-get", "update", "-qq")
    return as_root


def unpacked_debian(*packages: str) -> Callable[[Path], None]:
    """Unpack packages into a folder: a server that is installed would be started, too."""

    def install(directory: Path) -> None:
        _update_debian_lists(" ".join(packages))
        directory.mkdir(parents=True)
        download("apt-get", "download", "-qq", *packages, cwd=directory)
        for archive in directory.glob("*.deb"):
            run("dpkg-deb", "-x", archive, directory)
            archive.unlink()

    return install


def main(programs: Sequence[str]) -> int:
    """Install each missing ``PROGRAM`` or ``PROGRAM=PACKAGE``; return 0, 1 or 77."""
    of_debian = [each for each in programs if each not in TOOLCHAINS]
    try:
        need_programs({each.partition("=")[0]: each.rpartition("=")[2] for each in of_debian})
        need_toolchains(*(each for each in programs if each in TOOLCHAINS))
    except (NotAvailableError, SetupFailedError) as error:
        return status_of(error)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
