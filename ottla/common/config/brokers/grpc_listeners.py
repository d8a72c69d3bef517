"""Parses and validates the gRPC listeners, including the inter-broker listener."""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from ottla.common.config.addresses import Address
from ottla.common.config.brokers.listeners import (
    AUTO,
    PLAINTEXT,
    REPLICATION_LISTEN,
    SSL,
    GrpcListener,
    ListenerConfig,
    parse_grpc_listeners,
    parse_protocol_map,
)
from ottla.model.limits import BROKER_LISTENERS_MAX

Text = Callable[[str], str]
"""Returns the text of a setting."""


class Problem(NamedTuple):
    """A contradiction between settings."""

    key: str
    """Where the reader should look."""
    sentence: str


def grpc_listeners(text: Text) -> tuple[GrpcListener, ...]:
    """Return the listeners, in the order of the setting."""
    listeners = parse_grpc_listeners(text("grpc.listen"))
    advertised = _grpc_advertised(text)
    automatic = SSL if text("ssl.certificate.location") else PLAINTEXT
    protocols = parse_protocol_map(text("grpc.security.protocol.map"))
    return tuple(
        GrpcListener(
            name=name,
            listen=address,
            advertised=advertised.get(name),
            is_encrypted=protocols.get(name, AUTO).replace(AUTO, automatic) == SSL,
        )
        for name, address in listeners.items()
    )


def _grpc_advertised(text: Text) -> dict[str, Address]:
    """Return the addresses for clients, by listener; what has no name is of the first one."""
    if not (written := text("grpc.advertised")):
        return {}
    first = next(iter(parse_grpc_listeners(text("grpc.listen"))))
    return {name or first: address for name, address in parse_grpc_listeners(written).items()}


def grpc_contradictions(listeners: ListenerConfig, text: Text) -> Iterator[Problem]:
    """Yield what does not fit together."""
    names = [listener.name for listener in listeners.grpc_listeners]
    for name, address in _grpc_advertised(text).items():
        if name not in names:
            yield Problem(
                "grpc.advertised",
                f"grpc.advertised has '{name}', which is not a listener in grpc.listen "
                f"({', '.join(filter(None, names)) or 'whose address has no name'})",
            )
        if address.is_wildcard or not address.port:
            yield Problem(
                "grpc.advertised",
                f"grpc.advertised cannot be '{address}': clients cannot connect to a wildcard "
                "address or to port 0; specify an address that they can reach",
            )
    for name in (listeners.inter_broker, *listeners.inter_broker_others):
        if name not in ("", *names):
            yield Problem(
                "grpc.inter.broker.listener",
                f"grpc.inter.broker.listener has '{name}', which is not a listener in grpc.listen "
                f"({', '.join(filter(None, names)) or 'whose address has no name'})",
            )
    if listeners.replication is not None and len(names) == BROKER_LISTENERS_MAX:
        yield Problem(
            REPLICATION_LISTEN,
            f"{REPLICATION_LISTEN} counts as a gRPC listener, and grpc.listen already has the "
            f"maximum of {BROKER_LISTENERS_MAX}: remove one of them",
        )
    yield from _grpc_protocol_contradictions(listeners, text)
    taken = [listener.listen for listener in listeners.grpc_listeners if listener.listen.port]
    if listeners.http in taken:
        yield Problem(
            "http.listen",
            f"http.listen and grpc.listen cannot both be '{listeners.http}': give one of them "
            "another port",
        )
    if len(set(taken)) < len(taken):
        yield Problem(
            "grpc.listen",
            "grpc.listen has the same address for several listeners: give each its own port",
        )


def _grpc_protocol_contradictions(listeners: ListenerConfig, text: Text) -> Iterator[Problem]:
    key = "grpc.security.protocol.map"
    names = [listener.name for listener in listeners.grpc_listeners]
    for name, protocol in parse_protocol_map(text(key)).items():
        if name not in names:
            yield Problem(key, f"{key} has '{name}', which is not a listener in grpc.listen")
        elif protocol not in (PLAINTEXT, SSL, AUTO):
            yield Problem(
                key,
                f"{key} cannot have '{name}:{protocol}': gRPC clients send user and password "
                "without SASL; use SSL",
            )
        elif protocol == SSL and not text("ssl.certificate.location"):
            yield Problem(
                key,
                f"{key} has '{name}:SSL', which needs ssl.certificate.location and "
                "ssl.key.location",
            )
