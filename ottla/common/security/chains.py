"""Reads a certificate with its chain: which hosts it names, and whether gRPC can use it.

gRPC has a TLS library of its own, BoringSSL, which knows fewer algorithms than OpenSSL. It loads
any certificate, and fails only in each handshake, so its limits are checked here. A file that
cannot be read counts as empty: :mod:`ottla.common.security.tls` reports what is wrong with it.
"""

import re
import warnings
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import NameOID, SignatureAlgorithmOID

from ottla.common.runtime.private_names import require_private_names
from ottla.common.security.hosts import as_address, is_among

_OWN_KEYS: Final = ("RSA", "P-256", "P-384")
_AUTHORITY_KEYS: Final = (*_OWN_KEYS, "P-521", "Ed25519")
_CURVES: Final = {"secp256r1": "P-256", "secp384r1": "P-384", "secp521r1": "P-521"}
_PSS_DIGESTS: Final = ("sha256", "sha384", "sha512")
_TOO_WIDE: Final = re.compile(r"\*\.[^.]*\.?")
"""Most clients ignore a wildcard such as ``*.internal``."""


Authorities = frozenset[x509.Certificate]


def authorities_in(ca: Path) -> Authorities:
    """Return the CAs in a file."""
    return frozenset(_certificates_in(ca))


def is_vouched_for(certificates: Sequence[x509.Certificate], trusted: Authorities) -> bool:
    """Return whether signatures lead from the first certificate, through the others, to a CA."""
    chain = _chain([*certificates[:1], *filter(_may_sign, certificates[1:])], trusted)
    return not trusted.isdisjoint(chain)


def chain_of(certificate: Path, ca: Path | None) -> list[x509.Certificate]:
    """Return the first certificate in a file, and its issuers up to one that is in ``ca``."""
    return _chain(_certificates_in(certificate), [] if ca is None else _certificates_in(ca))


def _chain(
    own: list[x509.Certificate], trusted: Collection[x509.Certificate]
) -> list[x509.Certificate]:
    chain = own[:1]
    while chain and chain[-1] not in trusted:
        issuers = (one for one in (*trusted, *own) if one.subject == chain[-1].issuer)
        issuer = next(
            (one for one in issuers if one not in chain and _signed(one, chain[-1])), None
        )
        if issuer is None:
            break
        chain.append(issuer)
    return chain


def why_unusable_by_grpc(chain: Sequence[x509.Certificate]) -> str | None:
    """Return which algorithm in a chain gRPC lacks, and the remedy."""
    for position, certificate in enumerate(chain):
        whose = f"the CA {certificate.subject.rfc4514_string()}" if position else "it"
        known = _AUTHORITY_KEYS if position else _OWN_KEYS
        if (kind := _key_kind(certificate)) not in known:
            return f"{whose} has a key of type {kind}; use one of {', '.join(known)}"
        is_anchor = position > 0 and position == len(chain) - 1
        if not is_anchor and _has_unusual_pss(certificate):
            return (
                f"{whose} is signed by RSA-PSS with unusual parameters; sign it with SHA-256 and a "
                "salt as long as the digest (openssl: -sigopt rsa_pss_saltlen:digest)"
            )
    return None


def hosts_in(certificate: Path) -> list[str]:
    """Return the hosts for which every client accepts the first certificate in a file.

    Some ignore the common name if it is an IP address, or if there is any alternative name.
    """
    for first in _certificates_in(certificate)[:1]:
        try:
            names = first.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except x509.ExtensionNotFound:
            common = first.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
            return [str(each.value) for each in common if as_address(str(each.value)) is None]
        return [str(one.value) for one in names if isinstance(one, x509.DNSName | x509.IPAddress)]
    return []


def missing_hosts(certificate: Path, hosts: Iterable[str]) -> list[str]:
    """Return those of ``hosts`` for which a client would reject the certificate in a file."""
    named = [name for name in hosts_in(certificate) if not _TOO_WIDE.fullmatch(name)]
    return [host for host in hosts if not is_among(host, named)]


def _certificates_in(file: Path) -> list[x509.Certificate]:
    try:
        return certificates_of(file.read_bytes())
    except OSError:
        return []


def certificates_of(pem: bytes) -> list[x509.Certificate]:
    """Return the certificates in a text; none if one cannot be read."""
    try:
        with warnings.catch_warnings(action="ignore"):  # about old authorities in a system's bundle
            return x509.load_pem_x509_certificates(pem)
    except ValueError, x509.InvalidVersion:
        return []


def _may_sign(certificate: x509.Certificate) -> bool:
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except ValueError, x509.ExtensionNotFound, x509.DuplicateExtension:
        return False


def _signed(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    """Tell authorities of one name apart, as there are two while one replaces the other."""
    try:
        certificate.verify_directly_issued_by(issuer)
    except InvalidSignature:
        return False
    except ValueError, TypeError, UnsupportedAlgorithm:
        return _key_kind(issuer) not in _AUTHORITY_KEYS
    return True


def _key_kind(certificate: x509.Certificate) -> str:
    try:
        key = certificate.public_key()
    except ValueError, UnsupportedAlgorithm:
        return "unknown"
    # A key is written in its usual form; RSA-PSS keys and explicit curves have another one.
    usual = key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    is_usual = usual in certificate.tbs_certificate_bytes
    if isinstance(key, rsa.RSAPublicKey):
        return "RSA" if is_usual else "RSA-PSS"
    if isinstance(key, ec.EllipticCurvePublicKey):
        curve = _CURVES.get(key.curve.name, key.curve.name)
        return curve if is_usual else f"{curve} with explicit parameters or a compressed point"
    if isinstance(key, ed25519.Ed25519PublicKey):
        return "Ed25519"
    return "Ed448" if isinstance(key, ed448.Ed448PublicKey) else "DSA"


def _has_unusual_pss(certificate: x509.Certificate) -> bool:
    if certificate.signature_algorithm_oid != SignatureAlgorithmOID.RSASSA_PSS:
        return False
    digest = certificate.signature_hash_algorithm
    parameters = certificate.signature_algorithm_parameters
    assert isinstance(parameters, padding.PSS)
    require_private_names("cryptography for certificates with RSA-PSS")
    salt_bytes = parameters._salt_length  # noqa: SLF001 -- the library has no accessor
    return digest is None or digest.name not in _PSS_DIGESTS or salt_bytes != digest.digest_size
