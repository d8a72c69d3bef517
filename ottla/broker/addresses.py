"""The addresses of a broker that has started."""

from collections.abc import Mapping
from typing import NamedTuple

from ottla.common.config.addresses import Address


class BrokerAddresses(NamedTuple):
    """Where a broker is to be found."""

    grpc: Address
    """Where it listens."""
    advertised: Address
    """The address that clients get."""
    http: Address
    kafka: Mapping[str, Address]
    """Where it listens for Kafka's protocol, by the name of the listener."""
    schema_registry: str | None = None
    """The URL for clients of its first gRPC listener."""
