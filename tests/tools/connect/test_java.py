"""Java is found, or it is said what to install."""

import pytest

from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.java import find_java, version_of


def java(tmp_path, version):
    path = tmp_path / "bin" / "java"
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\necho 'openjdk version \"{version}\"' >&2\n")
    path.chmod(0o755)
    return str(path)


def test_java_home_outranks_the_path(tmp_path):
    wanted = java(tmp_path, "25.0.1")

    assert find_java({"JAVA_HOME": str(tmp_path), "PATH": "/usr/bin"}) == wanted


@pytest.mark.parametrize("version", ["1.8.0_402", "11.0.2", "21.0.1"])
def test_old_java_is_refused(tmp_path, version):
    java(tmp_path, version)

    with pytest.raises(ConnectError, match="too old; install Java 25"):
        find_java({"PATH": str(tmp_path / "bin")})


def test_missing_java_is_told(tmp_path):
    with pytest.raises(ConnectError, match="java was not found; install Java 25"):
        find_java({"PATH": str(tmp_path)})


def test_version_of_early_access_builds():
    assert version_of('openjdk version "25-ea" 2025-09-16') == 25
