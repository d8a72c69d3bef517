"""TLS credentials for a test's gRPC server, made by the code that makes a broker's."""

from pathlib import Path

import grpc

from ottla.common.config.brokers.broker_config import TlsConfig
from ottla.common.security.certificate_files import CertificateFiles


def server_credentials(
    *, certificate: Path, key: Path, ca: Path | None, client_certificate_required: bool
) -> grpc.ServerCredentials:
    tls = TlsConfig(
        certificate=certificate,
        key=key,
        ca=ca,
        client_certificate_required=client_certificate_required,
    )
    return CertificateFiles(tls).of_grpc_server()()
