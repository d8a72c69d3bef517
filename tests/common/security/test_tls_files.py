"""Certificates that cannot be used, and handshakes that fail, are reported with their reason."""

import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import grpc
import pytest

from ottla.common.config.brokers.broker_config import TlsConfig
from ottla.common.security.certificate_files import CertificateFiles
from ottla.common.security.certificates import Authority
from ottla.common.security.expiry import DAY_MS, CertificateValidity
from ottla.common.security.handshake import why_no_handshake
from ottla.common.security.tls import PEM_BYTES_MAX
from ottla.model.errors import InvalidConfigError


def files_in(folder, *, padding_bytes=0):
    issued = Authority.create("test", days=30).issue("broker-0", days=10, hosts=["localhost"])
    certificate, key = folder / "broker.pem", folder / "broker.key"
    certificate.write_bytes(issued.certificate + b"\n" * padding_bytes)
    key.write_bytes(issued.key)
    return CertificateFiles(
        TlsConfig(certificate=certificate, key=key, ca=None, client_certificate_required=False)
    )


def test_broker_with_a_certificate_calls_other_brokers_over_tls(tmp_path):
    assert files_in(tmp_path).to_brokers()() is not None


def test_oversized_certificate_file_is_rejected(tmp_path):
    with pytest.raises(InvalidConfigError, match=f"more than {PEM_BYTES_MAX} bytes"):
        files_in(tmp_path, padding_bytes=PEM_BYTES_MAX).to_brokers()


def renew(file):
    with file.open("ab") as stream:
        stream.write(b"\n")


@pytest.mark.parametrize("name", ["certificate", "key"])
def test_each_change_of_a_file_is_loaded_once_for_all_its_users(tmp_path, name):
    files = files_in(tmp_path)
    file = getattr(files.tls, name)
    users = [files.use(file.read_bytes) for _ in range(2)]
    assert not files.reload()

    for _ in range(2):
        renew(file)

        assert [files.reload(), files.reload()] == [True, False]
        assert [newest() for newest in users] == [file.read_bytes()] * 2


@pytest.fixture
def served(tmp_path):
    """Certificate files, and two gRPC ports that use them."""
    files = files_in(tmp_path)
    credentials = files.of_grpc_server()
    with ThreadPoolExecutor(1) as threads:
        server = grpc.server(threads)
        ports = [server.add_secure_port("127.0.0.1:0", credentials()) for _ in range(2)]
        server.start()
        yield files, ports
        server.stop(None).wait()


def trusting_anyone():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.maximum_version = ssl.TLSVersion.TLSv1_2  # whose handshake includes the session
    context.set_alpn_protocols(["h2"])
    return context


def connect(port, context, session=None):
    return context.wrap_socket(socket.create_connection(("127.0.0.1", port), 20), session=session)


@pytest.mark.parametrize("renewals", [0, 1])
def test_grpc_keeps_its_tls_configuration_while_the_files_are_unchanged(served, renewals):
    (files, (port, _)), context = served, trusting_anyone()
    for _ in range(renewals):
        renew(files.tls.certificate)
        assert files.reload()

    with connect(port, context) as first, connect(port, context, first.session) as second:
        assert second.session_reused


def test_each_grpc_port_takes_a_renewed_certificate(served, tmp_path):
    files, ports = served
    files_in(tmp_path)
    assert files.reload()
    renewed = ssl.PEM_cert_to_DER_cert(files.tls.certificate.read_text())

    for port in ports:
        with connect(port, trusting_anyone()) as client:
            assert client.getpeercert(binary_form=True) == renewed


def test_failed_reload_changes_nothing_and_is_retried(tmp_path):
    files = files_in(tmp_path)
    certificate = files.use(files.tls.certificate.read_bytes)
    files.to_brokers()
    before, key = certificate(), files.tls.key.read_bytes()
    renew(files.tls.certificate)
    files.tls.key.unlink()

    for _ in range(2):
        with pytest.raises(InvalidConfigError):
            files.reload()
    assert certificate() == before

    files.tls.key.write_bytes(key)
    assert files.reload()
    assert certificate() == before + b"\n"


def test_expired_authority_issues_nothing():
    times = [datetime(2030, 1, 1, tzinfo=UTC)]
    authority = Authority.create("test", days=1, now=lambda: times[-1])
    times.append(times[0] + timedelta(days=2))

    with pytest.raises(InvalidConfigError, match="ottla certs renew"):
        authority.issue("broker-0", days=1, hosts=["localhost"])


def test_short_lived_certificate_is_warned_of_in_the_last_fifth_of_its_validity():
    validity = CertificateValidity(Path("broker.pem"), 1_000 * DAY_MS, 1_010 * DAY_MS)

    assert validity.warned_from_ms == 1_008 * DAY_MS


def tls_error(reason):
    error = ssl.SSLError()
    error.reason = reason
    return error


@pytest.mark.parametrize(
    ("error", "explanation"),
    [
        (tls_error("NO_SHARED_CIPHER"), "no cipher in common"),
        (tls_error("BAD_RECORD_MAC"), "TLS failed: bad record mac"),
        (ConnectionResetError("reset by peer"), "reset by peer"),
        (ConnectionResetError(), "disconnected"),
    ],
)
def test_failed_handshake_is_explained(error, explanation):
    assert explanation in why_no_handshake(error)
