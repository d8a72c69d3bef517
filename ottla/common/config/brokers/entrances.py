"""Decides which of a broker's entrances need a login: a password, a token or a certificate.

The settings say that for each Kafka listener, by its security protocol, and for encrypted gRPC
listeners, by ``ssl.client.auth``. The other entrances follow, so that none is left open:

==============================  ==================================================================
entrance                        needs a login if
==============================  ==================================================================
gRPC                            every Kafka listener does
HTTP API, schema registry       any listener does, or there are rules and others can reach it
console                         gRPC does, or clients are restricted and others can reach it
``/metrics``                    every Kafka and gRPC listener does
==============================  ==================================================================

Open and closed listeners may run side by side while clients move. ``ottla doctor`` fails meanwhile.
"""

from typing import TYPE_CHECKING

from msgspec import Struct

from ottla.common.config.addresses import Address

if TYPE_CHECKING:
    from ottla.common.config.brokers.broker_config import BrokerConfig


class Entrance(Struct, frozen=True):
    """A listener for clients."""

    name: str
    listen: Address
    is_encrypted: bool
    needs_login: bool


def entrances(config: BrokerConfig) -> list[Entrance]:
    """Return the Kafka and gRPC listeners."""
    return _kafka(config) + [
        Entrance(
            f"gRPC listener {each.name}" if each.name else "gRPC",
            each.listen,
            each.is_encrypted,
            grpc_needs_login(config) or config.checks_certificates(each),
        )
        for each in config.listeners.grpc_listeners
    ]


def _kafka(config: BrokerConfig) -> list[Entrance]:
    return [
        Entrance(
            f"Kafka listener {each.name}",
            each.listen,
            each.is_encrypted,
            each.has_sasl or (each.is_encrypted and config.tls.client_certificate_required),
        )
        for each in config.listeners.kafka
    ]


def is_closed(config: BrokerConfig) -> bool:
    """Return whether every Kafka and gRPC listener needs a login."""
    return all(each.needs_login for each in entrances(config))


def open_to_all(config: BrokerConfig) -> list[Entrance]:
    """Return the listeners on which any client from another machine may do everything."""
    found = [
        each for each in entrances(config) if not (each.needs_login or each.listen.is_loopback)
    ]
    return [] if config.access.is_enforced else found


def grpc_needs_login(config: BrokerConfig) -> bool:
    """Return whether all gRPC listeners reject anonymous clients."""
    if config.access.grpc_requires_user is not None:
        return config.access.grpc_requires_user
    return {each.needs_login for each in _kafka(config)} == {True}


def http_needs_login(config: BrokerConfig, listen: Address | None = None) -> bool:
    """Return whether an API at ``listen``, by default the HTTP port, needs one.

    What ``User:ANONYMOUS`` may do was decided for the listeners, not for further ports.
    """
    return (
        config.tls.client_certificate_required
        or any(each.needs_login for each in entrances(config))
        or (config.access.is_enforced and not (listen or config.listeners.http).is_loopback)
    )


def console_needs_login(config: BrokerConfig) -> bool:
    """Return whether the console, which is a client of gRPC, rejects anonymous visitors."""
    return (
        config.tls.client_certificate_required
        or grpc_needs_login(config)
        or (config.restricts_clients and not config.listeners.http.is_loopback)
    )


def metrics_need_login(config: BrokerConfig) -> bool:
    """Return whether ``/metrics`` rejects anonymous clients."""
    if config.access.metrics_require_user is not None:
        return config.access.metrics_require_user
    return is_closed(config)
