"""A Kafka Connect worker: its settings and its process.

Java does not exit when its parent is killed. So it is started by a shell, which reads a pipe in the
background, and tells Java to stop when the pipe's writer has exited.
"""

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Final

from ottla.common.runtime.syslog import LEVELS, with_priority
from ottla.model.limits import BATCH_BYTES_MAX, REQUEST_BYTES_MAX
from ottla.tools.connect.jars import InstalledJars
from ottla.tools.connect.plugin import PACKAGE, plugin_directory
from ottla.tools.connect.secrets import redact

CONNECT_STOP_TIMEOUT_MS: Final = 30_000
"""How long a stopping Kafka Connect worker may take to finish its work."""

HEAP_DEFAULT: Final = "1g"
"""A record of the largest size is in memory several times."""

KAFKA_VARIABLE: Final = "OTTLA_KAFKA_BOOTSTRAP"
"""The environment variable that holds a worker's broker addresses, for settings of connectors."""

_PYTHON_VARIABLE: Final = "OTTLA_CONNECT_PYTHON"
"""Tells ``LoaderTask.java`` with which Python to run its child process."""

DEFAULTS: Final[Mapping[str, str]] = {
    "group.id": "ottla-connect",
    "config.storage.topic": "connect-configs",
    "offset.storage.topic": "connect-offsets",
    "status.storage.topic": "connect-status",
    # As the cluster does it: one broker has one copy, three have three.
    "config.storage.replication.factor": "-1",
    "offset.storage.replication.factor": "-1",
    "status.storage.replication.factor": "-1",
    # Kafka's 25 and 5 are for hundreds of connectors.
    "offset.storage.partitions": "5",
    "status.storage.partitions": "1",
    "exactly.once.source.support": "enabled",
    # A sink does not pass on what a transaction took back.
    "consumer.isolation.level": "read_committed",
    # A schema in each record is many times as large as a row.
    "key.converter": "org.apache.kafka.connect.json.JsonConverter",
    "key.converter.schemas.enable": "false",
    "value.converter": "org.apache.kafka.connect.json.JsonConverter",
    "value.converter.schemas.enable": "false",
    # With 16 KiB and one request at a time, large rows wait for a round trip each.
    "producer.batch.size": "1048576",
    # The topic decides how large a record may be; Java's producer would stop at 1 MiB.
    "producer.max.request.size": str(BATCH_BYTES_MAX),
    "producer.buffer.memory": str(REQUEST_BYTES_MAX),
    "producer.linger.ms": "5",
    "producer.max.in.flight.requests.per.connection": "5",
    "producer.compression.type": "zstd",
    # What a killed worker leaves open keeps the next one waiting for so long.
    "producer.transaction.timeout.ms": "20000",
    # A task that is cut off in a transaction leaves it open.
    "task.shutdown.graceful.timeout.ms": "20000",
    # Others take over the tasks of a lost worker after this, not after five minutes.
    "scheduled.rebalance.max.delay.ms": "10000",
    # Every plugin names its classes; looking for others takes seconds.
    "plugin.discovery": "service_load",
    "config.providers": "directory,env",
    "config.providers.directory.class": (
        "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
    ),
    "config.providers.env.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
    "config.providers.env.param.allowlist.pattern": KAFKA_VARIABLE,
}

_CLIENTS: Final = ("", "producer.", "consumer.", "admin.")
"""The prefixes under which the worker and each of its clients take their connection settings."""

_MAIN: Final = "org.apache.kafka.connect.cli.ConnectDistributed"

_LOG: Final = {
    "showDateTime": "true",
    "dateTimeFormat": "HH:mm:ss.SSS",
    "showThreadName": "false",
    "showShortLogName": "true",
    # These warn at each start of a task that Debezium's connector has a subclass.
    "log.io.debezium.snapshot.SnapshotLockProvider": "error",
    "log.io.debezium.snapshot.SnapshotQueryProvider": "error",
}

_UNTIL_THE_PIPE_ENDS: Final = (
    'exec 3<&0; { cat <&3 >/dev/null; kill "$$"; } 2>/dev/null & exec "$@" </dev/null 3<&-'
)


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerPlan:
    """What the user wants of a worker."""

    kafka: str
    """Addresses of brokers, for Kafka's protocol."""
    host: str
    port: int
    secrets: Path
    settings: Mapping[str, str] = field(default_factory=dict)
    """Additional settings, which outrank all others."""

    @property
    def name(self) -> str:
        """The name by which the worker is known to others."""
        return f"{self.host}:{self.port}"

    @property
    def url(self) -> str:
        """The address of its REST interface."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"http://{host}:{self.port}"

    def properties(self, jars: InstalledJars) -> dict[str, str]:
        """Return all settings. The user's plugins and REST extensions come beside Ottla's."""
        lists = {
            "plugin.path": str(plugin_directory(jars)),
            "rest.extension.classes": f"{PACKAGE}.Routes",
        }
        for key, ours in lists.items():
            theirs = [each.strip() for each in self.settings.get(key, "").split(",")]
            # Ottla's plugin includes Debezium.
            kept = [each for each in theirs if each and Path(each) != jars.plugin_path]
            lists[key] = ",".join([*kept, ours])
        return {
            **DEFAULTS,
            "bootstrap.servers": self.kafka,
            "listeners": f"http://{self.name}",
            "rest.advertised.host.name": self.host,
            "rest.advertised.port": str(self.port),
            "config.providers.directory.param.allowed.paths": str(self.secrets),
            **self.settings,
            **lists,
        }


def write_properties(settings: Mapping[str, str]) -> str:
    """Return settings in the form of Java's ``.properties`` files."""

    def escaped(text: str) -> str:
        return text.replace("\\", "\\\\").replace("\r", "").replace("\n", "\\n")

    return "".join(f"{key}={escaped(value)}\n" for key, value in settings.items())


def command(
    java: str, jars: InstalledJars, properties: Path, *, heap: str, log_level: str
) -> list[str]:
    """Return how the worker is started."""
    log = {**_LOG, "defaultLogLevel": log_level}
    return [
        java,
        f"-Xmx{heap}",
        "-XX:+ExitOnOutOfMemoryError",
        "--enable-native-access=ALL-UNNAMED",  # for the compression codecs
        *(f"-Dorg.slf4j.simpleLogger.{key}={value}" for key, value in log.items()),
        "-cp",
        jars.class_path,
        _MAIN,
        str(properties),
    ]


class WorkerProcess:
    """The process; it ends when this program does."""

    def __init__(
        self, command: Sequence[str], *, kafka: str, secrets: Callable[[], Iterable[str]] = tuple
    ) -> None:
        """Start it. Its log goes to standard error, without what ``secrets`` returns."""
        self._process = subprocess.Popen(  # noqa: S603 -- Java, with our own arguments
            ["/bin/sh", "-c", _UNTIL_THE_PIPE_ENDS, "sh", *command],
            stdin=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**os.environ, KAFKA_VARIABLE: kafka, _PYTHON_VARIABLE: sys.executable},
            process_group=0,  # Ctrl-C is for this program, which then stops the worker
        )
        self._log = threading.Thread(
            target=_pass_on, args=(self._process.stderr, secrets), name="worker-log", daemon=True
        )
        self._log.start()

    @property
    def pid(self) -> int:
        """The id of the Java process, which takes the place of the shell."""
        return self._process.pid

    def poll(self) -> int | None:
        """Return the exit status; ``None``: it runs."""
        status = self._process.poll()
        if status is not None:
            self._clear_away()
        return status

    def stop(self) -> int:
        """Ask it to end what is under way and to stop; return its exit status."""
        self._process.terminate()
        try:
            status = self._process.wait(CONNECT_STOP_TIMEOUT_MS / 1000)
        except subprocess.TimeoutExpired:
            self._process.kill()
            status = self._process.wait()
        self._clear_away()
        return status

    def kill(self) -> None:
        """End it at once."""
        self._process.kill()

    def _clear_away(self) -> None:
        """End the reader of the pipe."""
        assert self._process.stdin is not None
        if not self._process.stdin.closed:
            with suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
            self._process.stdin.close()
            self._log.join(CONNECT_STOP_TIMEOUT_MS / 1000)


def _pass_on(log: IO[bytes], secrets: Callable[[], Iterable[str]]) -> None:
    level = "WARN"  # of the latest event, which may have a stack trace
    with log:
        for line in log:
            text = redact(line.decode(errors="replace"), secrets())
            level = next((word for word in text.split(maxsplit=2)[:2] if word in LEVELS), level)
            with suppress(OSError):  # the worker must not block if nobody reads its log
                sys.stderr.write(with_priority(text, level))
                sys.stderr.flush()


def for_all_clients(settings: Mapping[str, str]) -> dict[str, str]:
    """Return a worker's settings, with its way to log in also given to its connectors' clients."""
    shared = [key for key in settings if key.startswith(("security.", "ssl.", "sasl."))]
    return {**{client + key: settings[key] for client in _CLIENTS for key in shared}, **settings}
