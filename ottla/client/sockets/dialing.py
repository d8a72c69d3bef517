"""Opens TCP connections, directly or through an HTTP proxy, and keeps them from forked children."""

import asyncio
import ipaddress
import os
import socket
from contextlib import suppress
from itertools import zip_longest
from typing import Any, Final, NamedTuple
from urllib.parse import unquote, urlsplit
from weakref import WeakKeyDictionary

from ottla.client import host_process
from ottla.client.addresses import Address
from ottla.client.authorization import PasswordAuthorization

_PROXY_RESPONSE_BYTES_MAX: Final = 16 * 1024
_PROXY_PORT_DEFAULT: Final = 443  # as in grpcio

_inodes: Final[WeakKeyDictionary[socket.socket, int]] = WeakKeyDictionary()


class Route(NamedTuple):
    """One way to a broker: an IP address of its host, or of the proxy."""

    family: int
    place: tuple[Any, ...]
    proxy_request: bytes

    def __str__(self) -> str:
        return str(Address(*self.place[:2]))

    async def dial(self) -> socket.socket:
        """Return a non-blocking socket that leads to the broker. Raises :exc:`OSError`."""
        peer = socket.socket(self.family, socket.SOCK_STREAM)
        try:
            _inodes[peer] = os.fstat(peer.fileno()).st_ino if hasattr(os, "fork") else 0
            peer.settimeout(0)
            peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await asyncio.get_running_loop().sock_connect(peer, self.place)
            if self.proxy_request:
                await _open_tunnel(peer, self.proxy_request)
        except BaseException:
            peer.close()
            raise
        return peer


async def routes_to(address: Address, proxy_url: str | None) -> list[Route]:
    """Return the routes in the order in which to try them. Raises :exc:`OSError`."""
    try:
        proxy = urlsplit(proxy_url or "")
        if proxy.scheme != "http" or not proxy.hostname:  # grpcio ignores such a proxy too
            return [Route(*each, b"") for each in await _resolve(address)]
        places = await _resolve(Address(proxy.hostname, proxy.port or _PROXY_PORT_DEFAULT))
    except ValueError as error:
        raise ConnectionError("its host name or the URL of its proxy is not valid") from error
    request = f"CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n"
    if proxy.username:
        login = PasswordAuthorization(unquote(proxy.username), unquote(proxy.password or ""))
        request += f"Proxy-Authorization: {login.header}\r\n"
    return [Route(*each, f"{request}\r\n".encode()) for each in places]


async def _resolve(address: Address) -> list[tuple[int, Any]]:
    with suppress(ValueError):
        is_v4 = isinstance(ipaddress.ip_address(address.host), ipaddress.IPv4Address)
        return [(socket.AF_INET if is_v4 else socket.AF_INET6, tuple(address))]
    found = await asyncio.get_running_loop().getaddrinfo(*address, type=socket.SOCK_STREAM)
    by_family: dict[int, list[tuple[int, Any]]] = {}
    for family, place in dict.fromkeys((family, place) for family, *_, place in found):
        by_family.setdefault(family, []).append((family, place))
    # IPv6 and IPv4 alternate, because often all addresses of one are unreachable.
    return [each for turn in zip_longest(*by_family.values()) for each in turn if each]


async def _open_tunnel(peer: socket.socket, request: bytes) -> None:
    loop, response = asyncio.get_running_loop(), b""
    await loop.sock_sendall(peer, request)
    while not response.endswith((b"\r\n\r\n", b"\n\n")):
        byte = await loop.sock_recv(peer, 1)  # what follows the response is the broker's
        if not byte or len(response) > _PROXY_RESPONSE_BYTES_MAX:
            raise ConnectionError("the HTTP proxy sent no valid response")
        response += byte
    status = response.splitlines()[0].partition(b" ")[2].decode("latin-1")
    if not status.startswith("2"):
        raise ConnectionError(f"the HTTP proxy responded with {status!r}")


def _drop_inherited() -> None:
    """Send nothing, not even TLS's closure. The descriptors stay taken, since objects have them."""
    for peer, inode in list(_inodes.items()):
        with suppress(OSError), socket.socket() as unconnected:
            if os.fstat(peer.fileno()).st_ino == inode:  # a daemon may have reused the number
                os.dup2(unconnected.fileno(), peer.fileno(), inheritable=False)
    _inodes.clear()


host_process.after_fork.append(_drop_inherited)
