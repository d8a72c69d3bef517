"""With ``docker-compose.tls.yml`` every port wants a certificate, and who has one is served."""

import socket
import ssl

import pytest

from ottla.cli.main import run
from tests.checks.containers.compose import Compose

pytestmark = [pytest.mark.containers, pytest.mark.timeout(1200)]

ALL = "6 records, 3 leaders\n"


@pytest.fixture(scope="module")
def encrypted(compose: Compose, tmp_path_factory: pytest.TempPathFactory) -> Compose:
    certificates = tmp_path_factory.mktemp("certificates")
    assert run(["certs", "create", "--out", str(certificates)]) == 0
    compose.up(certificates)
    return compose


def test_both_protocols_work_from_the_machine(encrypted: Compose) -> None:
    assert encrypted.exchange_from_host() == ALL


def test_both_protocols_work_from_another_container(encrypted: Compose) -> None:
    assert encrypted.exchange_from_container() == ALL


def test_command_in_a_container_of_a_broker_shows_its_certificate(encrypted: Compose) -> None:
    assert "serving" in encrypted("exec", "-T", "broker-2", "ottla", "cluster", "status")


def first_byte(port: int) -> bytes:
    """Return what a broker says to a client without a certificate; silence is a time-out."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    try:
        with (
            socket.create_connection(("127.0.0.1", port), timeout=30) as plain,
            context.wrap_socket(plain) as client,
        ):
            # With TLS 1.3 the refusal comes after the client's end of the handshake.
            return client.recv(1)
    except ssl.SSLError, ConnectionError:
        return b""


@pytest.mark.parametrize("port", [7092, 9092])
def test_client_without_a_certificate_is_turned_away(encrypted: Compose, port: int) -> None:
    assert encrypted.ids()
    assert first_byte(port) == b""
