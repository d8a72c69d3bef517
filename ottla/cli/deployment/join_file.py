"""The join file: everything that one server needs to become, or stay, a member of its cluster.

``install`` reads it as root. So it has no paths and no free text: each value is a number, matches a
pattern, or is a certificate that is parsed and written anew.

A broker's id follows from its server's number (:mod:`ottla.model.server_plan`), so the plan need
not know how many brokers fit on a server.
"""

import ipaddress
import re
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta, Struct

from ottla.cli.deployment.backup_plan import BACKUP_USER, Backups, BackupSecrets
from ottla.cli.failure import CommandError
from ottla.common.security.certificates import checked_authorities, checked_credential, note_in
from ottla.common.security.identity import BROKER_NAME_PREFIX, INSTALLER
from ottla.model.errors import InvalidConfigError
from ottla.model.ids import BrokerId
from ottla.model.server_plan import IDS_PER_SERVER, SERVERS_MAX
from ottla.model.wording import why_invalid

BROKERS_PER_SERVER_MAX: Final = 32
"""A join file has a certificate for each."""

ANCESTORS_MAX: Final = 1_000
"""A plan forgets its oldest revisions beyond this number."""

FILE_BYTES_MAX: Final = 1 << 20

ADMINISTRATOR: Final = "admin"

PLAN_NAME: Final = r"\A[A-Za-z0-9][A-Za-z0-9_-]{0,63}\Z"
CLUSTER_ID: Final = r"\A[A-Za-z0-9_-]{22}\Z"
_HOST_NAME: Final = re.compile(r"(?=.{1,200}\Z)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9-]+)*\Z")

_Time = Annotated[int, Meta(ge=0, lt=2**47)]


def check_host(name: str) -> None:
    """Raise :exc:`ValueError` unless ``name`` is a host name in lower case, or an IP address."""
    if _HOST_NAME.match(name):
        return
    try:
        if "%" not in name:  # the name of an interface may be any text
            ipaddress.IPv6Address(name)
            return
    except ValueError:
        pass
    raise ValueError(f"{name[:100]!r} is neither a host name nor an IP address")


class Server(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One server of a cluster."""

    name: str
    number: Annotated[int, Meta(ge=1, le=SERVERS_MAX)]
    brokers: Annotated[int, Meta(ge=1, le=BROKERS_PER_SERVER_MAX)] | None = None
    """The number of brokers on the server; ``None`` means as many as fit."""

    def __post_init__(self) -> None:
        check_host(self.name)

    def broker_ids(self, count: int) -> list[BrokerId]:
        """Return the ids of its first ``count`` brokers."""
        return [BrokerId(self.number * IDS_PER_SERVER + index) for index in range(count)]


class Ancestry(Struct, frozen=True, kw_only=True):
    """Where a revision of a plan comes from. It is empty if 0.6.0 wrote the file."""

    revisions: Annotated[tuple[_Time, ...], Meta(max_length=ANCESTORS_MAX)] = ()
    """The earlier revisions, oldest first."""
    recovered_ms: _Time = 0
    """When the plan was last recovered from a server; 0 if it never was."""


class Cluster(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The part of a plan that is not secret. Every server keeps it."""

    name: Annotated[str, Meta(pattern=PLAN_NAME)]
    cluster_id: Annotated[str, Meta(pattern=CLUSTER_ID)]
    created_ms: _Time
    revision: _Time
    """Increases with each plan. It is a time, so that two copies of a plan never share one."""
    servers: Annotated[tuple[Server, ...], Meta(min_length=1, max_length=SERVERS_MAX)]
    removed: Annotated[tuple[Server, ...], Meta(max_length=SERVERS_MAX)] = ()
    shared_names: tuple[str, ...] = ()
    """Further names in the certificates of all brokers."""
    authorities: str
    """The trusted CAs as PEM; two or more while the CA is being replaced."""
    fitting_brokers_max: Annotated[int, Meta(ge=1)] = BROKERS_PER_SERVER_MAX
    """The most brokers on a server without a number of its own. Plans of 0.6.0 have no limit."""
    backups: Backups | None = None

    def __post_init__(self) -> None:
        for name in self.shared_names:
            check_host(name)
        numbers = [each.number for each in (*self.servers, *self.removed)]
        if len(set(numbers)) < len(numbers) or len(self.names) > len(set(self.names)):
            raise ValueError("a server is listed twice")
        if checked_authorities(self.authorities.encode()).decode() != self.authorities:
            raise ValueError("the list of CAs contains something else")

    @property
    def names(self) -> list[str]:
        """The names of the servers."""
        return [each.name for each in self.servers]

    @property
    def last_number(self) -> int:
        """The highest number that a server ever had."""
        return max(each.number for each in (*self.servers, *self.removed))

    def server(self, name: str) -> Server:
        """Return the server of that name; :exc:`ValueError` if there is none."""
        for each in self.servers:
            if each.name == name:
                return each
        raise ValueError(f"{name[:100]!r} is not one of the servers")


class JoinFile(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """What one server is told."""

    version: Literal[1]
    cluster: Cluster
    server_name: str
    written_ms: _Time
    password: Annotated[str, Meta(pattern=r"\A[A-Za-z0-9_-]{16,128}\Z")]
    """The administrator's password. Servers do not store it."""
    credentials: dict[str, str]
    """Certificate and key as one PEM text, by the name in the certificate."""
    keeps_credentials: bool = False
    """Others may not trust the issuer yet, so a server keeps those that are still valid."""
    backup_secrets: BackupSecrets | None = None

    def __post_init__(self) -> None:
        if list(self.credentials) != credential_names(self.server, BROKERS_PER_SERVER_MAX):
            raise ValueError("its certificates are not those of its server")
        authorities = self.cluster.authorities.encode()
        if (self.backup_secrets is None) != (self.cluster.backups is None):
            raise ValueError("it has only a part of what backups need")
        credentials = dict(self.credentials)
        if self.backup_secrets is not None:
            credentials[BACKUP_USER] = self.backup_secrets.credential
        for name, text in credentials.items():
            if checked_credential(text.encode(), name, authorities).decode() != text:
                raise ValueError(f"the certificate {name} contains something else")

    def __repr__(self) -> str:
        return f"<JoinFile of {self.server_name}>"

    @property
    def server(self) -> Server:
        """The server that it is for."""
        return self.cluster.server(self.server_name)

    @property
    def ancestry(self) -> Ancestry:
        """The plan's earlier revisions, which are a note in the installer's certificate."""
        note = note_in(self.credentials[INSTALLER].encode())
        remedy = "repeat the plan on the workstation, and use the new file"
        return decode(note.encode() or b"{}", Ancestry, what="the join file", remedy=remedy)


def credential_names(server: Server, brokers: int) -> list[str]:
    """Return the names in the certificates of a server with that many brokers."""
    return [INSTALLER, *(f"{BROKER_NAME_PREFIX}{each}" for each in server.broker_ids(brokers))]


def encode(value: Struct) -> bytes:
    """Return the content of a file."""
    return msgspec.json.format(msgspec.json.encode(value)) + b"\n"


def decode[T](content: bytes, kind: type[T], *, what: str, remedy: str) -> T:
    """Return the validated content of a file; raises :exc:`CommandError`."""
    try:
        if not content or len(content) > FILE_BYTES_MAX:
            raise ValueError("it is too large" if content else "it is empty")  # noqa: TRY301
        return msgspec.json.decode(content, type=kind)
    except (ValueError, msgspec.DecodeError, RecursionError, InvalidConfigError) as error:
        reason = why_invalid(error).encode("unicode_escape").decode()[:300]
        raise CommandError(f"{what} is not valid ({reason}); {remedy}") from None
