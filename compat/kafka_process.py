"""One node of Apache Kafka in a process of its own, which can be killed and started again."""

import contextlib
import socket
import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Self

from compat.installation import ensure

_START_S: Final = 120.0
_CLUSTER_ID: Final = "b3R0bGEtY29tcGF0LWthZg"


class TargetDidNotStartError(Exception):
    """Apache Kafka did not open its port in time; the message has its last words."""


@dataclass(slots=True, kw_only=True)
class KafkaProcess:
    """As a context manager it formats the directory, launches the node, and kills it at the end."""

    directory: Path
    """For its settings and its data."""
    log: Path
    properties: str
    """All settings but ``log.dirs``."""
    address: tuple[str, int]
    """One of its listeners."""
    component: str = "java-clients"
    """Which has its jars; see :mod:`compat.installation`."""
    java: Sequence[str] = ("java", "-Xmx512m")
    formatted_with: Sequence[str] = ()
    """Further arguments of ``kafka-storage.sh format``."""
    _process: subprocess.Popen[bytes] | None = None

    @property
    def data(self) -> Path:
        """Its ``log.dirs``."""
        return self.directory / "log"

    def launch(self) -> None:
        """Start it, without waiting."""
        with self.log.open("ab") as log:
            command = self._command("kafka.Kafka", "server.properties")
            self._process = subprocess.Popen(command, stdout=log, stderr=log, cwd=self.directory)

    def wait_ready(self) -> None:
        """Return when its port is open. Raises :exc:`TargetDidNotStartError`."""
        assert self._process is not None, "not launched"
        deadline_s = time.monotonic() + _START_S
        while time.monotonic() < deadline_s and self._process.poll() is None:
            with contextlib.suppress(OSError), socket.create_connection(self.address, 1.0):
                return
            time.sleep(0.2)
        last_words = self.log.read_text(errors="replace").splitlines()[-5:]
        raise TargetDidNotStartError("\n".join(last_words))

    def kill(self) -> None:
        """``kill -9``."""
        assert self._process is not None, "not launched"
        self._process.kill()
        self._process.wait()

    def __enter__(self) -> Self:
        self.directory.mkdir(parents=True, exist_ok=True)
        self.log.write_bytes(b"")
        (self.directory / "server.properties").write_text(
            f"log.dirs={self.data.resolve()}\n{self.properties}"
        )
        arguments = ("format", "-t", _CLUSTER_ID, "-c", "server.properties", *self.formatted_with)
        command = self._command("kafka.tools.StorageTool", *arguments)
        subprocess.run(command, check=True, capture_output=True, cwd=self.directory)
        self.launch()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def _command(self, *arguments: str) -> list[str]:
        return [*self.java, "-cp", f"{ensure(self.component) / 'jars'}/*", *arguments]
