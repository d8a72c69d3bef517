"""Puts the console on a broker's HTTP port, where that opens nothing that is closed otherwise."""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING

from ottla.config.addresses import Address

if TYPE_CHECKING:
    from ottla.broker.lifecycle import Broker
    from ottla.client.settings import ConnectionOptions
    from ottla.config.broker_config import BrokerConfig
    from ottla.console.clients import Reach
    from ottla.http.asgi import Application


def console_of(config: BrokerConfig, broker: Broker) -> Application:
    """Make the console of a broker. Only one that is looked at pays for its imports."""
    from ottla.console.application import console  # noqa: PLC0415
    from ottla.console.clients import Reach  # noqa: PLC0415

    def reach() -> Reach | None:
        if not broker.is_started:
            return None
        grpc = broker.addresses.grpc
        reached = Address("127.0.0.1", grpc.port) if grpc.is_wildcard else grpc
        return Reach(str(reached), _options(config))

    return console(
        reach,
        names=names_of(config),
        has_users=config.access.is_enforced,
        needs_user=config.access.is_enforced and config.tls.client_certificate_required,
        closed=why_closed(config),
        connect_worker=config.listeners.connect_worker,
    )


def _options(config: BrokerConfig) -> ConnectionOptions:
    tls = config.tls
    if not tls.enabled:
        return {}
    if tls.client_certificate_required:
        # With rules, what counts is the user who has logged in. Without, those who reach a console
        # that serves this machine alone may do what the broker may.
        return {
            "ssl_ca_location": tls.ca,
            "ssl_certificate_location": tls.certificate,
            "ssl_key_location": tls.key,
        }
    return {"ssl_ca_location": tls.ca, "security_protocol": "SSL"}


def why_closed(config: BrokerConfig) -> str | None:
    """Return why the console serves nobody: it must open nothing that is closed otherwise."""
    listeners = config.listeners
    if not listeners.console_enabled:
        return "The console is off (http.console.enable)."
    if listeners.http.is_loopback:
        return None
    if config.access.is_enforced:
        return (
            "Passwords would cross the network readable. Have http.listen at 127.0.0.1, and open "
            "the console there, or through SSH."
        )
    clients_are_checked = config.tls.client_certificate_required
    if clients_are_checked or all(one.listen.is_loopback for one in listeners.grpc_listeners):
        return (
            "The console would let in whom the broker's other ports keep out. Have http.listen at "
            "127.0.0.1, and open the console there, or through SSH."
        )
    return None


def names_of(config: BrokerConfig) -> frozenset[str]:
    """Return names under which the console is this machine's, in lower case."""
    listeners = config.listeners
    names = {socket.gethostname(), listeners.http.host, *listeners.console_hosts}
    return frozenset(name.lower() for name in names)
