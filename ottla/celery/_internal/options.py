"""Translates a kombu connection into client settings and a layout.

Every option of the Redis transport is used here or by kombu, or asks for what Ottla always does.
An unknown option is an error, because a misspelt one could turn off TLS or a prefix.
"""

import logging
import re
import ssl
from collections.abc import Mapping
from dataclasses import fields
from functools import lru_cache
from typing import Any, Final

import msgspec
from kombu import Connection
from kombu.utils.url import url_to_parts

from ottla.celery._internal.names import Layout, prefix_of
from ottla.client.addresses import Address
from ottla.client.settings import BOOTSTRAP_DEFAULT, ProducerSettings
from ottla.model.errors import InvalidConfigError

_log = logging.getLogger("ottla.celery")

DEFAULT_PORT: Final = int(BOOTSTRAP_DEFAULT.rpartition(":")[2])

PUBLISH_TIMEOUT_MS: Final = 15_000
"""How long a publication waits for metadata, memory or a leader."""

DELIVERY_TIMEOUT_MS: Final = 60_000
"""How long it then waits for the broker. Only the producer can retry it without a duplicate."""

_REQUEST_TIMEOUT_MS: Final = 10_000

_PRIORITY_MAX: Final = 9
"""kombu lowers higher priorities to this."""

_SETTINGS: Final = frozenset(field.name for field in fields(ProducerSettings))

_TLS_FILES: Final = {
    "ca_certs": "ssl_ca_location",
    "certfile": "ssl_certificate_location",
    "keyfile": "ssl_key_location",
}
"""The keys of Celery's ``broker_use_ssl``. For Redis, they start with ``ssl_``."""

_USED: Final = frozenset(
    """global_keyprefix priority_steps queue_order_strategy fanout_patterns client_name
    socket_timeout socket_connect_timeout body_encoding deadletter_queue max_retries interval_start
    interval_step interval_max connect_retries_timeout errback callback retry_errors on_revive
    """.split()  # noqa: SIM905
)
"""By this transport or by kombu, which also copies the retry policy into the options."""

_ALWAYS_MET: Final = frozenset(
    """visibility_timeout ack_emulation unacked_key unacked_index_key unacked_mutex_key
    unacked_mutex_expire unacked_restore_limit unacked_restore_interval unacked_restore_throttle
    socket_keepalive socket_keepalive_options health_check_interval retry_on_timeout max_connections
    reauth_check_interval master_name min_other_sentinels sentinel_kwargs sentinel_fanout_compat
    sep fanout_prefix polling_interval confirm_publish result_chord_ordered retry_policy
    """.split()  # noqa: SIM905
)
"""Ottla meets their purpose with any value."""


@lru_cache(maxsize=1024)
def warn_once(text: str) -> None:
    """Log a warning, unless this process has logged it before."""
    _log.warning("%s", text)


def producer_options(connection: Connection) -> dict[str, Any]:
    """Return the options of the producer."""
    if getattr(connection, "credential_provider", None):
        raise InvalidConfigError(
            "the Ottla transport cannot use a credential_provider; specify the transport option "
            "token_location instead"
        )
    given = connection.transport_options
    options = _place(connection) | _tls(connection.ssl)
    if timeout_s := given.get("socket_connect_timeout") or connection.connect_timeout:
        options["connect_timeout_ms"] = int(timeout_s * 1000)
    if name := given.get("client_name"):
        options["client_id"] = name
    if given.keys().isdisjoint(("request_timeout_ms", "delivery_timeout_ms")):
        timeout_ms = int((given.get("socket_timeout") or 0) * 1000) or DELIVERY_TIMEOUT_MS
        options["request_timeout_ms"] = min(_REQUEST_TIMEOUT_MS, timeout_ms * 2 // 3)
        options["delivery_timeout_ms"] = timeout_ms
    if unknown := given.keys() - _SETTINGS - _USED - _ALWAYS_MET:
        raise InvalidConfigError(
            f"the transport option {min(unknown)!r} is unknown: neither the Redis transport nor "
            "ottla.client.Producer has it; correct its name, or remove it"
        )
    if not given.get("fanout_prefix", True):
        warn_once(
            "turning off fanout_prefix has no effect on Ottla, where broadcasts never reach "
            "another virtual host; remove the option, and use one virtual host"
        )
    own = {name: value for name, value in given.items() if name in _SETTINGS}
    return options | {"max_block_ms": PUBLISH_TIMEOUT_MS} | own


def layout_of(connection: Connection) -> Layout:
    """Return the layout. kombu forgets the path of the first URL when it tries the next one."""
    given = connection.transport_options
    hosts = {url_to_parts(url).path for url in connection.alt} - {None}
    prefixes = {
        prefix_of(str(host), given.get("global_keyprefix") or "")
        for host in hosts or [connection.virtual_host or ""]
    }
    if len(prefixes) > 1:
        raise InvalidConfigError(
            f"the broker URLs have different virtual hosts, {sorted(hosts)}; specify the same path"
        )
    default = Layout(prefixes.pop())
    steps = given.get("priority_steps", default.steps)
    order = given.get("queue_order_strategy", default.order)
    if not steps or any(type(step) is not int or step < 0 for step in steps):
        raise InvalidConfigError(
            f"priority_steps is {steps!r}; specify a list of integers from 0, such as [0, 3, 6, 9]"
        )
    if order not in {"round_robin", "priority", "sorted"}:
        raise InvalidConfigError(
            f"queue_order_strategy is {order!r}; specify round_robin, priority or sorted"
        )
    reachable = {0, *(step for step in steps if step <= _PRIORITY_MAX)}
    return msgspec.structs.replace(default, steps=tuple(sorted(reachable)), order=order)


def result_connection(url: str, settings: Any) -> Connection:  # noqa: ANN401 -- Celery has no types
    """Describe the result backend as a connection. It inherits an Ottla broker's options."""
    options, tls = {}, None
    if "ottla://" in str(settings.broker_write_url):
        own = _place(Connection(url))
        options = {
            name: value
            for name, value in settings.broker_transport_options.items()
            if name not in own
        }
        tls = settings.broker_use_ssl
    return Connection(
        url,
        ssl=tls,
        connect_timeout=settings.broker_connection_timeout,
        transport_options=options | settings.result_backend_transport_options,
    )


def without_passwords(urls: str) -> str:
    """Mask the password of every URL in a list. kombu masks only the first."""
    return ";".join(
        re.sub(r"(://[^:]*):.*@", r"\1:**@", url) for url in re.split(r";(?=\s*\w+://)", urls)
    )


def _place(connection: Connection) -> dict[str, Any]:
    """Return the addresses of all URLs, and the first login in any of them."""
    options: dict[str, Any] = {}
    urls = [url_to_parts(url) for url in connection.alt]
    places = [(url.hostname, url.port) for url in urls] or [(connection.hostname, connection.port)]
    if addresses := [str(Address(host, port or DEFAULT_PORT)) for host, port in places if host]:
        options["bootstrap_servers"] = ",".join(addresses)
    logins = [(url.username, url.password) for url in urls]
    for username, password in [*logins, (connection.userid, connection.password)]:
        if username:
            return options | {"username": username, "password": password}
    return options


def _tls(given: object) -> dict[str, Any]:
    if not given:
        return {}
    options = {"security_protocol": "SSL"}
    for key, value in given.items() if isinstance(given, Mapping) else ():
        name = key.removeprefix("ssl_")
        if name in _TLS_FILES:
            options[_TLS_FILES[name]] = value
        elif (name, value) not in (
            ("cert_reqs", ssl.CERT_REQUIRED),
            ("cert_reqs", "required"),
            ("check_hostname", True),
        ):
            warn_once(
                f"the TLS option {key} has no effect on Ottla, which always verifies the broker's "
                f"certificate and name; specify only {', '.join(_TLS_FILES)}"
            )
    return options
