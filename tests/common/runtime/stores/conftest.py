"""A mock bucket, and an environment that has only its keys."""

import os
import tempfile
from functools import cache
from pathlib import Path

import pytest

from compat.object_stores import CLOUD_VARIABLES
from ottla.cli.certificates.create import make_certificates
from tests.common.runtime.stores.mock_bucket import ENVIRONMENT, MockBucket


def use_only(variables, monkeypatch):
    """Replace the user's own keys and endpoints."""
    for name in list(os.environ):
        if name.startswith(CLOUD_VARIABLES) or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)


@cache
def unrelated_authority(base):
    """Return a CA to trust instead of the system's, all of which each new client would parse."""
    directory = Path(tempfile.mkdtemp(dir=base))
    make_certificates(directory, brokers=1, hosts=(), clients=(), days=1)
    return str(directory / "ca.pem")


@pytest.fixture
def bucket(monkeypatch, tmp_path_factory):
    use_only(ENVIRONMENT, monkeypatch)
    monkeypatch.setenv("SSL_CERT_FILE", unrelated_authority(tmp_path_factory.getbasetemp()))
    monkeypatch.delenv("SSL_CERT_DIR", raising=False)
    with MockBucket() as mock:
        yield mock
