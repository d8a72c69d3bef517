"""A workstation for each test."""

import pytest


@pytest.fixture(autouse=True)
def workstation(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "workstation"))
    return tmp_path / "workstation" / "ottla"
