"""One Redis from Debian's packages that syncs every write, as a broker for Celery only."""

import re
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from benchmarks.systems.system import HOST, System
from compat.installation import ensure


class Redis(System):
    """It has no topics: Celery creates its lists."""

    name = "Redis"
    syncs = True

    @classmethod
    def install(cls, directory: Path) -> Path:
        del directory
        said = subprocess.run(
            [*server_command(), "--version"], capture_output=True, text=True, check=True
        )
        cls.version = re.findall(r"v=(\S+)", said.stdout)[0]
        return ensure("redis")

    def leader(self, topic: str) -> int:
        del topic
        return 0

    def _prepare(self) -> None:
        """Flags say everything."""

    def _command(self, broker: int) -> Sequence[str]:
        return [
            *server_command(),
            *("--bind", HOST, "--port", str(self.ports[broker]), "--dir", str(self.home)),
            *("--appendonly", "yes" if self.syncs else "no"),
            *("--appendfsync", "always", "--save", ""),
        ]

    def _serves(self) -> bool:
        return self._all_said(b"Ready to accept connections")

    def _create(
        self, topic: str, partitions: int, replicas: int, configs: Mapping[str, str]
    ) -> None:
        """There is nothing to create."""

    def _delete(self, topic: str, partitions: int) -> None:
        """There is nothing to delete."""

    def _is_in_sync(self, topic: str) -> bool:
        del topic
        return True

    def _reach(self, topic: str) -> tuple[str, Mapping[str, str]]:
        del topic
        return f"{HOST}:{self.ports[0]}", {}


class RedisInMemory(Redis):
    """Without an append-only file, as by default."""

    name = "Redis in memory"
    syncs = False


def server_command() -> list[str]:
    """Return the command that runs Redis, which is installed first if it is missing."""
    root = ensure("redis")
    libraries = ":".join(map(str, root.glob("usr/lib/*-linux-*")))
    return ["env", f"LD_LIBRARY_PATH={libraries}", str(root / "usr/bin/redis-server")]
