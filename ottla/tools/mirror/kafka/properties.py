"""Reads the source's addresses and login from a ``client.properties`` of Java or librdkafka.

Other properties are ignored, as by those clients. No message repeats a secret.
"""

import re
import secrets
import ssl
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
)
from msgspec import Struct

from ottla.common.config.addresses import Address, parse_addresses
from ottla.common.config.text import NotTextError, decode_text
from ottla.common.security.hosts import verify_hosts
from ottla.model.errors import InvalidConfigError
from ottla.model.users import ScramMechanism
from ottla.tools.mirror.kafka.keystores import Store, read_store

SCHEME: Final = "kafka://"
PLAIN: Final = "PLAIN"

_PROTOCOLS: Final = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
_MECHANISMS: Final = (PLAIN, *(each.title for each in ScramMechanism))
_LINE: Final = re.compile(r"((?:\\.|[^\s=:\\])+)\s*[=:]?\s*(.*)", re.DOTALL)
_ESCAPE: Final = re.compile(r"\\(u[0-9a-fA-F]{4}|.)")
_ESCAPES: Final = {"n": "\n", "r": "\r", "t": "\t", "f": "\f"}
_JAAS_OPTION: Final = re.compile(
    r"""([\w.]+)\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s;]+))"""
)


class Login(Struct, frozen=True):
    """A user of SASL."""

    mechanism: str
    user: str
    password: str

    def __repr__(self) -> str:
        return f"Login({self.mechanism}, {self.user})"


class Access(Struct, frozen=True, kw_only=True):
    """How to connect to a cluster."""

    servers: tuple[Address, ...] = ()
    tls: ssl.SSLContext | None = None
    login: Login | None = None


def parse_servers(text: str) -> tuple[Address, ...]:
    """Parse ``kafka://old:9092,other:9092``; the scheme is optional."""
    if "@" in text:
        raise InvalidConfigError(
            "the source's address must not contain a user or a password, because other users can "
            "see a command's arguments; put them in the file of --source-config"
        )
    try:
        return parse_addresses(re.sub(r"(?i)\b(kafka|(sasl_)?(ssl|plaintext))://|/$", "", text))
    except ValueError:
        raise InvalidConfigError(
            f"the source's address is not valid; write {SCHEME}HOST:PORT, with commas between "
            "several brokers"
        ) from None


def parse_properties(text: str) -> dict[str, str]:
    """Parse the format of ``java.util.Properties``. Values keep their escapes."""
    found, lines = {}, iter(text.splitlines())
    for first in lines:
        line = first.lstrip()
        if line.startswith(("#", "!")):
            continue
        while (len(line) - len(line.rstrip("\\"))) % 2:
            line = line[:-1] + next(lines, "").lstrip()
        if match := _LINE.fullmatch(line):
            found[match[1]] = match[2].strip()
    return found


def _unescaped(text: str) -> str:
    def character(match: re.Match[str]) -> str:
        name = match[1]
        return chr(int(name[1:], 16)) if len(name) > 1 else _ESCAPES.get(name, name)

    return _ESCAPE.sub(character, text)


def read_access(path: Path) -> Access:
    """Read a file, and the stores that it names. Raises :exc:`InvalidConfigError`."""
    try:
        raw = parse_properties(decode_text(_content_of(path)))
    except NotTextError as error:
        raise InvalidConfigError(f"{path} {error}") from None
    # Only librdkafka has sasl.password, and it has no escapes.
    values = {key: its if key == "sasl.password" else _unescaped(its) for key, its in raw.items()}
    protocol = values.get("security.protocol", "PLAINTEXT").upper()
    if protocol not in _PROTOCOLS:
        raise InvalidConfigError(
            f"security.protocol in {path} is {protocol!r}; specify one of {', '.join(_PROTOCOLS)}"
        )
    return Access(
        servers=parse_servers(values.get("bootstrap.servers", "")),
        tls=_tls_context(values) if protocol.endswith("SSL") else None,
        login=_login(values, path) if protocol.startswith("SASL") else None,
    )


def _content_of(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise InvalidConfigError(
            f"cannot read {path}: {error.strerror}; check the path and its permissions"
        ) from error


def _login(values: Mapping[str, str], path: Path) -> Login:
    mechanism = (values.get("sasl.mechanism") or values.get("sasl.mechanisms") or "GSSAPI").upper()
    if mechanism not in _MECHANISMS:
        raise InvalidConfigError(
            f"the mirror does not support the SASL mechanism {mechanism}; set sasl.mechanism in "
            f"{path} to one of {', '.join(_MECHANISMS)}, use a client certificate, or copy with "
            "MirrorMaker (docs/migration.md)"
        )
    jaas = {
        name: _unescaped("".join(value))
        for name, *value in _JAAS_OPTION.findall(values.get("sasl.jaas.config", ""))
    }
    user = values.get("sasl.username") or jaas.get("username")
    password = values.get("sasl.password") or jaas.get("password")
    if not user or not password:
        raise InvalidConfigError(
            f"{path} lacks a user or a password; set sasl.jaas.config, or sasl.username and "
            "sasl.password"
        )
    return Login(mechanism, user, password)


def _tls_context(values: Mapping[str, str]) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= (
        ssl.VERIFY_X509_PARTIAL_CHAIN
    )  # Java trusts any certificate it is given.
    identification = values.get("ssl.endpoint.identification.algorithm", "https")
    if identification.lower() in {"", "none"}:
        context.check_hostname = False
    else:
        verify_hosts(context)
    trusted = _store(values, "truststore", ("truststore.certificates", "ca.location", "ca.pem"))
    if trusted is None:
        context.load_default_certs()
    else:
        context.load_verify_locations(cadata=trusted.certificates)
    parts = ("certificate.location", "certificate.pem", "key.location", "key.pem")
    own = _store(values, "keystore", ("keystore.certificate.chain", "keystore.key", *parts))
    if own is not None:
        _load_key(context, own)
    return context


def _store(values: Mapping[str, str], kind: str, others: tuple[str, ...]) -> Store | None:
    """Read the file of ``ssl.KIND.location``, or the files and texts of the ``others``."""
    keys = [key for name in (f"{kind}.location", *others) if values.get(key := f"ssl.{name}")]
    if not keys:
        return None
    content = b"\n".join(
        _content_of(Path(values[key])) if key.endswith(".location") else values[key].encode()
        for key in keys
    )
    password = values.get(f"ssl.{kind}.password", "")
    key_password = values.get("ssl.key.password", password) if kind == "keystore" else None
    try:
        store = read_store(content, password, key_password=key_password)
        if not store.certificates or (key_password is not None and store.key is None):
            raise ValueError("a certificate or the key is missing")  # noqa: TRY301
    except ValueError as error:
        raise InvalidConfigError(
            f"cannot use {' and '.join(keys)} ({error}); specify PEM, PKCS12 or JKS, and its "
            "password"
        ) from None
    return store


def _load_key(context: ssl.SSLContext, store: Store) -> None:
    """:mod:`ssl` reads keys only from files, so this one is encrypted with a one-time password."""
    assert store.key is not None
    password = secrets.token_hex().encode()
    encryption = BestAvailableEncryption(password)
    key = store.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, encryption)
    with tempfile.TemporaryDirectory() as directory:
        (path := Path(directory, "client.pem")).write_bytes(store.certificates.encode() + key)
        try:
            context.load_cert_chain(path, password=password)
        except ssl.SSLError as error:
            raise InvalidConfigError(
                f"cannot use the client's certificate ({error.reason}); check that it fits its key"
            ) from None
