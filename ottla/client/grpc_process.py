"""The settings, threads and descriptors that gRPC has in this process. It needs ``/proc``."""

import os
import re
import socket
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

_PROCESS: Final = Path("/proc/self")
_THREAD_NAMES: Final = ("event_engine", "lifeguard", "grpc_")
_EDGE_TRIGGERED: Final = re.compile(r"^tfd:\s+(\d+) events:\s+[89a-f][0-9a-f]{7} ", re.MULTILINE)
"""A descriptor of an epoll set. Unlike gRPC, Python's event loops are level-triggered."""


def is_visible() -> bool:
    """Return whether the other functions can see anything on this system."""
    return (_PROCESS / "task").is_dir()


@contextmanager
def starting_with(variable: str, value: str) -> Iterator[None]:
    """Let gRPC start in this block with a variable that the process's programs do not inherit."""
    from grpc._cython import cygrpc  # type: ignore[attr-defined]  # noqa: PLC0415

    os.putenv(variable, value)
    # Recent versions have read their variables at import, and have no public way to read again.
    cygrpc.reset_grpc_config_vars()
    try:
        yield
    finally:
        os.unsetenv(variable)


def has_threads() -> bool:
    """Return whether gRPC runs. Its threads end shortly after its last channel is freed."""
    for name in _PROCESS.glob("task/*/comm"):
        with suppress(OSError):  # the thread has ended
            if name.read_text(errors="replace").startswith(_THREAD_NAMES):
                return True
    return False


def drop_connections(ports: Collection[int]) -> None:
    """In the child of a fork, let go of gRPC's connections to these ports.

    Otherwise the child could write into them, and would keep them open after its parent's death.
    The descriptors stay taken, because gRPC's objects still refer to them.
    """
    with suppress(OSError):  # such as too many open files
        inherited = [each for each in _polled() if _peer_port(each) in ports]
        with socket.socket(socket.AF_UNIX) as unconnected:
            for descriptor in inherited:
                os.dup2(unconnected.fileno(), descriptor, inheritable=False)


def _polled() -> Iterator[int]:
    for link in list(_PROCESS.glob("fd/*")):
        with suppress(OSError):  # the descriptor that listed them
            if link.readlink().name == "anon_inode:[eventpoll]":
                described = (_PROCESS / "fdinfo" / link.name).read_text()
                yield from map(int, _EDGE_TRIGGERED.findall(described))


def _peer_port(descriptor: int) -> int | None:
    with suppress(OSError):
        opened = socket.socket(fileno=descriptor)
        try:
            if opened.family in {socket.AF_INET, socket.AF_INET6}:
                return int(opened.getpeername()[1])
        finally:
            opened.detach()
    return None
