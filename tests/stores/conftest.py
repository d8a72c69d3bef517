"""A mock bucket, and an environment that has only its keys."""

import os

import pytest

from compat.object_stores import CLOUD_VARIABLES
from tests.stores.mock_bucket import ENVIRONMENT, MockBucket


def use_only(variables, monkeypatch):
    """Replace the user's own keys and endpoints."""
    for name in list(os.environ):
        if name.startswith(CLOUD_VARIABLES) or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)


@pytest.fixture
def bucket(monkeypatch):
    use_only(ENVIRONMENT, monkeypatch)
    with MockBucket() as mock:
        yield mock
