"""The user of the tests in this directory."""

import pytest

from tests.advice.user import User


@pytest.fixture
def user(capfd, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
    return User(capfd, monkeypatch)
