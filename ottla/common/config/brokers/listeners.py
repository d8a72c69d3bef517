"""Parses a broker's Kafka and gRPC listeners, in Kafka's syntax.

``listeners`` has each listener's name and address: ``PLAINTEXT://0.0.0.0:9092``.
``advertised.listeners`` has the addresses for clients under the same names, and
``listener.security.protocol.map`` the protocols; a name that is itself a protocol needs no entry. A
client gets every broker's address for the listener that it connected to, so several listeners serve
clients in several networks.

``grpc.listen`` and ``grpc.advertised`` are the same for gRPC. Mostly there is one listener, which
is then written without a name: ``0.0.0.0:7092``.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.config.addresses import Address, parse_address
from ottla.model.limits import BROKER_LISTENER_NAME_CHARACTERS_MAX, BROKER_LISTENERS_MAX

PLAINTEXT: Final = "PLAINTEXT"
SSL: Final = "SSL"
SASL_PLAINTEXT: Final = "SASL_PLAINTEXT"
SASL_SSL: Final = "SASL_SSL"
SECURITY_PROTOCOLS: Final = (PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL)
AUTO: Final = "AUTO"
"""The protocol that follows the TLS settings: SSL with a certificate, PLAINTEXT without one."""

REPLICATION_LISTEN: Final = "grpc.replication.listen"
REPLICATION: Final = "replication"
"""The name under which a broker registers ``grpc.replication.listen`` if it requires certificates.
Configured listeners have names in upper case, so none has this one."""
UNCERTIFIED_REPLICATION: Final = "replication-uncertified"
"""The name under which a broker registers ``grpc.replication.listen`` if it requires no
certificates. Brokers before 0.7.0 must ignore such a port, because they would sign their calls to
it for no broker."""
REPLICATION_NAMES: Final = (REPLICATION, UNCERTIFIED_REPLICATION)

EVERY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 -- what no host means, as in Kafka

_NAME = re.compile(rf"[A-Z0-9_.-]{{1,{BROKER_LISTENER_NAME_CHARACTERS_MAX}}}\Z")


class KafkaListener(Struct, frozen=True, kw_only=True):
    """One of a broker's listeners."""

    name: str
    listen: Address
    """Port 0 is any free one."""
    security_protocol: str
    advertised: Address | None = None
    """The address that clients get; ``None``: where it listens, if that is an address."""

    @property
    def is_encrypted(self) -> bool:
        """Whether it speaks TLS."""
        return self.security_protocol in (SSL, SASL_SSL)

    @property
    def has_sasl(self) -> bool:
        """Whether clients must prove who they are."""
        return self.security_protocol in (SASL_PLAINTEXT, SASL_SSL)

    def __str__(self) -> str:
        return f"{self.name}://{self.listen}"


class GrpcListener(Struct, frozen=True, kw_only=True):
    """One of the places where a broker serves gRPC."""

    name: str
    """The listener's name, or empty if it was written without one."""
    listen: Address
    """Port 0 is any free one."""
    advertised: Address | None = None
    """The address for clients that came by it; ``None``: where it listens, or the machine's name if
    that is every address."""
    is_encrypted: bool = False
    """Whether it speaks TLS."""


@dataclass(frozen=True, slots=True)
class OtherRegistry:
    """A schema registry that the console uses instead of the cluster's."""

    url: str = field(repr=False)
    ca: Path | None


class ListenerConfig(Struct, frozen=True, kw_only=True):
    """Where it serves. Port 0 means any free port."""

    grpc_listeners: tuple[GrpcListener, ...]
    """The gRPC listeners, in the order of the setting. There is at least one."""
    http: Address
    inter_broker: str = ""
    """The gRPC listener at which this broker reaches others; if empty, it uses their first."""
    inter_broker_others: tuple[str, ...] = ()
    """Further listeners that serve calls between brokers, while brokers move to another one."""
    replication: Address | None = None
    """Where followers bypass the TLS relay, if there is one."""
    kafka: tuple[KafkaListener, ...] = ()
    """The Kafka listeners, in the order of the setting. The first one is shown to users."""
    http_requires_tls: bool = False
    """Whether HTTP requires TLS, so that only probes are served in plaintext."""
    metrics_targets: tuple[str, ...] = ()
    console_enabled: bool = True
    console_hosts: tuple[str, ...] = ()
    """Names under which browsers may open the console."""
    console_cluster_name: str = ""
    connect_worker: str = ""
    """Where the console asks for connectors."""
    console_registry: OtherRegistry | None = None

    @property
    def http_scheme(self) -> str:
        """The scheme of the URL that is shown to users."""
        return "https" if self.http_requires_tls else "http"

    @property
    def grpc(self) -> Address:
        """Where the first gRPC listener listens."""
        return self.grpc_listeners[0].listen

    @property
    def to_brokers(self) -> GrpcListener:
        """The listener by whose name and protocol this broker connects to others."""
        named = (one for one in self.grpc_listeners if one.name == self.inter_broker)
        return next(named, self.grpc_listeners[0])

    @property
    def is_encrypted_between_brokers(self) -> bool:
        """Whether this broker connects to others over TLS."""
        return self.to_brokers.is_encrypted

    @property
    def advertised(self) -> Address | None:
        """The address that clients and other brokers get."""
        return self.grpc_listeners[0].advertised


def parse_listeners(text: str) -> dict[str, Address]:
    """Return the address of each listener in ``NAME://host:port,OTHER://host:port``, in order.

    A listener without a host is on every address. :exc:`ValueError` if the text is anything else,
    or names a listener twice.
    """
    listeners: dict[str, Address] = {}
    for part in text.split(",") if text else ():
        name, separator, address = part.strip().partition("://")
        name = name.upper()
        if not separator or not _NAME.match(name) or name in listeners:
            raise ValueError(text)
        listeners[name] = parse_address(
            f"{EVERY_ADDRESS}{address}" if address.startswith(":") else address
        )
    if len(listeners) > BROKER_LISTENERS_MAX:
        raise ValueError(text)
    return listeners


def write_listeners(listeners: Mapping[str, Address]) -> str:
    """Return the text that :func:`parse_listeners` reads."""
    return ",".join(f"{name}://{address}" for name, address in listeners.items())


def parse_grpc_listeners(text: str) -> dict[str, Address]:
    """Return the addresses in ``host:port``, whose name is empty, or in what Kafka's listeners are.

    Raises :exc:`ValueError` if the text is neither.
    """
    return parse_listeners(text) if "://" in text else {"": parse_address(text)}


def write_grpc_listeners(listeners: Mapping[str, Address]) -> str:
    """Return the text that :func:`parse_grpc_listeners` reads."""
    return str(listeners[""]) if "" in listeners else write_listeners(listeners)


def parse_protocol_map(text: str) -> dict[str, str]:
    """Return the protocol of each listener, or ``AUTO``, in ``NAME:PROTOCOL,OTHER:PROTOCOL``.

    :exc:`ValueError` if the text is anything else, or names a listener twice.
    """
    protocols: dict[str, str] = {}
    for part in text.split(",") if text else ():
        name, _, protocol = part.strip().upper().partition(":")
        known = protocol in {*SECURITY_PROTOCOLS, AUTO}
        if not _NAME.match(name) or name in protocols or not known:
            raise ValueError(text)
        protocols[name] = protocol
    return protocols
