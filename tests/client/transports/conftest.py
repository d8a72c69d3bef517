"""Every test with the fixture ``transport`` runs on grpcio and on sockets, with and without TLS."""

import shutil

import pytest

from tests.client.transports.clients import BrokersAuthority, Transport


@pytest.fixture(scope="session")
def brokers_authority(tmp_path_factory):
    if shutil.which("openssl") is None:
        pytest.skip("needs openssl")
    return BrokersAuthority(tmp_path_factory.mktemp("pem"))


@pytest.fixture(
    params=[
        "grpcio",
        "sockets",
        pytest.param("grpcio-tls", marks=pytest.mark.slow),
        pytest.param("sockets-tls", marks=pytest.mark.slow),
    ]
)
def transport(request):
    name, _, tls = request.param.partition("-")
    return Transport(name, request.getfixturevalue("brokers_authority") if tls else None)
