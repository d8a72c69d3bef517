"""The port of the schema registry, and the URLs at which clients find it."""

from collections.abc import Callable
from typing import Final

from ottla.broker.http.port.server import HttpServer
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.listeners import GrpcListener
from ottla.common.config.brokers.registry_settings import REGISTRY_LISTEN
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.image import RegistryUrl

PORT_TAKEN: Final = Event("schemas.port_taken", Severity.WARNING)


async def listen_for_registry(server: HttpServer, listen: Address, *, or_any: bool) -> Address:
    """Start the server, and return its address; with ``or_any``, a taken port is not an error."""
    try:
        return listen._replace(port=await server.start(*listen))
    except OSError as error:
        if not or_any or not listen.port:
            raise
        address = listen._replace(port=await server.start(listen.host, 0))
        emit(
            PORT_TAKEN,
            wanted=listen,
            reason=error.strerror,
            listen=address,
            advice=f"the schema registry uses a random port; set {REGISTRY_LISTEN} to a fixed one",
        )
        return address


def registry_urls(
    config: BrokerConfig, listen: Address, advertised_by: Callable[[GrpcListener], Address]
) -> tuple[RegistryUrl, ...]:
    """Return the URL for the clients of each gRPC listener, with that listener's security."""
    given = config.registry.advertised

    def url_for(listener: GrpcListener) -> str:
        shares_host = listen.is_wildcard or listen.host == listener.listen.host
        host = advertised_by(listener).host if shares_host else listen.host
        url = given.get(listener.name) or given.get("") or str(Address(host, listen.port))
        is_encrypted = listener.is_encrypted or config.listeners.http_requires_tls
        return url if "://" in url else f"{'https' if is_encrypted else 'http'}://{url}"

    return tuple(RegistryUrl(one.name, url_for(one)) for one in config.listeners.grpc_listeners)
