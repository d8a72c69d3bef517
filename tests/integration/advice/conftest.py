"""The user of the tests in this directory, and their Java."""

import hashlib

import pytest

from ottla.tools.connect.jars import LOCK, InstalledJars
from ottla.tools.connect.plugin import plugin_directory
from tests.cli.deployment.servers import local_servers
from tests.cli.integration.test_connect_up import JAVA
from tests.integration.advice.server_errors import Operator
from tests.integration.advice.user import User


@pytest.fixture
def user(capfd, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
    return User(capfd, monkeypatch)


@pytest.fixture
def fake_java(user, tmp_path):
    java = tmp_path / "java" / "bin" / "java"
    java.parent.mkdir(parents=True)
    java.write_text(JAVA)
    java.chmod(0o755)
    jars = hashlib.sha256(LOCK.read_bytes()).hexdigest()[:16]
    installed = InstalledJars(tmp_path / "cache" / "ottla" / "connect" / jars)
    installed.directory.mkdir(parents=True)
    plugin_directory(installed).mkdir()
    user.set_variable("JAVA_HOME", str(tmp_path / "java"))
    user.set_variable("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest.fixture
def operator(user, tmp_path):
    with local_servers(tmp_path, 5) as servers:
        yield Operator(user, servers, tmp_path)
