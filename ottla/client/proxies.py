"""Decides which brokers a client reaches through the proxy that the environment configures.

gRPC sends every connection through the proxy in ``http_proxy`` and related variables, even to this
machine. It reads only the lowercase ``no_proxy``, without ``*`` or ports. So the client decides
itself, as browsers and other HTTP clients do: this machine and everything in ``no_proxy`` or
``NO_PROXY`` is reached directly.

An entry is a domain (including its subdomains, with or without a leading dot), an address, or a
network such as ``10.0.0.0/8``, each with an optional port; or ``*`` for everything.
"""

import ipaddress
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Self

from ottla.client.addresses import Address

_PROXY_VARIABLES: Final = ("grpc_proxy", "https_proxy", "http_proxy")
"""What gRPC reads, the first one that is set; none of them in capitals."""

_EXCEPTION_VARIABLES: Final = ("no_proxy", "NO_PROXY")
_EXCEPTIONS_OF_GRPC: Final = "no_grpc_proxy"
"""Counts instead of the others, for gRPC and so for us."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Proxies:
    """The proxies of an environment."""

    variable: str | None
    """The one that names the proxy; ``None``: there is none."""
    exceptions: tuple[str, ...]
    machine: str
    """The name of this machine, which brokers that listen on every address advertise."""

    @classmethod
    def of(cls, environment: Mapping[str, str], *, machine: str | None = None) -> Self:
        """Read an environment; ``machine`` is the system's host name if it is not given."""
        exceptions = environment.get(_EXCEPTIONS_OF_GRPC) or ",".join(
            environment.get(name, "") for name in _EXCEPTION_VARIABLES
        )
        return cls(
            variable=next(filter(environment.get, _PROXY_VARIABLES), None),
            exceptions=tuple(part.lower() for part in exceptions.replace(",", " ").split()),
            machine=(socket.gethostname() if machine is None else machine).lower(),
        )

    def on_the_way_to(self, address: Address) -> str | None:
        """Return the variable that puts a proxy between us and ``address``; ``None``: none does."""
        host = address.host.lower().rstrip(".")
        if self.variable is None or host == self.machine or _is_this_machine(host):
            return None
        if any(_names(exception, host, address.port) for exception in self.exceptions):
            return None
        return self.variable


def _is_this_machine(host: str) -> bool:
    number = _number(host)
    if number is None:
        return host == "localhost" or host.endswith(".localhost")
    return number.is_loopback or number.is_unspecified


def _names(exception: str, host: str, port: int) -> bool:
    if exception == "*":
        return True
    name, colon, digits = exception.rpartition(":")
    if colon and digits.isdigit() and (":" not in name or name.endswith("]")):
        if int(digits) != port:
            return False
        exception = name
    exception = exception.strip("[]")
    number = _number(host)
    if number is not None:
        try:
            return number in ipaddress.ip_network(exception, strict=False)
        except ValueError:
            return False
    suffix = exception.removeprefix("*").removeprefix(".")
    return bool(suffix) and (host == suffix or host.endswith("." + suffix))


def _number(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        number = ipaddress.ip_address(host)
    except ValueError:
        return None
    return getattr(number, "ipv4_mapped", None) or number
