"""Real object stores on loopback. `make buckets` installs them."""

import pytest

from compat.object_stores import Azurite, SeaweedFs
from tests.common.runtime.stores.conftest import use_only


def running(kind, tmp_path_factory):
    if not kind.program.exists():
        pytest.skip(f"{kind.program.name} is not installed; `make buckets` installs it")
    with kind(tmp_path_factory.mktemp(kind.scheme)) as server:
        yield server


@pytest.fixture(scope="session")
def _seaweedfs(tmp_path_factory):
    yield from running(SeaweedFs, tmp_path_factory)


@pytest.fixture(scope="session")
def _azurite(tmp_path_factory):
    yield from running(Azurite, tmp_path_factory)


@pytest.fixture
def seaweedfs(_seaweedfs, monkeypatch):
    use_only(_seaweedfs.environment, monkeypatch)
    return _seaweedfs


@pytest.fixture(params=["_seaweedfs", "_azurite"])
def server(request, monkeypatch):
    server = request.getfixturevalue(request.param)
    use_only(server.environment, monkeypatch)
    return server
