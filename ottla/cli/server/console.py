"""Serves the console on a broker's HTTP port, unless that would bypass access restrictions."""

import socket
from collections.abc import Callable
from functools import partial
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ottla.broker.http.port.asgi import PAGE_FAILED
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.entrances import console_needs_login
from ottla.common.runtime.logging import emit
from ottla.common.security.plaintext import plaintext_rejection
from ottla.model.extras import how_to_install

if TYPE_CHECKING:
    from ottla.broker.http.port.asgi import Application, Message, Receive, Send
    from ottla.broker.lifecycle import Broker
    from ottla.client.schemas.registry import SchemaRegistry
    from ottla.client.settings import ConnectionOptions
    from ottla.common.config.brokers.broker_config import BrokerConfig
    from ottla.tools.console.clients import Credentials, Reach

_RESTART: Final = (
    "Ottla was reinstalled or removed while this broker was running, so the console cannot be "
    "loaded. Restart the broker. Clients are not affected."
)


class Ports(NamedTuple):
    """Where the console reaches its broker."""

    listen: Address
    advertised: Address
    registry: Address | None


def ports_of(config: BrokerConfig, broker: Broker) -> Ports | None:
    """Return ``None`` until the broker has started."""
    if not broker.is_started:
        return None
    # Brokers reach each other by this listener, so its addresses work on this machine.
    return Ports(*broker.addresses_of(config.listeners.to_brokers), broker.registry_address)


def console_of(config: BrokerConfig, broker: Broker) -> Application:
    """Create a console in this process. It is imported only when its first page is requested."""
    try:
        return console_at(config, partial(ports_of, config, broker))
    except (ImportError, FileNotFoundError) as error:
        emit(PAGE_FAILED, path="/", error=error)
        return unavailable(_RESTART)


def unavailable(reason: str) -> Application:
    """Return an application that responds to every request with status 503."""
    headers = [(b"content-type", b"text/plain; charset=utf-8"), (b"cache-control", b"no-store")]

    async def respond(_scope: Message, _receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 503, "headers": headers})
        await send({"type": "http.response.body", "body": f"{reason}\n".encode()})

    return respond


def console_at(config: BrokerConfig, ports: Callable[[], Ports | None]) -> Application:
    """Create the console of the broker with these ports."""
    from ottla.tools.console.application import console  # noqa: PLC0415
    from ottla.tools.console.clients import Reach  # noqa: PLC0415

    def reach() -> Reach | None:
        if (found := ports()) is None:
            return None
        listen, advertised, address = found
        registry = None
        if address is not None:
            registry = partial(_own_registry, config, address, advertised.host)
        if config.listeners.to_brokers.is_encrypted:  # the certificate names the advertised host
            arguments = tls_arguments(config, advertised)
            return Reach(str(advertised), _tls_options(config), registry, arguments)
        return Reach(str(_local(listen)), {}, registry)

    return console(
        reach,
        names=names_of(config),
        proxies=frozenset(name.lower() for name in config.listeners.console_hosts),
        has_users=_has_users(config),
        needs_user=_has_users(config) and console_needs_login(config),
        closed=lambda transport: why_closed(config, **transport._asdict()),
        connect_worker=config.listeners.connect_worker,
        cluster_name=config.listeners.console_cluster_name,
        other_registry=_other_registry(config),
    )


def _own_registry(
    config: BrokerConfig, listen: Address, advertised_host: str, user: Credentials
) -> SchemaRegistry:
    """Return a client of this broker's registry. Its advertised URL may not work from here."""
    from ottla.client.schemas.registry import SchemaRegistry  # noqa: PLC0415
    from ottla.tools.console.clients import REGISTRY_TIMEOUT_MS  # noqa: PLC0415

    options: dict[str, Any] = user._asdict() if user.username else {}
    url = f"http://{_local(listen)}"
    is_private = listen.is_wildcard or listen.is_loopback
    needs_tls = config.listeners.http_requires_tls or _needs_certificate(config) or not is_private
    if config.tls.enabled and needs_tls:
        options |= _tls_options(config)
        options.pop("security_protocol", None)
        is_advertised = listen.is_wildcard or listen.host == config.listeners.to_brokers.listen.host
        url = f"https://{Address(advertised_host, listen.port) if is_advertised else listen}"
    return SchemaRegistry(url, request_timeout_ms=REGISTRY_TIMEOUT_MS, **options)


def _other_registry(config: BrokerConfig) -> SchemaRegistry | None:
    from ottla.client.schemas.registry import SchemaRegistry  # noqa: PLC0415
    from ottla.tools.console.clients import REGISTRY_TIMEOUT_MS  # noqa: PLC0415

    other = config.listeners.console_registry
    if other is None:
        return None
    return SchemaRegistry(
        other.url, ssl_ca_location=other.ca, request_timeout_ms=REGISTRY_TIMEOUT_MS
    )


def _local(listen: Address) -> Address:
    return Address("127.0.0.1", listen.port) if listen.is_wildcard else listen


def http_lines(config: BrokerConfig, listen: Address, registry: str | None = None) -> str:
    """Return the start-up summary's lines with the URLs of console, API and schema registry."""
    url = f"{config.listeners.http_scheme}://{_local(listen)}"
    console = f"Open  {url}  (console)\n" if config.listeners.console_enabled else ""
    api = f"POST  {url}/v1/topics/web/records  (HTTP API)\n" if config.http_api.is_enabled else ""
    missing = "" if find_spec("avro") else f", not installed; {how_to_install('schemas')}"
    return console + api + (f"Use   {registry}  (schema registry{missing})\n" if registry else "")


def _tls_options(config: BrokerConfig) -> ConnectionOptions:
    from ottla.common.security.certificate_checks import why_untrusted  # noqa: PLC0415
    from ottla.tools.console.clients import CannotConnectError  # noqa: PLC0415

    tls = config.tls
    trusted = tls.ca
    if config.quorum.is_alone(config.node.node_id) and (tls.ca is None or why_untrusted(tls)):
        trusted = tls.certificate  # the authorities are those of clients only
    if not _needs_certificate(config):
        return {"ssl_ca_location": trusted, "security_protocol": "SSL"}
    # With rules, what counts is the user who has logged in. Without, those who may open the console
    # may do what the broker may.
    if reason := why_untrusted(tls, as_client=True):
        raise CannotConnectError(
            f"the console connects with the broker's certificate, which {tls.ca} does not accept "
            f"as a client certificate: {reason}; use one that it accepts, or enable logins "
            "(authorizer.enable with ssl.client.auth=unless-login)"
        )
    return {
        "ssl_ca_location": trusted,
        "ssl_certificate_location": tls.certificate,
        "ssl_key_location": tls.key,
    }


def tls_arguments(config: BrokerConfig, advertised: Address) -> list[str]:
    """Return the options of a command. On another machine, the files have their usual names."""
    authority = config.tls.ca
    local = authority.absolute() if authority and advertised.is_loopback else None
    if _needs_certificate(config):
        return ["--certs", str(local.parent) if local else "certs"]
    return ["--ssl-ca-location", str(local or "ca.pem")] if authority else ["--ssl"]


def _needs_certificate(config: BrokerConfig) -> bool:
    return config.tls.client_certificate_required and not config.tls.login_suffices


def _has_users(config: BrokerConfig) -> bool:
    """Whether people log in with passwords. Without rules, a required certificate is the login."""
    return config.access.is_enforced or (
        config.restricts_clients and not _needs_certificate(config)
    )


def why_closed(
    config: BrokerConfig, *, is_encrypted: bool = False, has_certificate: bool = False
) -> str | None:
    """Return why the console rejects a connection: it must not bypass the other ports' checks."""
    listeners = config.listeners
    if not listeners.console_enabled:
        return "The console is disabled (http.console.enable)."
    is_exposed = not listeners.http.is_loopback
    instead = "Or set http.listen to 127.0.0.1, and open the console there or through SSH."
    if is_exposed and _has_users(config) and not is_encrypted:
        reason = plaintext_rejection(has_tls=config.tls.enabled)
        return f"The console needs a login, but {reason}. {instead}"
    if (
        _needs_certificate(config)
        and not has_certificate
        and (is_exposed or not _has_users(config))
    ):
        return (
            "The broker's other ports need a client certificate, and so does the console. Use "
            "https with a certificate signed by ssl.ca.location. Or enable logins by password "
            "(authorizer.enable with ssl.client.auth=unless-login)."
        )
    is_local = all(one.listen.is_loopback for one in listeners.grpc_listeners)
    if is_exposed and is_local and not (_has_users(config) or has_certificate):
        return (
            "The broker's other ports serve this machine only, and the console would bypass that. "
            f"Turn on authorizer.enable and use https. {instead}"
        )
    return None


def names_of(config: BrokerConfig) -> frozenset[str]:
    """Return names under which the console is this machine's, in lower case."""
    listeners = config.listeners
    names = {socket.gethostname(), listeners.http.host, *listeners.console_hosts}
    return frozenset(name.lower() for name in names)
