"""Finds the Java that runs Kafka Connect."""

import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from ottla.common.runtime.process_clock import run_program
from ottla.tools.connect.errors import ConnectError

JAVA_VERSION_MIN: Final = 25
"""The oldest that the worker may run on, and the version that the plugin is compiled for."""

_ANSWER_TIMEOUT_S: Final = 30.0
_INSTALL: Final = (
    f"install Java {JAVA_VERSION_MIN} or newer (for example from https://adoptium.net) or set "
    "JAVA_HOME"
)


def find_java(environment: Mapping[str, str]) -> str:
    """Return the path of ``java``: of ``JAVA_HOME`` if that is set, otherwise of ``PATH``.

    Raises :exc:`ConnectError` if there is none, or only one that is too old.
    """
    home = environment.get("JAVA_HOME")
    wanted = str(Path(home, "bin", "java")) if home else "java"
    java = shutil.which(wanted, path=environment.get("PATH"))
    if java is None:
        where = f"JAVA_HOME is {home}, which has no bin/java" if home else "java was not found"
        raise ConnectError(f"Kafka Connect needs Java, and {where}; {_INSTALL}")
    try:
        printed = run_program([java, "-version"], environment, timeout_s=_ANSWER_TIMEOUT_S)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ConnectError(f"{java} does not run: {error}; {_INSTALL}") from error
    version = version_of(printed.stderr + printed.stdout)
    if version is None:
        raise ConnectError(f"'{java} -version' prints no version; {_INSTALL}")
    if version < JAVA_VERSION_MIN:
        raise ConnectError(f"{java} is Java {version}, which is too old; {_INSTALL}")
    return java


def version_of(text: str) -> int | None:
    """Return the major version in the output of ``java -version``; 8 was written ``1.8``."""
    found = re.search(r'version "(?:1\.)?(\d+)', text)
    return int(found[1]) if found else None
