"""The principal of a peer that has shown a certificate, on every port.

It is ``User:`` and the subject as Java's ``X500Principal.getName()`` writes it, so that rules can
be copied from Kafka: RFC 2253, the last part first, nine attributes by their keywords, and all
others as ``OID=#`` with their encoding in hexadecimal digits. That encoding includes the string
type, which no TLS library reports, so the subject is read from the certificate's bytes.

A certificate without a subject is named by an alternative name, such as its SPIFFE id.

Brokers before 0.3.0 spelled some subjects differently, and differently for each protocol. Rules,
quotas and ``super.users`` with those spellings still apply: see :func:`spellings_of`.
"""

import contextlib
import re
import ssl
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, NamedTuple

from ottla.common.runtime.cache import remembered
from ottla.common.runtime.private_names import require_private_names
from ottla.common.security.identity import authentication_of
from ottla.model.errors import AuthenticationError
from ottla.model.limits import SMALL_CACHE_BYTES_MAX

if TYPE_CHECKING:
    import asyncio

_KEYWORDS: Final = {
    "2.5.4.3": "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.1": "UID",
    "0.9.2342.19200300.100.1.25": "DC",
}

_JAVA_STRINGS: Final = {
    0x0C: "utf-8",  # UTF8String
    0x13: "latin-1",  # PrintableString
    0x14: "latin-1",  # T61String
    0x16: "latin-1",  # IA5String
    0x1B: "latin-1",  # GeneralString
    0x1E: "utf-16-be",  # BMPString
}
"""The encoding of each string type that Java writes as text, by its tag."""

_STRINGS: Final = {**_JAVA_STRINGS, 0x1C: "utf-32-be"}

_VERSION_TAG: Final = 0xA0
_LONG_LENGTH: Final = 0x80
_MORE_DIGITS: Final = 0x80

_ATTRIBUTE: Final = re.compile(r"([A-Z]+|[0-9.]+)=((?:\\.|[^,+\\])*)([,+]|\Z)", re.DOTALL)
_SUBJECT: Final = re.compile(f"(?:{_ATTRIBUTE.pattern})+", re.DOTALL)


class _Element(NamedTuple):
    """One value in DER."""

    tag: int
    content: bytes
    encoded: bytes


def principal_of(certificate: bytes) -> str:
    """Return the principal of a verified certificate in DER: ``User:CN=billing,O=Example``.

    Raises :exc:`AuthenticationError` if the certificate names nobody.
    """
    try:
        parts = ["+".join(map(_written, part)) for part in reversed(_subject(certificate))]
        return f"User:{','.join(parts) or _alternative_name(certificate)}"
    except ValueError as error:
        raise AuthenticationError(
            f"the client's certificate does not name a user: {error}; issue one with a common name"
        ) from error


@remembered(SMALL_CACHE_BYTES_MAX)
def principal_in(pem: bytes) -> str:
    """Return what :func:`principal_of` does, for a certificate in PEM form.

    Reading a subject takes some 20 microseconds, and every gRPC call brings its certificate.
    """
    return principal_of(ssl.PEM_cert_to_DER_cert(pem.decode("ascii")))


def common_name_of(certificate: bytes) -> str | None:
    """Return the first common name of a certificate in DER, as gRPC reports it."""
    with contextlib.suppress(ValueError):
        for part in _subject(certificate):
            for oid, value in part:
                if _KEYWORDS.get(oid) == "CN":
                    return _text(value)
    return None


def authentication_on(transport: asyncio.BaseTransport) -> dict[str, list[bytes]]:
    """Return the ``auth_context()`` that grpcio would report for the peer of a connection."""
    tls = transport.get_extra_info("ssl_object")
    certificate = None if tls is None else tls.getpeercert(binary_form=True)
    if certificate is None:
        return {}
    return authentication_of(ssl.DER_cert_to_PEM_cert(certificate), common_name_of(certificate))


@remembered(SMALL_CACHE_BYTES_MAX)
def spellings_of(principal: str) -> tuple[str, ...]:
    """Return ``principal``, followed by the other spellings that it had before 0.3.0.

    Those had every value as text, with fewer escapes. Attributes without a keyword had OpenSSL's
    name on Kafka's listeners, and their OID on gRPC's, which also read a T61String as UTF-8.
    """
    subject = principal.removeprefix("User:")
    if not _SUBJECT.fullmatch(subject):
        return (principal,)
    attributes = _ATTRIBUTE.findall(subject)

    def spelled(name: Callable[[str], str], text: Callable[[str], str]) -> str:
        return "User:" + "".join(
            f"{name(key)}={_escaped_formerly(text(_value_in(value)))}{end}"
            for key, value, end in attributes
        )

    try:
        former = spelled(_openssl_name, str), spelled(str, str), spelled(str, _reread_as_utf8)
    except ValueError:  # a user's name that only resembles a subject
        return (principal,)
    return tuple(dict.fromkeys((principal, *former)))


# --- Reading DER ---


def _elements(data: bytes) -> list[_Element]:
    """Return the values that follow each other in ``data``; raises :exc:`ValueError`."""
    found, start = [], 0
    while start < len(data):
        tag, length = data[start : start + 2]
        content = start + 2
        if length & _LONG_LENGTH:
            digits = data[content : content + length - _LONG_LENGTH]
            content, length = content + len(digits), int.from_bytes(digits)
        end = content + length
        if end > len(data):
            raise ValueError("it is not valid DER")
        found.append(_Element(tag, data[content:end], data[start:end]))
        start = end
    return found


def _subject(certificate: bytes) -> list[list[tuple[str, _Element]]]:
    """Return the parts of the subject, each with the OIDs and values of its attributes."""
    (whole,) = _elements(certificate)
    signed, *_ = _elements(whole.content)
    fields = [field for field in _elements(signed.content) if field.tag != _VERSION_TAG]
    _serial, _algorithm, _issuer, _validity, subject, *_ = fields
    return [
        [
            (_dotted(oid.content), value)
            for oid, value in (_elements(each.content) for each in _elements(part.content))
        ]
        for part in _elements(subject.content)
    ]


def _dotted(oid: bytes) -> str:
    numbers, number = [], 0
    for byte in oid:
        number = number << 7 | byte & ~_MORE_DIGITS
        if not byte & _MORE_DIGITS:
            numbers.append(number)
            number = 0
    both, *others = numbers
    first = min(both // 40, 2)
    return ".".join(map(str, (first, both - 40 * first, *others)))


def _text(value: _Element) -> str:
    return value.content.decode(_STRINGS.get(value.tag, "latin-1"))


# --- Java's spelling ---


def _written(attribute: tuple[str, _Element]) -> str:
    oid, value = attribute
    if oid not in _KEYWORDS or value.tag not in _JAVA_STRINGS:
        return f"{_KEYWORDS.get(oid, oid)}=#{value.encoded.hex()}"
    text = re.sub(r'[,=+<>#;"\\]', r"\\\g<0>", _text(value)).replace("\0", r"\00")
    text = re.sub(r"\A[ \r]+|[ \r]+\Z", lambda ends: "\\" + "\\".join(ends[0]), text)
    return f"{_KEYWORDS[oid]}={text}"


def _alternative_name(certificate: bytes) -> str:
    """Return the first URI, or else the first host name or e-mail address with its type."""
    from cryptography import x509  # noqa: PLC0415 -- large, and few certificates need it

    with contextlib.suppress(x509.ExtensionNotFound):
        extensions = x509.load_der_x509_certificate(certificate).extensions
        names = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        uris = names.get_values_for_type(x509.UniformResourceIdentifier)
        # Each has a colon, so that none is the name of a user with a password.
        found = [
            *(uri for uri in uris if ":" in uri),
            *(f"DNS:{name}" for name in names.get_values_for_type(x509.DNSName)),
            *(f"email:{name}" for name in names.get_values_for_type(x509.RFC822Name)),
        ]
        if found:
            return found[0]
    raise ValueError("it has no subject, and no URI, host name or e-mail address")


# --- Spellings before 0.3.0 ---


def _value_in(written: str) -> str:
    if not written.startswith("#"):
        return re.sub(r"\\(00|.)", lambda it: it[1].replace("00", "\0"), written, flags=re.DOTALL)
    (value,) = _elements(bytes.fromhex(written[1:]))
    return _text(value)


def _escaped_formerly(value: str) -> str:
    escaped = re.sub(r'[,+"\\<>;=]', r"\\\g<0>", value)
    return f"\\{escaped}" if escaped.startswith(("#", " ")) else escaped


def _openssl_name(key: str) -> str:
    if key[0].isdigit():
        require_private_names("Python for names in certificates")
        with contextlib.suppress(ValueError):
            return ssl._ASN1Object(key).longname  # noqa: SLF001 -- getpeercert() uses this table
    return key


def _reread_as_utf8(text: str) -> str:
    try:
        return text.encode("latin-1").decode()
    except UnicodeError:
        return text
