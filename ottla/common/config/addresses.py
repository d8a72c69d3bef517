"""Parses and formats ``host:port``.

An IPv6 address is written in brackets, because it contains colons: ``[::1]:7092``.
"""

import ipaddress
import re
from typing import Final, NamedTuple

PORT_MAX: Final = 65_535

_ADDRESS = re.compile(
    r"(?:\[(?P<ipv6>[0-9A-Fa-f:.%\w]+)\]|(?P<host>[^\s:\[\]/]+)):(?P<port>[0-9]{1,5})\Z"
)
_WILDCARDS = frozenset({"0.0.0.0", "::", "[::]", "*"})  # noqa: S104 -- recognised, not bound


class Address(NamedTuple):
    """A host, by name or number, and a TCP port."""

    host: str
    """Without brackets."""
    port: int
    """0 lets the operating system choose a free one."""

    @property
    def is_wildcard(self) -> bool:
        """Whether it means every address of the machine, which clients cannot connect *to*."""
        return self.host in _WILDCARDS

    @property
    def is_loopback(self) -> bool:
        """Whether only this machine can connect to it. Of names, only ``localhost`` counts."""
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return self.host.lower() == "localhost"

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"


def parse_address(text: str) -> Address:
    """Return the address that ``text`` names; :exc:`ValueError` if it names none."""
    match = _ADDRESS.match(text.strip())
    if match is None or int(match["port"]) > PORT_MAX:
        raise ValueError(text)
    return Address(match["ipv6"] or match["host"], int(match["port"]))


def parse_addresses(text: str) -> tuple[Address, ...]:
    """Return the distinct addresses in ``host:7092,other:7092``; :exc:`ValueError` if invalid."""
    parts = text.split(",") if text else []
    if any("@" in part for part in parts):
        raise ValueError(text)
    return tuple(dict.fromkeys(map(parse_address, parts)))


def parse_voters(text: str) -> dict[int, Address]:
    """Return the address of each node in ``0@host:7092,1@other:7092``, by ascending id.

    :exc:`ValueError` if the text is anything else, or names an id or an address twice.
    """
    voters: dict[int, Address] = {}
    for part in text.split(","):
        node_id, at, address = part.strip().partition("@")
        if not at or not node_id.isascii() or not node_id.isdigit() or int(node_id) in voters:
            raise ValueError(text)
        voters[int(node_id)] = parse_address(address)
    if len(set(voters.values())) != len(voters):
        raise ValueError(text)
    return dict(sorted(voters.items()))
