"""The option ``--schema-registry``, which selects a registry other than the cluster's.

Its credentials come from the URL or from variables of their own, because other users of the machine
can see a command's arguments. Those of the cluster are never sent to it.
"""

import os
import re
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

import click

from ottla.cli.connection import CONNECT_TIMEOUT_MS, Connection
from ottla.model.errors import InvalidConfigError

if TYPE_CHECKING:
    from ottla.client.schemas.registry import SchemaRegistry


VARIABLE: Final = "OTTLA_SCHEMA_REGISTRY"

REQUEST_TIMEOUT_MS: Final = 40_000
"""Longer than a broker takes to reject a schema that is too slow to check."""

_ARGUMENTS: Final = {
    "USER": "username",
    "PASSWORD": "password",
    "TOKEN": "token",
    "SSL_CA_LOCATION": "ssl_ca_location",
    "SSL_CERTIFICATE_LOCATION": "ssl_certificate_location",
    "SSL_KEY_LOCATION": "ssl_key_location",
}


def schema_registry_option[R](function: Callable[..., R]) -> Callable[..., R]:
    """Give a command the option, and its function ``schema_registry: str | None``."""
    return click.option(
        "--schema-registry",
        metavar="URL",
        envvar=VARIABLE,
        help=f"Use this schema registry, with ${VARIABLE}_USER and _PASSWORD, or _TOKEN.  "
        f"[default: ${VARIABLE}, or the cluster's]",
    )(function)


def open_registry(
    connection: Connection, url: str | None, *, request_timeout_ms: int = REQUEST_TIMEOUT_MS
) -> SchemaRegistry:
    """Return a client of the registry at ``url``, or of the cluster's. It sends nothing yet."""
    from ottla.client.schemas.registry import SchemaRegistry  # noqa: PLC0415 -- imports gRPC

    if url is not None:
        return other_registry(url, request_timeout_ms=request_timeout_ms)
    options = connection.options()
    options["request_timeout_ms"] = request_timeout_ms
    return SchemaRegistry.of_cluster(connection.servers, **options)


def other_registry(
    url: str,
    *,
    prefix: str = VARIABLE,
    environment: Mapping[str, str] = os.environ,
    request_timeout_ms: int = REQUEST_TIMEOUT_MS,
) -> SchemaRegistry:
    """Return a client with the credentials in the variables ``prefix`` + ``_USER`` and so on."""
    from ottla.client.schemas.registry import SchemaRegistry  # noqa: PLC0415 -- imports gRPC

    given: dict[str, Any] = {
        name: environment.get(f"{prefix}_{suffix}") or None for suffix, name in _ARGUMENTS.items()
    }
    try:
        return SchemaRegistry(
            url,
            request_timeout_ms=request_timeout_ms,
            connect_timeout_ms=CONNECT_TIMEOUT_MS,
            **given,
        )
    except InvalidConfigError as error:
        message = str(error)
        if "URL" not in message:
            for suffix, name in _ARGUMENTS.items():
                message = re.sub(rf"\b{name}\b", f"${prefix}_{suffix}", message)
        raise InvalidConfigError(message) from None
