"""Certificates as other tools than ``ottla certs`` make them."""

import ipaddress
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat


class Issued(NamedTuple):
    certificate: x509.Certificate
    key: object

    @property
    def der(self):
        return self.certificate.public_bytes(Encoding.DER)

    @property
    def pem(self):
        return self.certificate.public_bytes(Encoding.PEM)

    def write(self, folder, name, *chain, key_format=PrivateFormat.PKCS8):
        """Write ``NAME.pem`` and ``NAME-key.pem``, and return their paths."""
        certificate, key = folder / f"{name}.pem", folder / f"{name}-key.pem"
        certificate.write_bytes(b"".join(each.pem for each in (self, *chain)))
        key.write_bytes(self.key.private_bytes(Encoding.PEM, key_format, NoEncryption()))
        return certificate, key


def host(name):
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def issue(
    subject, issuer=None, *, key=None, names=(), usages=(), signs=False, rsa_padding=None, days=90
):
    """Return a certificate; without an issuer, that of a root authority."""
    key = key or ec.generate_private_key(ec.SECP256R1())
    if isinstance(subject, str):
        subject = x509.Name.from_rfc4514_string(subject, {"E": x509.NameOID.EMAIL_ADDRESS})
    now = datetime.now(UTC)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer.certificate.subject if issuer else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(days=2))
        .not_valid_after(now + timedelta(days=days))
        .add_extension(x509.BasicConstraints(signs or not issuer, None), critical=True)
    )
    if names:
        general = [host(name) if isinstance(name, str) else name for name in names]
        builder = builder.add_extension(x509.SubjectAlternativeName(general), critical=not subject)
    if usages:
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    signer = issuer.key if issuer else key
    is_edwards = isinstance(signer, ed25519.Ed25519PrivateKey | ed448.Ed448PrivateKey)
    digest = None if is_edwards else hashes.SHA256()
    return Issued(builder.sign(signer, digest, rsa_padding=rsa_padding), key)
