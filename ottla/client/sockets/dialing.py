"""Opens TCP connections, directly or through an HTTP proxy, and keeps them from forked children."""

from __future__ import annotations

import asyncio
import ipaddress
import os
import socket
from contextlib import suppress
from typing import Any, Final
from urllib.parse import unquote, urlsplit
from weakref import WeakKeyDictionary

from ottla.client import host_process
from ottla.client.addresses import Address
from ottla.client.authorization import PasswordAuthorization

_NEXT_ADDRESS_S: Final = 1
"""How long one address of a host may be silent, if it has another."""

_PROXY_RESPONSE_BYTES_MAX: Final = 16 * 1024
_PROXY_PORT_DEFAULT: Final = 443  # as in grpcio

_inodes: Final[WeakKeyDictionary[socket.socket, int]] = WeakKeyDictionary()


async def dial(address: Address, proxy_url: str | None) -> socket.socket:
    """Return a non-blocking socket that leads to ``address``. Raises :exc:`OSError`."""
    try:
        proxy = urlsplit(proxy_url or "")
        if proxy.scheme != "http" or not proxy.hostname:  # grpcio ignores such a proxy too
            return await _connect(address)
        peer = await _connect(Address(proxy.hostname, proxy.port or _PROXY_PORT_DEFAULT))
    except ValueError as error:
        raise ConnectionError("its host name or the URL of its proxy is not valid") from error
    request = f"CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n"
    if proxy.username:
        login = PasswordAuthorization(unquote(proxy.username), unquote(proxy.password or ""))
        request += f"Proxy-Authorization: {login.header}\r\n"
    try:
        await _open_tunnel(peer, f"{request}\r\n".encode())
    except BaseException:
        peer.close()
        raise
    return peer


async def _connect(address: Address) -> socket.socket:
    *others, last = await _resolve(address)
    for each in others:
        with suppress(OSError):
            async with asyncio.timeout(_NEXT_ADDRESS_S):
                return await _connect_to(*each)
    return await _connect_to(*last)


async def _resolve(address: Address) -> list[tuple[int, Any]]:
    with suppress(ValueError):
        is_v4 = isinstance(ipaddress.ip_address(address.host), ipaddress.IPv4Address)
        return [(socket.AF_INET if is_v4 else socket.AF_INET6, tuple(address))]
    found = await asyncio.get_running_loop().getaddrinfo(*address, type=socket.SOCK_STREAM)
    return [(family, place) for family, *_, place in found]


async def _connect_to(family: int, place: tuple[Any, ...]) -> socket.socket:
    peer = socket.socket(family, socket.SOCK_STREAM)
    try:
        _inodes[peer] = os.fstat(peer.fileno()).st_ino if hasattr(os, "fork") else 0
        peer.settimeout(0)
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        await asyncio.get_running_loop().sock_connect(peer, place)
    except BaseException:
        peer.close()
        raise
    return peer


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
