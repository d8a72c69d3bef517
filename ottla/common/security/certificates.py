"""A private certificate authority and its certificates, for a test or a small cluster.

====================  ==========================================================================
``ca``                signs the others and nothing else; its key is needed to add brokers later
``broker-<node.id>``  serves, and connects to the other brokers; names the hosts it is found at
any other name        a client
====================  ==========================================================================

A certificate's common name identifies its owner; :mod:`ottla.common.security.identity` reads it.

Keys use P-256, which every TLS library supports and which has the cheapest handshake. The CA may
sign certificates, but not other CAs. There is no revocation: to lock out a client, create a new CA
or wait until its certificate expires.

Renewing a certificate signs the same key, name and hosts again with a later expiry. No client needs
a new key, and both certificates are valid until the old one expires. The same holds for the CA's
own certificate: what it signed before stays valid.
"""

import contextlib
import ipaddress
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from cryptography.x509.oid import CertificatePoliciesOID, ExtendedKeyUsageOID, NameOID
from msgspec import Struct

from ottla.model.errors import InvalidConfigError

CLOCK_SKEW = timedelta(hours=1)
"""Certificates begin this much before now: not every machine's clock is right."""

Now = Callable[[], datetime]


def _machine_now() -> datetime:
    return datetime.now(UTC)


class Credential(Struct, frozen=True, kw_only=True):
    """A certificate and its private key, in PEM form."""

    certificate: bytes
    key: bytes

    @property
    def combined(self) -> bytes:
        """Both as one file, which TLS libraries accept in either place."""
        return self.certificate + self.key


class Authority:
    """Signs certificates."""

    def __init__(
        self, certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey, now: Now
    ) -> None:
        """Do not call this directly: :meth:`create` and :meth:`load` make an authority."""
        self._certificate = certificate
        self._key = key
        self._now = now

    @classmethod
    def create(cls, name: str, *, days: int, now: Now = _machine_now) -> Authority:
        """Make a new authority; its certificate ends after ``days``."""
        return cls._signed(_name(name), ec.generate_private_key(ec.SECP256R1()), now, days=days)

    @classmethod
    def _signed(
        cls, name: x509.Name, key: ec.EllipticCurvePrivateKey, now: Now, *, days: int
    ) -> Authority:
        certificate = (
            _builder(name, name, key.public_key(), now=now(), days=days)
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_usage(signs_certificates=True), critical=True)
            .sign(key, hashes.SHA256())
        )
        return cls(certificate, key, now)

    def renewed(self, *, days: int) -> Authority:
        """Return the same authority with a certificate that ends after ``days``."""
        return self._signed(self._certificate.subject, self._key, self._now, days=days)

    @classmethod
    def load(cls, credential: Credential, *, now: Now = _machine_now) -> Authority:
        """Return an authority that was made before; :exc:`InvalidConfigError` if it is none."""
        try:
            certificate = x509.load_pem_x509_certificate(credential.certificate)
            key = load_pem_private_key(credential.key, password=None)
        except (ValueError, TypeError) as error:
            raise InvalidConfigError(
                f"the CA certificate or key cannot be read: {error}; both must be PEM files, and "
                "the key must not have a password"
            ) from error
        if not isinstance(key, ec.EllipticCurvePrivateKey):
            raise InvalidConfigError(
                "the CA key was not made by 'ottla certs create', whose keys use the curve P-256"
            )
        if key.public_key() != certificate.public_key():
            raise InvalidConfigError("the CA key does not belong to the CA certificate")
        return cls(certificate, key, now)

    @property
    def ends(self) -> datetime:
        """When its own certificate ends, and all that it signed with it."""
        return self._certificate.not_valid_after_utc

    @property
    def credential(self) -> Credential:
        """The authority's own certificate and key; the key stays with who signs."""
        return _as_pem(self._certificate, self._key)

    def issue(
        self, name: str, *, days: int, hosts: Sequence[str] = (), note: str = ""
    ) -> Credential:
        """Return a new certificate for ``name``, who is found at ``hosts``: names or addresses.

        With hosts it is good for both ends of a connection, without for a client only. It does not
        outlive the authority. TLS ignores the ``note``, which :func:`note_in` returns.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        names = x509.SubjectAlternativeName([_host(host) for host in hosts]) if hosts else None
        return _as_pem(self._sign(_name(name), key.public_key(), names, days=days, note=note), key)

    def renew(self, certificate: bytes, *, days: int, hosts: Sequence[str] = ()) -> bytes:
        """Return ``certificate`` with a later end, for its key; ``hosts`` replace its hosts.

        Raises :exc:`InvalidConfigError` if it is none of this authority.
        """
        try:
            old = x509.load_pem_x509_certificate(certificate)
            old.verify_directly_issued_by(self._certificate)
        except (ValueError, TypeError, InvalidSignature) as error:
            raise InvalidConfigError("the certificate was not issued by this CA") from error
        key = old.public_key()
        try:
            names = old.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except x509.ExtensionNotFound:
            names = None
        if hosts:
            names = x509.SubjectAlternativeName([_host(host) for host in hosts])
        return self._sign(old.subject, key, names, days=days).public_bytes(Encoding.PEM)

    def _sign(
        self,
        name: x509.Name,
        key: CertificatePublicKeyTypes,
        names: x509.SubjectAlternativeName | None,
        *,
        days: int,
        note: str = "",
    ) -> x509.Certificate:
        now = self._now()
        if self.ends <= now:
            raise InvalidConfigError(
                f"the CA certificate expired on {self.ends:%Y-%m-%d}, so the certificates that it "
                "signs are invalid; renew it and all certificates that it has signed: ottla certs "
                "renew --out DIR"
            )
        purposes = [ExtendedKeyUsageOID.CLIENT_AUTH]
        if names is not None:
            purposes.append(ExtendedKeyUsageOID.SERVER_AUTH)
        builder = (
            _builder(name, self._certificate.subject, key, now=now, days=days, end=self.ends)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_usage(signs_certificates=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()),
                critical=False,
            )
        )
        if names is not None:
            builder = builder.add_extension(names, critical=False)
        if note:
            notice = x509.UserNotice(notice_reference=None, explicit_text=note)
            policy = x509.PolicyInformation(CertificatePoliciesOID.ANY_POLICY, [notice])
            builder = builder.add_extension(x509.CertificatePolicies([policy]), critical=False)
        return builder.sign(self._key, hashes.SHA256())


def checked_authorities(content: bytes) -> bytes:
    """Return the CA certificates in a text, and nothing else; raises :exc:`InvalidConfigError`."""
    try:
        certificates = x509.load_pem_x509_certificates(content)
    except ValueError as error:
        raise InvalidConfigError("the CA certificates cannot be read") from error
    return b"".join(each.public_bytes(Encoding.PEM) for each in certificates)


def checked_credential(content: bytes, name: str, authorities: bytes) -> bytes:
    """Return the certificate and the key in a text, and nothing else.

    Raises :exc:`InvalidConfigError` unless one of ``authorities`` has issued them for ``name``.
    """
    try:
        certificate = x509.load_pem_x509_certificate(content)
        key = load_pem_private_key(content, password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise InvalidConfigError(f"the certificate or key of {name} cannot be read") from error
    is_own = key.public_key() == certificate.public_key() and certificate.subject == _name(name)
    if is_own and isinstance(key, ec.EllipticCurvePrivateKey):
        for authority in x509.load_pem_x509_certificates(authorities):
            with contextlib.suppress(ValueError, TypeError, InvalidSignature):
                certificate.verify_directly_issued_by(authority)
                return _as_pem(certificate, key).combined
    raise InvalidConfigError(f"no trusted CA has issued the certificate and key for {name}")


def expiry_ms(content: bytes) -> int:
    """Return when the first certificate in a text expires."""
    return int(x509.load_pem_x509_certificate(content).not_valid_after_utc.timestamp()) * 1000


def note_in(content: bytes) -> str:
    """Return the note of the first certificate in a text; it is empty if there is none."""
    for extension in x509.load_pem_x509_certificate(content).extensions:
        if isinstance(extension.value, x509.CertificatePolicies):
            for notice in extension.value[0].policy_qualifiers or ():
                if isinstance(notice, x509.UserNotice):
                    return notice.explicit_text or ""
    return ""


def _builder(
    name: x509.Name,
    issuer: x509.Name,
    public_key: CertificatePublicKeyTypes,
    *,
    now: datetime,
    days: int,
    end: datetime | None = None,
) -> x509.CertificateBuilder:
    now = now.replace(microsecond=0)
    ends = now + timedelta(days=days)
    return (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(issuer)
        .public_key(public_key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - CLOCK_SKEW)
        .not_valid_after(ends if end is None else min(ends, end))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key), critical=False)
    )


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _host(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _as_pem(certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> Credential:
    return Credential(
        certificate=certificate.public_bytes(Encoding.PEM),
        key=key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
    )
