"""Converts the key stores and trust stores of Java (JKS, PKCS #12, PEM) to PEM. No I/O.

The format is recognised by its first bytes. All functions raise :exc:`ValueError`.
"""

import hashlib
import io
import re
import ssl
from typing import Final

from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    load_der_private_key,
    load_pem_private_key,
    pkcs12,
)
from msgspec import Struct

_JKS_MAGIC: Final = bytes.fromhex("feedfeed")
_JKS_KEY_ENTRY: Final = 1
_SHA1_BYTES: Final = 20
_DER_LONG_FORM: Final = 0x80
_PEM_BLOCK: Final = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----", re.DOTALL)


class Store(Struct, frozen=True):
    """Certificates in PEM. If there is a key, its own chain comes first."""

    certificates: str
    key: PrivateKeyTypes | None = None


def read_store(content: bytes, password: str, *, key_password: str | None = None) -> Store:
    """Read certificates and, only with a ``key_password``, the first private key."""
    if content.startswith(_JKS_MAGIC):
        return _read_jks(io.BytesIO(content), key_password)
    if b"-----BEGIN " in content:
        return _read_pem(content.decode(errors="replace"), key_password)
    key, own, others = pkcs12.load_key_and_certificates(content, password.encode() or None)
    chain = (each.public_bytes(Encoding.PEM).decode() for each in filter(None, (own, *others)))
    return Store("".join(chain), key)


def _read_pem(text: str, key_password: str | None) -> Store:
    certificates, key = [], None
    for block in _PEM_BLOCK.finditer(text):
        # Inside a properties file, the lines of a block are joined by spaces.
        body = block[2].strip() if "\n" in block[2] else "\n".join(block[2].split())
        pem = f"-----BEGIN {block[1]}-----\n{body}\n-----END {block[1]}-----\n"
        if block[1] == "CERTIFICATE":
            certificates.append(pem)
        elif block[1].endswith("PRIVATE KEY") and key_password is not None:
            if "ENCRYPTED" in pem and not key_password:
                raise ValueError("the key is encrypted; set ssl.key.password")
            secret = key_password.encode() if "ENCRYPTED" in pem else None
            key = load_pem_private_key(pem.encode(), secret)
    return Store("".join(certificates), key)


def _read_jks(stream: io.BytesIO, key_password: str | None) -> Store:
    def take(size_bytes: int) -> bytes:
        if len(content := stream.read(size_bytes)) < size_bytes:
            raise ValueError("the JKS file is truncated")
        return content

    def sized(length_bytes: int) -> bytes:
        return take(int.from_bytes(take(length_bytes)))

    def certificate() -> str:
        sized(2)  # its type
        return ssl.DER_cert_to_PEM_cert(sized(4))

    take(8)  # magic and version
    certificates = []
    for _ in range(int.from_bytes(take(4))):
        kind, _alias, _time = int.from_bytes(take(4)), sized(2), take(8)
        if kind != _JKS_KEY_ENTRY:
            certificates.append(certificate())
            continue
        protected, chain = sized(4), [certificate() for _ in range(int.from_bytes(take(4)))]
        if key_password is not None:
            return Store("".join(chain), _jks_key(protected, key_password))
        certificates += chain[:1]
    return Store("".join(certificates))


def _jks_key(protected: bytes, password: str) -> PrivateKeyTypes:
    """Undo Sun's KeyProtector: a salt, the key XORed with a chain of SHA-1, and a checksum."""
    sequence, _ = _der_value(protected)
    content, _ = _der_value(_der_value(sequence)[1])  # what follows the algorithm
    secret, pad = password.encode("utf-16-be"), content[:_SHA1_BYTES]
    encrypted, pads = content[_SHA1_BYTES:-_SHA1_BYTES], b""
    while len(pads) < len(encrypted):
        pad = hashlib.sha1(secret + pad).digest()  # noqa: S324 -- the format's
        pads += pad
    plain = bytes(a ^ b for a, b in zip(encrypted, pads, strict=False))
    if hashlib.sha1(secret + plain).digest() != content[-_SHA1_BYTES:]:  # noqa: S324
        raise ValueError("the key's password is wrong")
    return load_der_private_key(plain, None)


def _der_value(content: bytes) -> tuple[bytes, bytes]:
    """Return the content of the first element, and what follows it."""
    start, length = 2, int.from_bytes(content[1:2])
    if length >= _DER_LONG_FORM:
        start += length - _DER_LONG_FORM
        length = int.from_bytes(content[2:start])
    return content[start : start + length], content[start + length :]
