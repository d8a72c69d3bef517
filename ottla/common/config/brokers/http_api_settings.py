"""The settings of the HTTP API: their rows in the table, and their typed values."""

import re
from collections.abc import Callable
from typing import Final

from msgspec import Struct

from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Choice, Text

ENABLE: Final = "http.api.enable"
ALLOWED_ORIGINS: Final = "http.api.allowed.origins"
HOSTS: Final = "http.api.hosts"

HOSTS_CHARACTERS_MAX: Final = 4_096
"""Sixteen names of the greatest length; the Helm chart alone sets four."""

_ORIGIN: Final = re.compile(r"(https?)://([a-z0-9_.-]+|\[[0-9a-f:.]+\])(?::([0-9]{1,5}))?/?")
_DEFAULT_PORTS: Final = {"http": "80", "https": "443"}


class Origins(Struct, frozen=True):
    """Web origins, or nothing. Each is written as browsers send it."""

    @property
    def takes(self) -> str:
        return "comma-separated origins without paths or wildcards, such as https://app.example.org"

    def canonical(self, text: str) -> str | None:
        origins = []
        for part in text.lower().split(",") if text else ():
            if (match := _ORIGIN.fullmatch(part.strip())) is None:
                return None
            scheme, host, port = match.groups()
            is_default = port in {None, _DEFAULT_PORTS[scheme]}
            origins.append(f"{scheme}://{host}" if is_default else f"{scheme}://{host}:{port}")
        return ",".join(origins)


HTTP_API_ROWS: Final = (
    BrokerSetting(
        key=ENABLE,
        section=Section.LISTENERS,
        kind=Choice(("auto", "true", "false")),
        default="auto",
        documentation="Whether the [HTTP API](http-api.md) for writing and reading records is "
        "served. auto: only if `http.listen` is a loopback address, so that exposing the port for "
        "metrics and probes does not expose the API.",
    ),
    BrokerSetting(
        key=ALLOWED_ORIGINS,
        section=Section.LISTENERS,
        kind=Origins(),
        default="",
        documentation="Origins whose pages may [use the HTTP API from a browser]"
        "(http-api.md#browsers), with that browser's credentials: "
        "`https://app.example.org,http://localhost:5173`. Requests from other sites are rejected.",
    ),
    BrokerSetting(
        key=HOSTS,
        section=Section.LISTENERS,
        kind=Text(HOSTS_CHARACTERS_MAX),
        default="",
        documentation="Comma-separated host names under which clients reach the HTTP API or the "
        "schema registry, such as that of a load balancer. IP addresses, `localhost`, the "
        "machine's host name, the broker's advertised hosts and `http.console.hosts` need no "
        "entry.",
    ),
)


class HttpApiConfig(Struct, frozen=True, kw_only=True):
    """The same as values."""

    is_enabled: bool
    allowed_origins: frozenset[str]
    hosts: tuple[str, ...]


def http_api_config(text: Callable[[str], str], listen: Address) -> HttpApiConfig:
    """Return the values; ``text`` returns that of a key, and ``listen`` is the HTTP port."""
    return HttpApiConfig(
        is_enabled=text(ENABLE) == "true" or (text(ENABLE) == "auto" and listen.is_loopback),
        allowed_origins=frozenset(filter(None, text(ALLOWED_ORIGINS).split(","))),
        hosts=tuple(filter(None, map(str.strip, text(HOSTS).split(",")))),
    )
