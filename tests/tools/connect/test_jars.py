"""Jars are fetched once, and only those that are what the lock says are used."""

import hashlib
import os

import pytest

from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.jars import LOCK, install_jars, read_lock

# Delivers, as Maven does, a file for each artifactItem of the pom.
MAVEN = """#!/bin/sh
echo run >> "$0.runs"
while read -r line; do
  case $line in *"<artifactItem>"*)
    artifact=$(echo "$line" | sed 's/.*<artifactId>//; s/<.*//')
    version=$(echo "$line" | sed 's/.*<version>//; s/<.*//')
    folder=$(echo "$line" | sed 's/.*<outputDirectory>//; s/<.*//')
    mkdir -p "$folder"; printf %s "$artifact" > "$folder/$artifact-$version.jar";;
  esac
done < "$4"
"""


def program(tmp_path, text):
    path = tmp_path / "bin" / "mvn"
    path.parent.mkdir()
    path.write_text(text)
    path.chmod(0o755)
    return {"PATH": f"{path.parent}{os.pathsep}{os.environ['PATH']}"}


def lock(tmp_path, content=b"runtime"):
    path = tmp_path / "jars.txt"
    digest = hashlib.sha256(content).hexdigest()
    path.write_text(f"# a comment\nworker a.b:runtime:1 {digest}\n")
    return path


def test_second_start_fetches_nothing(tmp_path):
    environment = program(tmp_path, MAVEN)
    said = []
    for _ in range(2):
        jars = install_jars(tmp_path / "c", environment, say=said.append, lock=lock(tmp_path))

    assert (jars.directory / "worker" / "runtime-1.jar").read_text() == "runtime"
    assert (tmp_path / "bin" / "mvn.runs").read_text() == "run\n"
    assert len(said) == 1


def test_jar_with_another_content_is_refused_and_not_kept(tmp_path):
    environment = program(tmp_path, MAVEN)

    with pytest.raises(ConnectError, match=r"runtime-1.jar does not match the released"):
        install_jars(tmp_path / "c", environment, say=len, lock=lock(tmp_path, b"other"))
    assert list((tmp_path / "c").iterdir()) == []


def test_error_of_maven_is_told(tmp_path):
    environment = program(tmp_path, "#!/bin/sh\necho '[ERROR] no route'; exit 1\n")

    with pytest.raises(ConnectError, match="no route"):
        install_jars(tmp_path / "c", environment, say=len, lock=lock(tmp_path))


def test_missing_maven_is_told(tmp_path):
    with pytest.raises(ConnectError, match="mvn was not found; install it from"):
        install_jars(tmp_path / "c", {"PATH": str(tmp_path)}, say=len, lock=lock(tmp_path))


def test_lock_of_the_package_names_a_worker_and_its_plugin():
    jars = read_lock(LOCK.read_text())

    assert {jar.folder for jar in jars} == {"worker", "debezium-postgres"}
    assert all(len(jar.sha256) == 64 for jar in jars)
    assert len({(jar.folder, jar.artifact) for jar in jars}) == len(jars)
