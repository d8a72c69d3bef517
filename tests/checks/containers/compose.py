"""``docker-compose.yml`` as it stands in the repository, run for the time of some tests."""

import shutil
import subprocess
import sys
import sysconfig
import time
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import docker

from tests.support.repository import ROOT

PROGRAM: Final = Path(__file__).with_name("exchange.py")
READY_TIMEOUT_S: Final = 120.0
COMMAND_TIMEOUT_S: Final = 900.0
"""The first build installs what the image needs."""


def is_ready(http_port: int) -> bool:
    """Whether the broker at this port of the machine reports that it is ready."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{http_port}/readyz", timeout=2):
            return True
    except urllib.error.HTTPError as error:
        error.close()  # It is an open response, of which Python 3.14 warns.
        return False
    except OSError:
        return False


def answers() -> bool:
    """Return whether there is a container engine to ask."""
    if shutil.which("docker") is None:
        return False
    return subprocess.run(("docker", "info"), capture_output=True, check=False).returncode == 0


def command() -> Sequence[str] | None:
    """Return the words that run Compose here, of either generation; ``None`` without one."""
    if shutil.which("docker-compose"):
        return ("docker-compose",)
    plugin = subprocess.run(("docker", "compose", "version"), capture_output=True, check=False)
    return ("docker", "compose") if plugin.returncode == 0 else None


class Compose:
    """One project."""

    def __init__(self, words: Sequence[str], name: str, client: Any) -> None:
        self._words = words
        self._name = name
        self._client = client
        self._files: list[str] = ["docker-compose.yml"]
        self._certificates: Path | None = None

    def up(self, certificates: Path | None = None) -> None:
        """Start all, as a user does, and wait until they are ready."""
        self._certificates = certificates
        self._files = ["docker-compose.yml", *(["docker-compose.tls.yml"] if certificates else [])]
        self("up", "--build", "-d")
        self.wait_ready(range(3))

    def down(self) -> None:
        """Take everything away, the volumes too."""
        self("down", "-v", "-t", "5")

    def __call__(self, *arguments: str, stdin: str = "") -> str:
        files = [word for file in self._files for word in ("-f", file)]
        return self._run([*self._words, "-p", self._name, *files, *arguments], stdin=stdin)

    def ids(self) -> set[str]:
        """Return the ids of the containers: another one is another container."""
        return set(self("ps", "-q").split())

    def container(self, broker_id: int) -> Any:
        """Return a broker's container, for the Docker SDK."""
        labels = (f"project={self._name}", f"service=broker-{broker_id}")
        (found,) = self._client.containers.list(
            all=True, filters={"label": [f"com.docker.compose.{label}" for label in labels]}
        )
        return found

    def wait_ready(self, broker_ids: Sequence[int]) -> None:
        """Wait until these brokers are ready."""
        deadline_s = time.monotonic() + READY_TIMEOUT_S
        waiting = list(broker_ids)
        while waiting:
            assert time.monotonic() < deadline_s, f"{waiting} not ready:\n{self('logs')[-4000:]}"
            if is_ready(8092 + waiting[0]):
                waiting.pop(0)
                continue
            time.sleep(0.1)

    def exchange_from_host(self) -> str:
        """Write and read by both protocols from this machine."""
        certificates = [str(self._certificates)] if self._certificates else []
        return self._run(
            [sys.executable, str(PROGRAM), "127.0.0.1:7092", "127.0.0.1:9092", *certificates]
        )

    def exchange_from_container(self) -> str:
        """Write and read by both protocols from a container that is no broker."""
        # The image has no client of Kafka's protocol; one that is all Python can be lent to it.
        lent = Path(sysconfig.get_path("purelib"), "kafka")
        mounts = {PROGRAM: "/client/exchange.py", lent: "/client/kafka"}
        if self._certificates:
            mounts[self._certificates] = "/certs"
        return self._run(
            [
                "docker", "run", "--rm", "--network", f"{self._name}_default",
                *(word for at, to in mounts.items() for word in ("-v", f"{at}:{to}:ro")),
                "--entrypoint", "python", "ottla",
                "/client/exchange.py", "broker-0:7092", "broker-0:19092",
                *(["/certs"] if self._certificates else []),
            ]
        )  # fmt: skip

    def refused(self, mounts: Mapping[Path, str]) -> str:
        """Return what a broker says that cannot start with these directories."""
        volumes = {str(at): {"bind": to} for at, to in mounts.items()}
        environment = {"OTTLA_ALLOW_OPEN_LISTENERS": "true"}
        try:
            self._client.containers.run(
                "ottla", volumes=volumes, environment=environment, remove=True
            )
        except docker.errors.ContainerError as error:
            return error.stderr.decode()
        raise AssertionError("it has ended well")

    def _run(self, words: Sequence[str], *, stdin: str = "") -> str:
        environment = {"OTTLA_CERTS": str(self._certificates)} if self._certificates else {}
        ended = subprocess.run(
            ("env", *(f"{name}={value}" for name, value in environment.items()), *words),
            cwd=ROOT,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        assert ended.returncode == 0, f"{' '.join(words)}:\n{ended.stdout}\n{ended.stderr}"
        return ended.stdout
