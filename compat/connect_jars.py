"""Installs Kafka Connect for a check, and tells a missing prerequisite from a corrupt download."""

import shutil
from collections.abc import Callable, Mapping

from compat.verdict import NotAvailableError, SetupFailedError, download_error
from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.jars import cache_directory, install_jars
from ottla.tools.connect.java import find_java
from ottla.tools.connect.plugin import build_plugin


def ensure_connect(environment: Mapping[str, str], say: Callable[[str], None]) -> str:
    """Fetch the jars and return the path of Java; raises the errors of :mod:`compat.verdict`."""
    try:
        java = find_java(environment)
    except ConnectError as error:
        raise NotAvailableError(str(error)) from error
    try:
        jars = install_jars(cache_directory(environment), environment, say=say)
    except ConnectError as error:
        if shutil.which("mvn", path=environment.get("PATH")) is None:
            raise NotAvailableError(str(error)) from error
        raise download_error("installing Kafka Connect", str(error)) from error
    try:
        build_plugin(java, jars, environment, say=say)
    except ConnectError as error:
        raise SetupFailedError(str(error)) from error
    return java
