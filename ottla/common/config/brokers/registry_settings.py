"""The settings of the schema registry's listener: their rows in the table, and their values."""

from collections.abc import Callable, Mapping
from typing import Final

from msgspec import Struct

from ottla.common.config.addresses import Address, parse_address
from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.listeners import ListenerConfig
from ottla.common.config.brokers.values import HostPort
from ottla.common.config.registry_urls import REGISTRY_ADVERTISED, parse_urls, write_urls

REGISTRY_LISTEN: Final = "schema.registry.listen"

REGISTRY_PORT_DEFAULT: Final = 8081

AUTO: Final = "auto"
OFF: Final = "off"

_GRPC_PORT_DEFAULT: Final = 7092
_NEARBY_PORTS: Final = 32
"""The brokers of one machine usually have consecutive ports, so 8081 may be that of the next."""


class Listen(Struct, frozen=True):
    """An address, ``auto`` or ``off``."""

    @property
    def takes(self) -> str:
        return f"host:port, {AUTO} or {OFF}"

    def canonical(self, text: str) -> str | None:
        return text.lower() if text.lower() in (AUTO, OFF) else HostPort().canonical(text)


class Urls(Struct, frozen=True):
    """URLs by the name of a gRPC listener, or nothing."""

    @property
    def takes(self) -> str:
        return "a URL or host:port, or several as LISTENER=URL,LISTENER=URL"

    def canonical(self, text: str) -> str | None:
        try:
            return write_urls(parse_urls(text))
        except ValueError:
            return None


REGISTRY_ROWS: Final = (
    BrokerSetting(
        key=REGISTRY_LISTEN,
        section=Section.LISTENERS,
        kind=Listen(),
        default=AUTO,
        documentation="Listening address of the [schema registry](schemas.md). It serves plaintext "
        "and TLS like `http.listen`. With auto, it listens on the host of the first gRPC "
        f"listener. Its port is then {REGISTRY_PORT_DEFAULT} if that is free and gRPC uses its "
        "default port; otherwise it is any free port.",
    ),
    BrokerSetting(
        key=REGISTRY_ADVERTISED,
        section=Section.LISTENERS,
        kind=Urls(),
        default="",
        documentation="The URL of this broker's schema registry, as it is advertised to Ottla's "
        "clients. With several gRPC listeners, write `NAME=URL` to give the clients of each "
        "listener their own URL. Default: the listener's advertised host with the registry's "
        "port. Without a scheme, it is https if the listener uses TLS.",
    ),
)


class RegistryConfig(Struct, frozen=True, kw_only=True):
    """The settings of the schema registry's listener, as typed values."""

    listen: Address | None
    """The address of the REST API, or ``None`` if this broker does not serve it."""
    is_automatic: bool
    """Whether any free port will do if that of ``listen`` is taken."""
    advertised: Mapping[str, str]
    """The registry's advertised address for each gRPC listener; the empty name is for all others.
    """


def registry_config(text: Callable[[str], str], listeners: ListenerConfig) -> RegistryConfig:
    """Return the values; ``text`` returns that of a key."""
    chosen, listen = text(REGISTRY_LISTEN), None
    if chosen == AUTO:
        listen = Address(listeners.grpc.host, _automatic_port(listeners))
    elif chosen != OFF:
        listen = parse_address(chosen)
    return RegistryConfig(
        listen=listen,
        is_automatic=chosen == AUTO,
        advertised=parse_urls(text(REGISTRY_ADVERTISED)),
    )


def _automatic_port(listeners: ListenerConfig) -> int:
    """Leave the default port to one broker of a machine, and only if no other may need it."""
    grpc = [listener.listen.port for listener in listeners.grpc_listeners]
    own = [listeners.http.port, *grpc, *(listener.listen.port for listener in listeners.kafka)]
    is_near = any(0 <= REGISTRY_PORT_DEFAULT - port < _NEARBY_PORTS for port in own)
    return REGISTRY_PORT_DEFAULT if _GRPC_PORT_DEFAULT in grpc and not is_near else 0
