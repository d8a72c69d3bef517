"""Computes the configuration of each broker of ``ottla up`` before any of them starts.

Broker *i* gets the *i*-th of consecutive ports (or any free port for port 0) and its own directory.
Replication ports are any free ones unless configured, so that clusters can run side by side.
All get the same voters: the first three brokers, or the first five of five or more. Of two brokers
only the first votes, because two voters tolerate no more failures than one. An existing cluster
keeps its voters when the number of brokers changes.

Unless the user sets them, ``default.replication.factor`` is 3 and ``min.insync.replicas`` is 2, if
there are enough brokers.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ottla.cli.failure import CommandError
from ottla.cli.server.archive import TOPIC_DEFAULTS
from ottla.cli.server.local_voters import broker_directories, local_voters
from ottla.cli.server.options import Sources, load
from ottla.cli.server.ports import Endpoint, check_port, free_ports
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.archive_settings import ARCHIVE_EMBEDDED, ARCHIVE_LOCATION
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.inter_broker_settings import SECRET_LOCATION
from ottla.common.config.brokers.listeners import (
    REPLICATION_LISTEN,
    GrpcListener,
    KafkaListener,
    write_listeners,
)
from ottla.common.config.brokers.registry_settings import REGISTRY_LISTEN
from ottla.common.config.brokers.sources import Found
from ottla.common.config.registry_urls import REGISTRY_ADVERTISED
from ottla.common.security.broker_secret import create_secret_file
from ottla.model.ids import BrokerId
from ottla.model.limits import REPLICAS_FOR_FAILOVER, REPLICAS_IN_SYNC_FOR_FAILOVER

SECRET_FILE: Final = "broker-secret"  # noqa: S105 -- the name of a file
"""Beside the data directories, if the brokers need a secret and the user has set none."""

_DEFAULTS: Final = "the default of ottla up"

_PORT_ATTEMPTS_MAX: Final = 10
"""The system seldom offers a port that is already planned for another row."""

UP_DEFAULTS: Final[tuple[Found, ...]] = (
    Found("group.initial.rebalance.delay.ms", "0", _DEFAULTS),
    Found("group.consumer.assignment.interval.ms", "0", _DEFAULTS),
)
"""The defaults for one broker and for several. Someone who tries things out should not have to wait
for other members of a group."""

_OF_ONE_BROKER: Final[Mapping[str, str]] = {
    "node.id": "the brokers are numbered from 0",
    "log.dir": "each broker has its own directory under --data",
    "grpc.advertised": "each broker advertises its listen address",
    "advertised.listeners": "each broker advertises its listen address",
    REGISTRY_ADVERTISED: "each broker advertises its listen address",
    "controller.quorum.voters": "the first brokers are the voters",
    "controller.quorum.bootstrap.servers": "the brokers form a cluster of their own",
}
"""Settings that several brokers cannot share, and what they have instead."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedBroker:
    """The part of the configuration that is one broker's own."""

    node_id: int
    grpc: Address
    http: Address
    kafka: Mapping[str, Address]
    """The address of each Kafka listener by its name, in the order of the listeners."""
    log_dir: Path
    settings: Mapping[str, str]
    """Everything above, and what the brokers have in common, by key."""

    @property
    def reached(self) -> Address:
        """Where programs of this machine connect to it."""
        return _reached(self.grpc)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterPlan:
    """The brokers of one ``ottla up``."""

    brokers: Sequence[PlannedBroker]
    common: BrokerConfig
    """What they share."""
    voters: frozenset[BrokerId]

    @property
    def bootstrap(self) -> str:
        """The addresses for clients."""
        return ",".join(str(broker.reached) for broker in self.brokers)

    @property
    def kafka_bootstrap(self) -> str:
        """The addresses for clients of Kafka's protocol; empty if there are none."""
        return ",".join(
            str(_reached(next(iter(broker.kafka.values()))))
            for broker in self.brokers
            if broker.kafka
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """The options of the command line for a cluster."""

    count: int
    sources: Sources
    is_count_specified: bool = True
    """False if ``count`` is the default."""
    flags: Sequence[Found] = ()
    """Settings that follow from other flags."""
    defaults: Sequence[Found] = UP_DEFAULTS
    """What holds where no source says otherwise."""
    certificates: Path | None = None
    """Directory that ``ottla certs create`` made; ``None``: no TLS but by settings."""
    host: str | None = None
    grpc_port: int | None = None
    kafka_port: int | None = None
    http_port: int | None = None
    registry_port: int | None = None


def plan_cluster(wanted: Wanted) -> ClusterPlan:
    """Decide where each broker listens and keeps its data, and what they share.

    Raises :exc:`CommandError` if the settings do not go together, a port is taken, or the data
    belongs to a cluster with more voters.
    """
    common = common_config(wanted)
    _refuse_settings_of_one(wanted, common)
    count, host = wanted.count, wanted.host
    first = chosen_grpc(common.listeners.grpc_listeners, host=host, port=wanted.grpc_port)
    rows = _Rows(count)
    grpc = rows.row(Endpoint("gRPC", first, count))
    kafka = {
        name: rows.row(Endpoint("Kafka", address, count))
        for name, address in chosen_listeners(
            common.listeners.kafka, host=host, port=wanted.kafka_port
        ).items()
    }
    first = chosen_address(common.listeners.http, host=host, port=wanted.http_port)
    http = rows.row(Endpoint("HTTP", first, count))
    registry = chosen_registry(common, host=host, port=wanted.registry_port)
    registries = [] if registry is None else rows.row(Endpoint("schema registry", registry, count))
    first = common.listeners.replication or Address(grpc[0].host, 0)
    replication = rows.row(Endpoint("gRPC replication", first, count, by_flags=False))
    # The data directories of the other brokers are siblings of that of broker 0.
    directories = broker_directories(common.storage.log_dir.parent, count)
    voters = local_voters(directories, is_count_specified=wanted.is_count_specified)
    shared = {
        **{found.key: found.text for found in wanted.flags},
        **_shared(common),
        **_authentication(common),
    }
    return ClusterPlan(
        common=common,
        voters=voters.ids,
        brokers=[
            PlannedBroker(
                node_id=node_id,
                grpc=grpc[node_id],
                http=http[node_id],
                kafka={name: row[node_id] for name, row in kafka.items()},
                log_dir=directories[node_id],
                settings={
                    **shared,
                    **voters.settings(directories[node_id], list(map(_reached, grpc))),
                    **certificate_settings(wanted.certificates, node_id),
                    "node.id": str(node_id),
                    "log.dir": str(directories[node_id]),
                    "grpc.listen": str(grpc[node_id]),
                    REPLICATION_LISTEN: str(replication[node_id]),
                    "http.listen": str(http[node_id]),
                    **({REGISTRY_LISTEN: str(registries[node_id])} if registries else {}),
                    "listeners": write_listeners(
                        {name: row[node_id] for name, row in kafka.items()}
                    ),
                },
            )
            for node_id in range(count)
        ],
    )


def chosen_address(below: Address, *, host: str | None, port: int | None) -> Address:
    """Return the address of the settings, changed by the flags; ``None``: not given."""
    return Address(
        below.host if host is None else host.strip("[]"), below.port if port is None else port
    )


def chosen_registry(below: BrokerConfig, *, host: str | None, port: int | None) -> Address | None:
    """Return the registry's address, changed by the flags; ``None``: automatic, or off.

    Automatic ports are not consecutive, because 8083 is that of Kafka Connect.
    """
    listen = below.registry.listen
    if port is None and (listen is None or below.registry.is_automatic):
        return None
    return chosen_address(listen or below.listeners.grpc, host=host, port=port)


def chosen_grpc(below: Sequence[GrpcListener], *, host: str | None, port: int | None) -> Address:
    """Return the gRPC listener of the settings, changed by the flags.

    Raises :exc:`CommandError` if there are several.
    """
    if len(below) > 1:
        raise CommandError(
            f"grpc.listen has the listeners {', '.join(listener.name for listener in below)}, "
            "but this command gives each broker only one, set by --host and --grpc-port; remove "
            "the others, or start each broker with 'ottla broker'"
        )
    return chosen_address(below[0].listen, host=host, port=port)


def chosen_listeners(
    below: Sequence[KafkaListener], *, host: str | None, port: int | None
) -> dict[str, Address]:
    """Return the listeners of the settings, changed by the flags, by name.

    Raises :exc:`CommandError` if one port is given for several listeners.
    """
    if port is not None and len(below) > 1:
        names = ", ".join(listener.name for listener in below)
        raise CommandError(
            f"--kafka-port sets one port, but there are several listeners ({names}); specify "
            "their ports in the setting listeners"
        )
    return {
        listener.name: chosen_address(listener.listen, host=host, port=port) for listener in below
    }


def certificate_settings(directory: Path | None, node_id: int) -> dict[str, str]:
    """Return the settings for the files that ``ottla certs create`` made for one broker."""
    if directory is None:
        return {}
    return {
        "ssl.ca.location": str(directory / "ca.pem"),
        "ssl.certificate.location": str(directory / f"broker-{node_id}.pem"),
        "ssl.key.location": str(directory / f"broker-{node_id}-key.pem"),
    }


def common_config(wanted: Wanted) -> BrokerConfig:
    """Load the sources as broker 0 gets them."""
    copies = Found(
        "default.replication.factor", str(min(REPLICAS_FOR_FAILOVER, wanted.count)), _DEFAULTS
    )
    flags = [
        *wanted.flags,
        *(Found(*pair, "--certs") for pair in certificate_settings(wanted.certificates, 0).items()),
    ]
    config = load(wanted.sources, flags=flags, defaults=[*wanted.defaults, copies])
    if config.topics.replication_factor >= REPLICAS_FOR_FAILOVER:
        needed = Found("min.insync.replicas", str(REPLICAS_IN_SYNC_FOR_FAILOVER), _DEFAULTS)
        config = load(wanted.sources, flags=flags, defaults=[*wanted.defaults, copies, needed])
    return config


def _refuse_settings_of_one(wanted: Wanted, common: BrokerConfig) -> None:
    for key, instead in _OF_ONE_BROKER.items():
        if key in common.values:
            raise CommandError(
                f"{key} is set, but {wanted.count} brokers cannot share it: {instead}; remove "
                "it, specify --brokers 1, or start each broker with 'ottla broker'"
            )


class _Rows:
    """Rows of ports, one port for each broker, none of them twice."""

    def __init__(self, count: int) -> None:
        self.count = count
        self._taken: dict[int, Endpoint] = {}

    def row(self, endpoint: Endpoint) -> list[Address]:
        """Return an address for each broker."""
        first = endpoint.address
        row = self._any(first) if not first.port else self._from(endpoint)
        self._taken.update((address.port, endpoint) for address in row)
        if first.port:
            check_port(endpoint)
        return row

    def _any(self, first: Address) -> list[Address]:
        for _ in range(_PORT_ATTEMPTS_MAX):
            free = free_ports(first.host, self.count)
            if self._taken.keys().isdisjoint(free):
                return [first._replace(port=port) for port in free]
        raise CommandError(
            f"{first.host} has too few free ports for {self.count} brokers; specify fewer with "
            "--brokers"
        )

    def _from(self, endpoint: Endpoint) -> list[Address]:
        first = endpoint.address
        row = [first._replace(port=first.port + index) for index in range(self.count)]
        for address in row:
            if address.port in self._taken:
                other = self._taken[address.port]
                raise CommandError(
                    f"port {address.port} would be used for both {other.what} and {endpoint.what}, "
                    f"because each needs {self.count} consecutive ports; choose {other.option} "
                    f"and {endpoint.option} further apart"
                )
        return row


def _shared(common: BrokerConfig) -> dict[str, str]:
    keys = (
        "min.insync.replicas",
        "ssl.client.auth",
        ARCHIVE_LOCATION,
        ARCHIVE_EMBEDDED,
        *(found.key for found in (*UP_DEFAULTS, *TOPIC_DEFAULTS)),
    )
    return {
        "default.replication.factor": str(common.topics.replication_factor),
        **{key: common.values[key] for key in keys if key in common.values},
    }


def _authentication(common: BrokerConfig) -> dict[str, str]:
    """Return the settings by which the brokers authenticate to each other; may create a secret."""
    if not common.lacks_broker_credentials:
        return {}
    file = common.storage.log_dir.parent.absolute() / SECRET_FILE
    try:
        create_secret_file(file)
    except OSError as error:
        raise CommandError(
            f"cannot write the brokers' secret to {file}: {error.strerror}; choose another "
            "directory with --data"
        ) from error
    return {SECRET_LOCATION: str(file)}


def _reached(listen: Address) -> Address:
    """Return where a broker of this machine is reached."""
    if not listen.is_wildcard:
        return listen
    return listen._replace(host="::1" if ":" in listen.host else "127.0.0.1")
