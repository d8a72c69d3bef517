"""etcd from Debian's packages, as a key-value store only."""

import re
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from benchmarks.systems.system import HOST, System, addresses_of
from compat.installation import ensure


class Etcd(System):
    """It has one Raft group, and a topic is a prefix of keys."""

    name = "etcd"
    syncs = True

    @classmethod
    def install(cls, directory: Path) -> Path:
        del directory
        program = ensure("etcd") / "usr/bin/etcd"
        printed = subprocess.check_output([program, "--version"], text=True)
        cls.version = re.findall(r"etcd Version: (\S+)", printed)[0]
        return program

    def leader(self, topic: str) -> int:
        self.wait_in_sync(topic)
        metrics = [_get(port, "/metrics") for port in self.ports]
        return [b"\netcd_server_is_leader 1" in each for each in metrics].index(True)

    def _prepare(self) -> None:
        """All settings are flags."""

    def _command(self, broker: int) -> Sequence[str]:
        peers = [f"http://{HOST}:{port}" for port in self.peer_ports]
        return [
            str(self.program),
            f"--name={broker}",
            f"--data-dir={self.home / f'data-{broker}'}",
            f"--listen-client-urls=http://{HOST}:{self.ports[broker]}",
            f"--advertise-client-urls=http://{HOST}:{self.ports[broker]}",
            f"--listen-peer-urls={peers[broker]}",
            f"--initial-advertise-peer-urls={peers[broker]}",
            f"--initial-cluster={','.join(f'{name}={url}' for name, url in enumerate(peers))}",
            f"--quota-backend-bytes={8 << 30}",
        ]

    def _serves(self) -> bool:
        return all(b'"true"' in _get(port, "/health") for port in self.ports)

    def _create(
        self, topic: str, partitions: int, replicas: int, configs: Mapping[str, str]
    ) -> None:
        """There is nothing to create."""

    def _delete(self, topic: str, partitions: int) -> None:
        """The keys stay."""

    def _is_in_sync(self, topic: str) -> bool:
        del topic
        return self._serves()

    def _reach(self, topic: str) -> tuple[str, Mapping[str, str]]:
        leader = self.leader(topic)
        return addresses_of(self.ports[leader:] + self.ports[:leader]), {}


def _get(port: int, path: str) -> bytes:
    try:
        with closing(HTTPConnection(HOST, port, timeout=5)) as connection:
            connection.request("GET", path)
            return connection.getresponse().read()
    except OSError:
        return b""
