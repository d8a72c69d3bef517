"""The worker of a secured cluster has a password, which only its own account finds by itself."""

import base64
import os
import stat

import pytest

from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.login import (
    PASSWORD_SETTING,
    PASSWORD_VARIABLE,
    login_settings,
    password_file,
)
from ottla.tools.connect.secrets import make_folder, secrets_directory
from ottla.tools.connect.worker_client import WorkerClient
from tests.tools.connect.fake_worker import FakeWorker

SECURED = {"security.protocol": "SASL_SSL"}


@pytest.fixture(autouse=True)
def account(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    make_folder(secrets_directory(os.environ))


def test_password_is_private_and_survives_a_restart():
    assert login_settings(SECURED, os.environ) == login_settings(SECURED, os.environ) != {}
    assert stat.S_IMODE(password_file(os.environ).stat().st_mode) == 0o600


@pytest.mark.parametrize(
    "worker", [{}, SECURED | {"rest.extension.classes": "a.BasicAuthSecurityRestExtension"}]
)
def test_worker_of_an_open_cluster_or_with_another_login_has_none(worker):
    assert login_settings(worker, os.environ) == {}


def test_another_account_needs_the_variable(tmp_path, monkeypatch):
    password = login_settings(SECURED, os.environ)[PASSWORD_SETTING]
    with FakeWorker() as worker:
        worker.authorization = f"Basic {base64.b64encode(f'ottla:{password}'.encode()).decode()}"
        assert WorkerClient(worker.url).statuses() == []
        monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "other"))
        with pytest.raises(ConnectError, match=f"requires its password; .* {PASSWORD_VARIABLE}"):
            WorkerClient(worker.url).statuses()
        monkeypatch.setenv(PASSWORD_VARIABLE, password)

        assert WorkerClient(worker.url).statuses() == []
