"""The broker addresses that are advertised to a client: those of the listener that it uses.

A broker registers the address of each listener (``advertised.listeners``). If that is not set and
the broker listens on a wildcard address, a client gets the address at which it reached this
machine, for all brokers on the machine.

The classic mistake: a client connects, requests metadata, gets ``127.0.0.1``, and from then on
connects to itself. Its log says only "connection refused". :class:`AddressAdvice` logs the cause at
the broker.
"""

from collections.abc import Callable
from typing import Final

from ottla.broker.kafka.handling import Connection
from ottla.common.config.addresses import Address
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.image import BrokerImage

UNREACHABLE_ADDRESS: Final = Event("kafka.unreachable_address", Severity.WARNING)


def address_for(
    broker: BrokerImage, connection: Connection, own: BrokerImage | None
) -> Address | None:
    """Return where the client of ``connection`` reaches ``broker``.

    ``own`` is the broker that it requested; ``None``: the cluster does not know that one any more.
    Returns ``None`` where there is no way, for ``broker`` has no listener of the name.
    """
    listener = broker.listener(connection.listener)
    if listener is None:
        return None
    requested = None if own is None else own.listener(connection.listener)
    if listener.any_address and requested is not None and requested.host == listener.host:
        return Address(connection.local.host, listener.port)
    return Address(listener.host, listener.port)


class AddressAdvice:
    """Logs that clients get an address which they cannot use."""

    def __init__(
        self, advertised: dict[str, Address], *, gateway: Callable[[], str | None]
    ) -> None:
        """``advertised`` is this broker's address for clients of each listener.

        ``gateway`` returns the address by which this machine reaches all others; may read a file.
        """
        self._advertised = advertised
        self._gateway = gateway

    def look_at(self, connection: Connection) -> None:
        """Log, once for each listener, that this client gets an address which it cannot use."""
        address = self._advertised.get(connection.listener)
        if address is None or not address.is_loopback or connection.client.is_loopback:
            return
        # In a container, the machine around it comes in by the gateway, through ports that are
        # published there; 127.0.0.1 may be right for it.
        if connection.client.host == self._gateway():
            return
        del self._advertised[connection.listener]
        emit(
            UNREACHABLE_ADDRESS,
            listener=connection.listener,
            client=connection.client,
            told=address,
            advice="this client is on another machine, but the broker advertises the loopback "
            f"address {address}; set advertised.listeners to an address at which clients can reach "
            "this broker, e.g. "
            f"advertised.listeners={connection.listener}://{connection.local.host}:{address.port}, "
            "or give them their own listener",
        )
