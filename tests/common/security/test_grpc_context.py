"""Which authorities a follower or a client on sockets trusts when no CA is configured."""

import ssl

from ottla.cli.certificates.create import make_certificates
from ottla.common.security.tls import grpc_context


def test_grpcs_variable_replaces_all_other_authorities(tmp_path, monkeypatch):
    own, other = tmp_path / "own", tmp_path / "other"
    for directory in (own, other):
        make_certificates(directory, brokers=1, hosts=(), clients=("peer",), days=100)
    monkeypatch.setenv("SSL_CERT_FILE", str(other / "ca.pem"))  # the system's authorities
    monkeypatch.setenv("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", str(own / "ca.pem"))

    context = grpc_context(certificate=own / "peer.pem", key=own / "peer-key.pem", ca=None)

    trusted = context.get_ca_certs(binary_form=True)
    assert trusted == [ssl.PEM_cert_to_DER_cert((own / "ca.pem").read_text())]


def test_authorities_of_the_system_are_not_trusted_beside_those_of_grpc(tmp_path, monkeypatch):
    make_certificates(tmp_path, brokers=1, hosts=(), clients=(), days=100)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    monkeypatch.delenv("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", raising=False)

    trusted = grpc_context(certificate=None, key=None, ca=None).get_ca_certs(binary_form=True)

    assert trusted
    assert ssl.PEM_cert_to_DER_cert((tmp_path / "ca.pem").read_text()) not in trusted
