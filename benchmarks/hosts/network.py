"""Hosts for brokers: network namespaces that ``router.c`` connects, with ``slow_syncs.c`` as disks.

A host's only link is a tun device, so it reaches nothing but the other hosts. The clients' host is
the caller's own namespace, which gets one more device; the caller never changes its namespace.
All addresses are in the loopback range, so a client that outlives the hosts reaches no network.
Namespaces, devices and routes have no other owner than descriptors and the processes on the hosts,
so the kernel removes them when those are gone.
"""

import ctypes
import fcntl
import mmap
import os
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from benchmarks.systems.system import System
from compat.system_packages import need_programs, run
from compat.verdict import NotAvailableError

ETHERNET_MTU: Final = 1_500
BULK_MTU: Final = 60_000
"""An MTU so large that the router's work per packet does not limit throughput."""

_SOURCES: Final = Path(__file__).resolve().parent
_LINK: Final = struct.Struct("3d")
DISK: Final = struct.Struct("2d")
_INTERFACE_REQUEST: Final = struct.Struct("16sH22x")
_DEVICE: Final = "ottla"
_CLONE_NEWNET: Final = 0x4000_0000
_TUNSETIFF: Final = 0x4004_54CA
_TUN_WITHOUT_HEADER: Final = 0x1001


class Hosts:
    """Host *i* is that of broker *i*, and :attr:`clients` the caller's; see :func:`connected`."""

    def __init__(self, directory: Path, size: int, mtu: int, undo: ExitStack) -> None:
        self.brokers = range(size)
        self.clients = size
        self._directory = directory
        self._undo = undo
        self._subnet = ""
        self._namespaces: list[int] = []
        self._links = self._shared("links", _LINK.size * (size + 1) ** 2)
        self._disks = [self._shared(f"disk-{each}", mmap.PAGESIZE) for each in self.brokers]
        self._connect(mtu)

    def address(self, host: int) -> str:
        """Return the IP address of a host."""
        return f"{self._subnet}.{host + 1}"

    def launcher(self, host: int) -> list[str]:
        """Return the prefix of a command that runs on a broker's host."""
        return [
            *("nsenter", f"--net=/proc/{os.getpid()}/fd/{self._namespaces[host]}", "env"),
            f"LD_PRELOAD={self._directory}/slow_syncs.so",
            f"SLOW_SYNCS={self._directory}/disk-{host}",
        ]

    def place(self, system: System) -> None:
        """Let the brokers of a system run here; call it before their start."""
        system.hosts = [self.address(each) for each in self.brokers]
        system.launchers = {each: self.launcher(each) for each in self.brokers}

    def set_direction(
        self,
        sender: int,
        receiver: int,
        *,
        delay_ms: float = 0,
        loss_percent: float = 0,
        packet_bytes_max: int = 0,
    ) -> None:
        """Replace the properties of one direction of a link. Larger packets vanish silently."""
        position = _LINK.size * (sender * (self.clients + 1) + receiver)
        packed = _LINK.pack(delay_ms, loss_percent, packet_bytes_max)
        self._links[position : position + _LINK.size] = packed

    def set_links(
        self, host: int, others: Iterable[int], *, round_trip_ms: float = 0, **losses: int
    ) -> None:
        """Replace the properties of both directions between a host and others."""
        for other in others:
            self.set_direction(host, other, delay_ms=round_trip_ms / 2, **losses)
            self.set_direction(other, host, delay_ms=round_trip_ms / 2, **losses)

    def set_disk(self, host: int, *, sync_ms: float = 0, syncs_per_s: float = 0) -> None:
        """Replace the time that is added to each sync of a host, and the limit of their rate."""
        self._disks[host][: DISK.size] = DISK.pack(sync_ms, syncs_per_s)

    def set_all(
        self, *, round_trip_ms: float = 0, sync_ms: float = 0, syncs_per_s: float = 0
    ) -> None:
        """Make all links alike, those of the clients too, and all disks."""
        for host in self.brokers:
            self.set_links(host, [*self.brokers, self.clients], round_trip_ms=round_trip_ms)
            self.set_disk(host, sync_ms=sync_ms, syncs_per_s=syncs_per_s)

    def _connect(self, mtu: int) -> None:
        own, name = self._open_device(f"{_DEVICE}%d")
        # The kernel has chosen an unused number, so concurrent runs get different subnets.
        self._subnet = f"127.77.{name.removeprefix(_DEVICE)}"
        self._configure(name, self.clients, mtu)
        devices = []
        for host in self.brokers:
            with ThreadPoolExecutor(1) as thread:  # it alone enters the namespace, and then ends
                devices.append(thread.submit(self._create_host, host, mtu).result())
        devices.append(own)
        programs = (self._directory / "router", self._directory / "links")
        router = subprocess.Popen(
            ["nice", "-n", "-10", *programs, *map(str, devices)],
            stdin=subprocess.PIPE,
            pass_fds=devices,
        )
        self._undo.enter_context(router)
        self._undo.callback(router.kill)  # a forked child may hold its standard input open

    def _create_host(self, host: int, mtu: int) -> int:
        if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        self._namespaces.append(self._open("/proc/thread-self/ns/net", os.O_RDONLY))
        device, name = self._open_device(_DEVICE)
        run("ip", "link", "set", "lo", "up")
        self._configure(name, host, mtu)
        return device

    def _open_device(self, name: str) -> tuple[int, str]:
        device = self._open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        request = _INTERFACE_REQUEST.pack(name.encode(), _TUN_WITHOUT_HEADER)
        given, _ = _INTERFACE_REQUEST.unpack(fcntl.ioctl(device, _TUNSETIFF, request))
        return device, given.rstrip(b"\0").decode()

    def _configure(self, device: str, host: int, mtu: int) -> None:
        """The route is in the table ``local``, where it outranks that of the loopback device."""
        Path(f"/proc/sys/net/ipv4/conf/{device}/route_localnet").write_text("1")
        address, subnet = self.address(host), f"{self._subnet}.0/24"
        run("ip", "address", "add", f"{address}/32", "dev", device, "scope", "link")
        run("ip", "link", "set", device, "mtu", str(mtu), "txqueuelen", "10000", "up")
        run("ip", "route", "add", subnet, "dev", device, "src", address, "table", "local")

    def _open(self, path: str, flags: int) -> int:
        descriptor = os.open(path, flags)
        self._undo.callback(os.close, descriptor)
        return descriptor

    def _shared(self, name: str, size: int) -> mmap.mmap:
        with (self._directory / name).open("w+b") as file:
            file.truncate(size)
            return self._undo.enter_context(mmap.mmap(file.fileno(), size))


def build_slow_syncs(directory: Path) -> Path:
    """Compile the library that delays syncs; return its path."""
    library = directory / "slow_syncs.so"
    run("cc", "-O2", "-o", library, "-shared", "-fPIC", _SOURCES / "slow_syncs.c", "-ldl")
    return library


@contextmanager
def connected(directory: Path, size: int, *, mtu: int = ETHERNET_MTU) -> Iterator[Hosts]:
    """Give hosts without delays, or raise :exc:`NotAvailableError`."""
    if sys.platform != "linux" or os.geteuid() != 0:
        raise NotAvailableError("hosts in network namespaces need root on Linux")
    need_programs({"cc": "gcc", "ip": "iproute2", "nsenter": "util-linux"})
    with ExitStack() as undo:
        home = Path(undo.enter_context(tempfile.TemporaryDirectory(dir=directory)))
        run("cc", "-O2", "-o", home / "router", _SOURCES / "router.c")
        build_slow_syncs(home)
        try:
            hosts = Hosts(home, size, mtu, undo)
        except OSError as error:
            raise NotAvailableError(f"cannot create namespaces and tun devices: {error}") from error
        yield hosts
