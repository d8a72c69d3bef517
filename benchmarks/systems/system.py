"""What a benchmark may do with brokers, whoever made them: each is a process on loopback."""

import itertools
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import ClassVar, Final, Self

from benchmarks.load.tool import BenchmarkError, Load
from compat.polling import holds_within
from ottla.testing.broker_process import free_port

HOST: Final = "127.0.0.1"
PATIENCE_S: Final = 120.0


class System(ABC):
    """Brokers with their maker's defaults. They run, and have their data, within ``with``."""

    name: ClassVar[str]
    version: ClassVar[str]
    is_product: ClassVar[bool] = True
    """Whether its start and its fail-over mean anything."""
    syncs: ClassVar[bool] = False
    """Whether it acknowledges only what is synced, unless a topic has ``write.caching``."""
    is_variant: ClassVar[bool] = False
    """Whether its brokers are those of another system."""
    python: ClassVar[Sequence[str]] = (sys.executable,)
    """The command that runs its Python clients, and Ottla's brokers."""

    def __init__(self, directory: Path, size: int) -> None:
        """Install what is missing, or raise :exc:`~compat.verdict.NotAvailableError`."""
        self.program = self.install(directory)
        self.size = size
        self.home = Path(tempfile.mkdtemp(dir=directory))
        self.ports = [free_port() for _ in range(size)]
        self.peer_ports = [free_port() for _ in range(size)]
        self.hosts = [HOST] * size
        """The IP address of each broker; set it before the start."""
        self.launchers: Mapping[int, Sequence[str]] = {}
        """The prefix of a broker's command, such as ``taskset``; set it before the start."""
        self.log_directory = self.home
        """Where the brokers' output goes; set it before the start."""
        self.start_s = 0.0
        """How long it took from the first ``exec`` until all served."""
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self._topics = (f"load-{number}" for number in itertools.count())

    def __enter__(self) -> Self:
        try:
            self._prepare()
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for broker in list(self._processes):
            self.kill(broker)
        shutil.rmtree(self.home)

    @property
    def pids(self) -> list[int]:
        """Of the brokers that run."""
        return [process.pid for process in self._processes.values() if process.returncode is None]

    def variants(self) -> Sequence[System]:
        """Return further entrants that use these brokers with other topic settings."""
        return ()

    def pid_of(self, broker: int) -> int:
        """Return the process id of a running broker."""
        return self._processes[broker].pid

    def addresses(self, ports: Sequence[int]) -> str:
        """Return one port of each broker, as clients take them."""
        return ",".join(f"{host}:{port}" for host, port in zip(self.hosts, ports, strict=True))

    def start(self) -> None:
        """Start those that do not run, and wait until all serve."""
        began_s = time.monotonic()
        for broker in sorted(set(range(self.size)) - self._processes.keys()):
            if self._output(broker).exists():
                self._output(broker).rename(f"{self._output(broker)}-until-{time.time_ns()}")
            with self._output(broker).open("wb") as output:
                self._processes[broker] = subprocess.Popen(
                    [*self.launchers.get(broker, ()), *self._command(broker)],
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    env={**os.environ, "PYTHONDONTWRITEBYTECODE": ""},  # as when installed
                )
        self.wait_until(
            lambda: all(map(_listens, self.hosts, self.ports, strict=False)) and self._serves(),
            "all serve",
        )
        self.start_s = time.monotonic() - began_s

    def kill(self, broker: int) -> None:
        """``kill -9``."""
        process = self._processes.pop(broker)
        process.kill()
        process.wait()

    @contextmanager
    def topic(
        self,
        partitions: int = 1,
        *,
        record_bytes: int = 100,
        replicas: int | None = None,
        configs: Mapping[str, str] | None = None,
    ) -> Iterator[Load]:
        """Give the load tool for a new topic, by default with up to three replicas."""
        name = next(self._topics)
        self.create(name, partitions, replicas=replicas, configs=configs)
        self.wait_in_sync(name)
        yield self.load_for(name, partitions, record_bytes)
        if len(self._processes) == self.size:
            self._delete(name, partitions)

    def create(
        self,
        topic: str,
        partitions: int,
        *,
        replicas: int | None = None,
        configs: Mapping[str, str] | None = None,
    ) -> None:
        """Create a topic, without waiting until it is in sync."""
        self._create(topic, partitions, replicas or min(3, self.size), configs or {})

    def load_for(self, topic: str, partitions: int, record_bytes: int = 100) -> Load:
        """Return the load tool for an existing topic."""
        addresses, settings = self._reach(topic)
        return Load(
            program=self.program,
            addresses=addresses,
            topic=topic,
            partitions=partitions,
            record_bytes=record_bytes,
            settings=settings,
        )

    def wait_in_sync(self, topic: str) -> None:
        """Wait until a topic has leaders, and no replica is behind."""
        self.wait_until(lambda: self._is_in_sync(topic), f"{topic} is in sync")

    def wait_until(self, condition: Callable[[], bool], what: str) -> None:
        """Raise :exc:`BenchmarkError` if it takes too long, or a broker ends meanwhile."""
        if not holds_within(
            condition, PATIENCE_S, interval_s=0.01, slowing=0.01, meanwhile=self.check_alive
        ):
            raise BenchmarkError(f"{self.name}: waited {PATIENCE_S:.0f} s in vain until {what}")

    def check_alive(self) -> None:
        """Raise :exc:`BenchmarkError` if a broker has exited unexpectedly."""
        for broker, process in self._processes.items():
            if process.poll() is not None:
                said = self._output(broker).read_text(errors="replace")[-2_000:]
                raise BenchmarkError(f"broker {broker} of {self.name} has ended:\n{said}")

    def count_in_logs(self, text: str) -> int:
        """Return how often the brokers have logged a text."""
        return len(self.logged(text))

    def logged(self, text: str) -> list[str]:
        """Return the lines with a text from all brokers, also from before their restarts."""
        paths = sorted(self.log_directory.glob("output-*"))
        logs = (path.read_text(errors="replace") for path in paths)
        return [line for log in logs for line in log.splitlines() if text in line]

    def _output(self, broker: int) -> Path:
        return self.log_directory / f"output-{broker}"

    def _all_said(self, words: bytes) -> bool:
        return all(words in self._output(broker).read_bytes() for broker in range(self.size))

    @classmethod
    @abstractmethod
    def install(cls, directory: Path) -> Path:
        """Get the broker; return the load tool for its protocol, which is built in a directory."""

    @abstractmethod
    def leader(self, topic: str) -> int:
        """Return the broker that leads the first partition."""

    @abstractmethod
    def _prepare(self) -> None:
        """Write what brokers need before their first start."""

    @abstractmethod
    def _command(self, broker: int) -> Sequence[str]: ...

    @abstractmethod
    def _serves(self) -> bool: ...

    @abstractmethod
    def _create(
        self, topic: str, partitions: int, replicas: int, configs: Mapping[str, str]
    ) -> None: ...

    @abstractmethod
    def _delete(self, topic: str, partitions: int) -> None: ...

    @abstractmethod
    def _is_in_sync(self, topic: str) -> bool: ...

    @abstractmethod
    def _reach(self, topic: str) -> tuple[str, Mapping[str, str]]:
        """Return addresses and settings for the load tool."""


def with_variants(systems: Sequence[System]) -> list[System]:
    """Return each system, followed by its variants."""
    return [each for system in systems for each in (system, *system.variants())]


def addresses_of(ports: Sequence[int]) -> str:
    """Return them as clients take them."""
    return ",".join(f"{HOST}:{port}" for port in ports)


def _listens(host: str, port: int) -> bool:
    with socket.socket() as probe:
        probe.settimeout(1.0)
        return probe.connect_ex((host, port)) == 0
