"""Implements ``ottla certs``: creates missing files, with keys that only their owner can read."""

from __future__ import annotations

import contextlib
import ipaddress
import os
import re
import shlex
import socket
import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.common.config.brokers.sources import environment_variable
from ottla.common.security.certificates import Authority, Credential
from ottla.common.security.chains import hosts_in, missing_hosts
from ottla.common.security.expiry import validities
from ottla.common.security.identity import BROKER_NAME_PREFIX
from ottla.model.errors import InvalidConfigError
from ottla.model.wording import counted

AUTHORITY: Final = "ca"
CLIENT_DEFAULT: Final = "client"
"""Whose files ``--certs`` takes."""

AUTHORITY_DAYS_MIN: Final = 3_650
AUTHORITY_PERIODS: Final = 3
"""The authority outlives what it signs: all brokers and clients would need its new certificate."""

AUTHORITY_NAME: Final = "Ottla cluster authority"

HERE: Final = ("localhost", "127.0.0.1", "::1")
"""Hosts of every broker's certificate."""

_CLIENT_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}\Z")
_HOST_NAME = re.compile(r"(?=.{1,253}\Z)[A-Za-z0-9_*]([A-Za-z0-9_.*-]*[A-Za-z0-9])?\Z")
_KEY_MODE: Final = 0o600
_CERTIFICATE_MODE: Final = 0o644
_DIRECTORY_MODE: Final = 0o755


def create_certificates(
    out: Path,
    *,
    brokers: int,
    hosts: Sequence[str],
    clients: Sequence[str],
    days: int,
    replaced: Sequence[str] = (),
) -> None:
    """Make what is missing in ``out``, and say what to do with it; raises as what makes them."""
    for name in replaced:
        if name not in _brokers_in(out):
            raise CommandError(
                f"--replace {name}: {out} has no certificate for that broker; it has "
                f"certificates for {', '.join(_brokers_in(out)) or 'none'}"
            )
    make_certificates(
        out, brokers=brokers, hosts=hosts, clients=clients, days=days, replaced=replaced
    )
    print("Hosts in the certificates:")
    for name in _brokers_in(out):
        named = hosts_in(out / f"{name}.pem")
        print(f"  {name}  {', '.join(named) or 'none'}")
        if missing := missing_hosts(out / f"{name}.pem", hosts):
            print(f"    lacks {', '.join(missing)}; to change that, add --replace {name}")
    print(f"\n{_advice(out, brokers, clients[0])}")


def _brokers_in(out: Path) -> list[str]:
    names = (file.stem for file in out.glob(f"{BROKER_NAME_PREFIX}*.pem"))
    found = (name for name in names if name.removeprefix(BROKER_NAME_PREFIX).isdecimal())
    return sorted(found, key=lambda name: (len(name), name))


def make_certificates(
    out: Path,
    *,
    brokers: int,
    hosts: Sequence[str],
    clients: Sequence[str],
    days: int,
    replaced: Sequence[str] = (),
) -> None:
    """Make what is missing in ``out``, and give the ``replaced`` brokers these hosts.

    Raises :exc:`CommandError` if a name cannot be one, or the files cannot be written.
    """
    _check_names(hosts, clients)
    names = [f"{BROKER_NAME_PREFIX}{node_id}" for node_id in range(brokers)]
    try:
        out.mkdir(mode=_DIRECTORY_MODE, parents=True, exist_ok=True)
        authority = _authority(out, days)
        found_at = _distinct([*HERE, *_own_names(), *hosts])
        for name in replaced:
            file = out / f"{name}.pem"
            _replace(file, _renewed(file, authority, days, hosts=_distinct([*found_at, name])))
        for name in names:
            if name not in replaced:
                _add(out, name, authority, hosts=_distinct([*found_at, name]), days=days)
        for name in _distinct(clients):
            _add(out, name, authority, hosts=(), days=days)
    except OSError as error:
        raise CommandError(
            f"cannot write to {error.filename or out}: {error.strerror}; choose another "
            "directory with --out"
        ) from error


def renew_certificates(out: Path, *, days: int) -> None:
    """Sign all certificates in ``out`` again, with later ends; keys stay as they are.

    Raises :exc:`CommandError` if there is no authority, or a certificate of another one.
    """
    certificate, key = _files(out, AUTHORITY)
    if not (certificate.exists() and key.exists()):
        raise CommandError(
            f"{certificate} and {key} are needed to renew the certificates; restore them, or "
            "create new certificates with 'ottla certs create --out NEW_DIR'"
        )
    others = sorted(
        file.stem
        for file in out.glob("*.pem")
        if file.with_name(f"{file.stem}-key.pem").exists() and file.stem != AUTHORITY
    )
    try:
        authority = Authority.load(
            Credential(certificate=certificate.read_bytes(), key=key.read_bytes())
        )
        is_new = authority.ends < datetime.now(UTC) + timedelta(days=days)
        if is_new:
            authority = authority.renewed(days=_authority_days(days))
        # All are signed before any is written: one that cannot be leaves the others as they were.
        renewed = {name: _renewed(out / f"{name}.pem", authority, days) for name in others}
        if is_new:
            _replace(certificate, authority.credential.certificate)
        for name, content in renewed.items():
            _replace(out / f"{name}.pem", content)
    except OSError as error:
        raise CommandError(f"cannot renew {error.filename or out}: {error.strerror}") from error
    ends = min(authority.ends, datetime.now(UTC) + timedelta(days=days))
    print(
        f"Valid until {ends:%Y-%m-%d}: {', '.join(others) or 'nothing'}.\n\n"
        "Copy the new certificates to the brokers and clients; the keys are unchanged. Running "
        "brokers reload theirs automatically."
    )
    if is_new:
        print(
            "\n"
            f"The authority was renewed too, until {authority.ends:%Y-%m-%d}: all clients and "
            f"brokers need the new {certificate.name}, but the old one works until it expires."
        )


def _renewed(file: Path, authority: Authority, days: int, *, hosts: Sequence[str] = ()) -> bytes:
    try:
        return authority.renew(file.read_bytes(), days=days, hosts=hosts)
    except InvalidConfigError as error:
        raise CommandError(
            f"cannot renew {file}: {error}; remove it from the directory, or renew it with the "
            "authority that issued it"
        ) from error


def _authority_days(days: int) -> int:
    """Return how long an authority is good that signs certificates for ``days``."""
    return max(AUTHORITY_DAYS_MIN, AUTHORITY_PERIODS * days)


def _check_names(hosts: Sequence[str], clients: Sequence[str]) -> None:
    for client in clients:
        is_taken = client == AUTHORITY or client.startswith(BROKER_NAME_PREFIX)
        if is_taken or not _CLIENT_NAME.match(client):
            raise CommandError(
                f"{client!r} is not a valid client name; use up to 64 letters, digits, '.', '_' "
                f"and '-'. '{AUTHORITY}' and names that start with '{BROKER_NAME_PREFIX}' are "
                "reserved"
            )
    for host in hosts:
        with contextlib.suppress(ValueError):
            ipaddress.ip_address(host)
            continue
        if not _HOST_NAME.match(host):
            raise CommandError(f"{host!r} is neither a host name nor an IP address; omit the port")


def _own_names() -> list[str]:
    """Return the machine's name, if it can stand in a certificate."""
    name = socket.gethostname()
    return [name] if _HOST_NAME.match(name) else []


def _distinct(names: Sequence[str]) -> list[str]:
    return list(dict.fromkeys(names))


def _authority(out: Path, days: int) -> Authority:
    certificate, key = _files(out, AUTHORITY)
    match certificate.exists(), key.exists():
        case False, False:
            authority = Authority.create(AUTHORITY_NAME, days=_authority_days(days))
            _write(out, AUTHORITY, authority.credential)
            return authority
        case True, True:
            authority = Authority.load(
                Credential(certificate=certificate.read_bytes(), key=key.read_bytes())
            )
            _check_lasts(certificate, authority, days)
            return authority
        case has_certificate, _:
            there, missing = (certificate, key) if has_certificate else (key, certificate)
            raise CommandError(
                f"{there} exists, but {missing} is missing; restore it to add certificates from "
                "the same authority, or choose an empty directory with --out"
            )


def _check_lasts(certificate: Path, authority: Authority, days: int) -> None:
    """Refuse an authority that has ended; say if what it signs ends sooner than was asked for."""
    now, renew = (
        datetime.now(UTC),
        f"ottla certs renew --out {shlex.quote(str(certificate.parent))}",
    )
    if authority.ends <= now:
        raise CommandError(
            f"{certificate} expired on {authority.ends:%Y-%m-%d}, so it cannot sign valid "
            f"certificates; renew it and its certificates first: {renew}"
        )
    say(f"{certificate} already exists and signs the new certificates")
    if authority.ends < now + timedelta(days=days):
        say(
            f"{certificate} expires on {authority.ends:%Y-%m-%d}, and so do the certificates "
            f"that it signs; extend it with: {renew}"
        )


def _add(out: Path, name: str, authority: Authority, *, hosts: Sequence[str], days: int) -> None:
    present = [file for file in _files(out, name) if file.exists()]
    if present:
        say(f"{present[0]} already exists and is kept")
        _say_if_ending(present[0])
        return
    _write(out, name, authority.issue(name, hosts=hosts, days=days))


def _say_if_ending(certificate: Path) -> None:
    now_ms = round(time.time() * 1000)
    for validity in validities(certificate=certificate, ca=None):
        if validity.is_ending(now_ms):
            say(validity.sentence(now_ms))


def _files(out: Path, name: str) -> tuple[Path, Path]:
    return out / f"{name}.pem", out / f"{name}-key.pem"


def _write(out: Path, name: str, credential: Credential) -> None:
    certificate, key = _files(out, name)
    # The key first: without its certificate it is of no use, and a second run reports it.
    _create(key, credential.key, _KEY_MODE)
    _create(certificate, credential.certificate, _CERTIFICATE_MODE)


def _create(file: Path, content: bytes, mode: int) -> None:
    """Write a file that must not be there; no other user can read it in between."""
    descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    with os.fdopen(descriptor, "wb") as stream:
        stream.write(content)


def _replace(file: Path, content: bytes) -> None:
    """Put a new certificate in the place of one, so that a reader finds either."""
    new = file.with_name(f".{file.name}.new")
    new.unlink(missing_ok=True)
    _create(new, content, _CERTIFICATE_MODE)
    new.replace(file)


def _advice(out: Path, brokers: int, client: str) -> str:
    directory = shlex.quote(str(out))
    known = f"--certs {directory}"
    if client != CLIENT_DEFAULT:
        files = (("ca", "ca"), ("certificate", client), ("key", f"{client}-key"))
        known = " ".join(f"--ssl-{what}-location {directory}/{name}.pem" for what, name in files)
    variables = "\n".join(
        f"  {environment_variable(key)}={file}"
        for key, file in (
            ("ssl.ca.location", out / "ca.pem"),
            ("ssl.certificate.location", out / "broker-0.pem"),
            ("ssl.key.location", out / "broker-0-key.pem"),
        )
    )
    return (
        f"Certificates for {counted(brokers, 'broker')} and for {client} are in {out}.\n\n"
        f"On this machine     ottla up --brokers {brokers} --certs {directory}\n"
        f"As a client         ottla {known} topic list\n\n"
        "On several machines give each broker ca.pem and its own two files, and set, e.g. for "
        "broker 0:\n"
        f"{variables}\n\n"
        "Keep ca-key.pem away from the brokers: with it, anyone can issue certificates."
    )
