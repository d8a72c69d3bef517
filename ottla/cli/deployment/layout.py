"""A server's files and ports, and the settings of its brokers.

``server.json`` says which server of which cluster this is. The brokers' settings are derived from
it at each start, and never stored. No broker is configured with voters, only with addresses to join
through, so an empty data directory cannot found a cluster. The founder has that on record in its
directory (:mod:`ottla.storage.directory.quorum_voters`).
"""

import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Annotated, Final

from msgspec import Meta, Struct

from ottla.cli.deployment.backup_plan import BACKUP_METRICS_PORT, BACKUP_USER
from ottla.cli.deployment.join_file import (
    ADMINISTRATOR,
    BROKERS_PER_SERVER_MAX,
    Ancestry,
    Cluster,
    Server,
    decode,
)
from ottla.cli.failure import CommandError
from ottla.cli.server.options import Sources, load
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BadConfigurationError
from ottla.common.config.brokers.registry_settings import REGISTRY_PORT_DEFAULT
from ottla.common.config.brokers.sources import Found, settings_in_file
from ottla.common.security.identity import BROKER_NAME_PREFIX, INSTALLER_PRINCIPAL
from ottla.model.ids import BrokerId
from ottla.model.limits import MIB

USER: Final = "ottla"
UNIT: Final = "ottla-server.service"
BACKUP_UNIT: Final = "ottla-backup.service"

SCRAPER: Final = "ottla-prometheus"
"""The name in the certificate with which Prometheus reads the metrics."""

GRPC_PORT: Final = 7092
REPLICATION_PORT: Final = 7292
HTTP_PORT: Final = 8092
KAFKA_PORT: Final = 9092
"""The Kafka port of a server's first broker. Each further broker has the next ports, as with
``ottla up``."""

BROKER_CORES_SHARE: Final = 0.75
"""The other cores are for the kernel, compaction, uploads and the console."""

MEMORY_PER_BROKER_BYTES: Final = 1024 * MIB
"""The memory per broker: twice what a broker needs, so that the kernel can cache logs."""

_EVERY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 -- clients and other servers connect
_ORIGIN: Final = "the server's installation"

_PRINCIPALS: Final = {
    # Only super users may read scheduled records, which a backup includes.
    "super.users": (f"User:{ADMINISTRATOR}", INSTALLER_PRINCIPAL, f"User:CN={BACKUP_USER}"),
    "authorizer.metrics.names.principals": (f"User:CN={SCRAPER}",),
}
"""The user's own settings add to these."""


class Installation(Struct, frozen=True, kw_only=True):
    """The content of ``server.json``. It has no secrets."""

    cluster: Cluster
    server_name: str
    brokers: Annotated[int, Meta(ge=1, le=BROKERS_PER_SERVER_MAX)]
    ancestry: Ancestry = Ancestry()

    def __post_init__(self) -> None:
        self.cluster.server(self.server_name)

    @property
    def server(self) -> Server:
        """This server."""
        return self.cluster.server(self.server_name)

    @property
    def broker_ids(self) -> list[BrokerId]:
        """The brokers of this server. Only the first can be a voter."""
        return self.server.broker_ids(self.brokers)


class Layout:
    """Where a server's files are, below ``root``."""

    def __init__(self, root: Path = Path("/")) -> None:
        self.root = root
        self.configuration = root / "etc/ottla"
        self.installation = self.configuration / "server.json"
        self.settings = self.configuration / "server.toml"
        """The user's own, for all brokers; optional."""
        self.authorities = self.configuration / "ca.pem"
        self.unit = root / "etc/systemd/system" / UNIT
        self.backup_unit = self.unit.with_name(BACKUP_UNIT)
        self.backup_keys = self.configuration / "backup-keys.env"
        self.data = root / "var/lib/ottla"
        self.joining = self.data / "joining"
        """Exists until the cluster has been adapted to this new server."""
        self.applied_password = self.configuration / "password-digest"
        """Identifies the plan's password that was applied last."""

    def credential(self, name: str) -> Path:
        """Return the file with a certificate and its key, which are thus replaced together."""
        return self.configuration / f"{name}.pem"

    def directory(self, broker_id: int) -> Path:
        """Return a broker's data directory."""
        return self.data / f"{BROKER_NAME_PREFIX}{broker_id}"

    def installed(self) -> Installation | None:
        """Return what is installed; raises :exc:`CommandError` if the file is damaged."""
        if not self.installation.exists():
            return None
        remedy = "remove it, and install the server's join file again"
        content = self.installation.read_bytes()
        return decode(content, Installation, what=str(self.installation), remedy=remedy)

    def sources(self) -> Sources:
        """Return the sources of the user's own settings."""
        return Sources(self.settings if self.settings.exists() else None, (), None)

    def own_settings(self) -> dict[str, str]:
        """Return the user's own settings; raises :exc:`CommandError` if they cannot be read."""
        try:
            found = settings_in_file(self.settings) if self.settings.exists() else []
        except BadConfigurationError as error:
            raise CommandError(str(error)) from error
        return {each.key: each.text for each in found}


def brokers_that_fit(*, cores: int, memory_bytes: int) -> int:
    """Return how many brokers a server can run without being asked for more."""
    fitting = min(int(cores * BROKER_CORES_SHARE), memory_bytes // MEMORY_PER_BROKER_BYTES)
    return max(1, min(fitting, BROKERS_PER_SERVER_MAX))


def first_addresses(servers: Iterable[Server], port: int) -> str:
    """Return the addresses of the servers' first brokers, separated by commas."""
    return ",".join(str(Address(each.name, port)) for each in servers)


def broker_settings(
    installation: Installation, layout: Layout, environment: Mapping[str, str] = os.environ
) -> list[Mapping[str, str]]:
    """Return what each broker gets besides the user's own settings.

    Raises :exc:`CommandError` if those are invalid, or include one that is set here.
    """
    cluster, own = installation.cluster, layout.own_settings()
    defaults = {
        "listen.host": _EVERY_ADDRESS,
        "http.console.cluster.name": cluster.name,
        "http.console.hosts": ",".join((installation.server_name, *cluster.shared_names)),
        "http.metrics.targets": ",".join(
            str(Address(installation.server_name, HTTP_PORT + index))
            for index in range(installation.brokers)
        ),
    }
    shared = {key: own.get(key, text) for key, text in defaults.items()}
    for key, principals in _PRINCIPALS.items():
        shared[key] = ";".join(filter(None, (*principals, own.get(key))))
    brokers = [
        _fixed_settings(installation, layout, index, shared["listen.host"])
        for index in range(installation.brokers)
    ]
    if fixed := sorted(own.keys() & {*brokers[0], "controller.quorum.voters"}):
        raise CommandError(
            f"{fixed[0]} is set by the installation; remove it from {layout.settings}"
        )
    flags = [Found(key, text, _ORIGIN) for key, text in (shared | brokers[0]).items()]
    load(layout.sources(), flags=flags, environment=environment)
    return [shared | each for each in brokers]


def _fixed_settings(
    installation: Installation, layout: Layout, index: int, host: str
) -> dict[str, str]:
    broker_id, name = installation.broker_ids[index], installation.server_name
    credential = str(layout.credential(f"{BROKER_NAME_PREFIX}{broker_id}"))
    return {
        "node.id": str(broker_id),
        "log.dir": str(layout.directory(broker_id)),
        "brokers.per.machine": str(installation.brokers),
        "controller.quorum.bootstrap.servers": first_addresses(
            installation.cluster.servers, GRPC_PORT
        ),
        "grpc.listen": str(Address(host, GRPC_PORT + index)),
        "grpc.advertised": str(Address(name, GRPC_PORT + index)),
        "grpc.replication.listen": str(Address(host, REPLICATION_PORT + index)),
        "listeners": f"SASL_SSL://{Address(host, KAFKA_PORT + index)}",
        "advertised.listeners": f"SASL_SSL://{Address(name, KAFKA_PORT + index)}",
        "http.listen": str(Address(host, HTTP_PORT + index)),
        "schema.registry.listen": "off" if index else str(Address(host, REGISTRY_PORT_DEFAULT)),
        "ssl.ca.location": str(layout.authorities),
        "ssl.certificate.location": credential,
        "ssl.key.location": credential,
        "authorizer.enable": "true",
    }


def broker_addresses(installation: Installation, layout: Layout, port: int) -> list[Address]:
    """Return where each broker listens, given the port of the first."""
    host = layout.own_settings().get("listen.host", _EVERY_ADDRESS)
    return [Address(host, port + index) for index in range(installation.brokers)]


def ports_to_open(brokers: int) -> str:
    """Return a table of the ports of a server, and who needs them."""

    def row(first: int) -> str:
        return f"{first}-{first + brokers - 1}" if brokers > 1 else str(first)

    rows = {
        row(GRPC_PORT): "the other servers, your workstation and Python clients",
        row(REPLICATION_PORT): "the other servers",
        row(KAFKA_PORT): "Kafka clients and your workstation",
        row(HTTP_PORT): "the console and metrics",
        str(BACKUP_METRICS_PORT): "the metrics of backups, if the plan has any",
        str(REGISTRY_PORT_DEFAULT): "clients of the schema registry",
    }
    return "\n".join(f"  {ports:<9}  for {users}" for ports, users in rows.items())
