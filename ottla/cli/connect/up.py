"""``ottla connect up``: runs a Kafka Connect worker, and restarts it and its tasks on failure."""

import os
import signal
import socket
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from prometheus_client import CollectorRegistry

from ottla.cli.connect.run import explained
from ottla.cli.failure import INTERRUPTED, CommandError
from ottla.cli.metrics_port import serve_metrics
from ottla.cli.output import print_json, say
from ottla.client.profile import PROFILE_VARIABLE, Profile, client_files, load_profile
from ottla.common.config.addresses import Address
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.child_process import describe_exit
from ottla.common.runtime.process_clock import ProcessClock
from ottla.model.limits import CONNECT_START_TIMEOUT_MS
from ottla.model.replacing import replace
from ottla.tools.connect.cluster_login import java_settings
from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.jars import cache_directory, install_jars
from ottla.tools.connect.java import find_java
from ottla.tools.connect.login import login_settings
from ottla.tools.connect.metrics import ConnectMetrics
from ottla.tools.connect.plugin import build_plugin
from ottla.tools.connect.restarts import Failure, Restarts
from ottla.tools.connect.secrets import (
    make_folder,
    redact,
    secrets_directory,
    stored_values,
    values_in,
)
from ottla.tools.connect.worker import (
    WorkerPlan,
    WorkerProcess,
    command,
    for_all_clients,
    write_properties,
)
from ottla.tools.connect.worker_client import URL_DEFAULT, WorkerClient

KAFKA_DEFAULT: Final = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
"""The Kafka ports of the brokers that ``ottla up`` starts: one that lives is enough."""

_LOOK_EVERY_S: Final = 1.0
_BROKER_TIMEOUT_S: Final = 3.0
_PAUSE_MIN_MS: Final = 1_000
_PAUSE_MAX_MS: Final = 30_000
"""The pause before a worker that ended is started again grows from the minimum to this maximum."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """The options of the command line."""

    kafka: str | None
    profile: str | None
    certificates: Path | None
    host: str
    port: int
    heap: str
    settings: Mapping[str, str]
    log_level: str
    metrics_listen: Address | None = None


def run(wanted: Wanted, *, as_json: bool) -> int:
    """Run a worker until stopped; return the exit status.

    Raises :exc:`CommandError` if it cannot start.
    """
    kafka, connection = _cluster_of(wanted)
    plan = WorkerPlan(
        kafka=kafka,
        host=wanted.host,
        port=wanted.port,
        secrets=secrets_directory(os.environ),
        settings=connection | dict(wanted.settings),
    )
    try:
        java = find_java(os.environ)
        _check_brokers(kafka)
        _check_port(wanted.host, wanted.port)
        make_folder(secrets_directory(os.environ))  # a worker does not start without
        jars = install_jars(cache_directory(os.environ), os.environ, say=say)
        build_plugin(java, jars, os.environ, say=say)
        login = login_settings(plan.properties(jars), os.environ)
    except ConnectError as error:
        raise CommandError(str(error)) from error
    plan = replace(plan, settings={**plan.settings, **login})
    if wanted.metrics_listen is not None:
        registry = CollectorRegistry()
        registry.register(ConnectMetrics(plan.url, plan.secrets))
        serve_metrics(wanted.metrics_listen, registry)
    with tempfile.TemporaryDirectory(prefix="ottla-connect-") as directory:
        properties = Path(directory, "worker.properties")
        properties.touch(mode=0o600)
        properties.write_text(write_properties(plan.properties(jars)))
        start = command(java, jars, properties, heap=wanted.heap, log_level=wanted.log_level)
        return _Keeper(plan, start, as_json=as_json).run()


def _cluster_of(wanted: Wanted) -> tuple[str, dict[str, str]]:
    """Return the brokers' addresses, and the worker's settings for logging in there.

    A login in the options is complete, so the profile's is then not used.
    """
    values = dict(load_profile(wanted.profile).values)
    if wanted.kafka is not None:
        values["kafka_bootstrap_servers"] = wanted.kafka
    elif "bootstrap_servers" not in values or not (wanted.profile or os.getenv(PROFILE_VARIABLE)):
        values.setdefault("kafka_bootstrap_servers", KAFKA_DEFAULT)
    kafka = Profile(values).librdkafka()["bootstrap.servers"]
    if wanted.certificates is not None:
        values = {"kafka_bootstrap_servers": kafka, **client_files(wanted.certificates)}
    elif "security.protocol" in wanted.settings:
        return kafka, {}
    with explained():
        return kafka, for_all_clients(java_settings(Profile(values).librdkafka()))


class _Keeper:
    """Keeps one worker running, and its tasks."""

    def __init__(self, plan: WorkerPlan, command: list[str], *, as_json: bool) -> None:
        self._plan = plan
        self._command = command
        self._as_json = as_json
        self._url = plan.url
        # Short, because Ctrl-C waits for an answer as well.
        self._client = WorkerClient(self._url, answer_timeout_ms=3_000, rebalance_timeout_ms=0)
        self._restarts = Restarts()
        self._stop_signals = 0
        self._stopping = threading.Event()
        self._worker: WorkerProcess | None = None

    def run(self) -> int:
        with self._signals():
            try:
                self._start()
                if not self._stopping.is_set():
                    self._announce()
                    self._keep()
            finally:
                if self._worker is not None and self._worker.poll() is None:
                    self._worker.stop()
        return INTERRUPTED if self._stop_signals > 1 else 0

    def _secrets(self) -> list[str]:
        return [*stored_values(self._plan.secrets), *values_in(self._plan.settings)]

    def _start(self) -> None:
        """Start the worker and wait until it answers, or until stopped."""
        self._worker = WorkerProcess(self._command, kafka=self._plan.kafka, secrets=self._secrets)
        clock = ProcessClock(self._worker.pid)
        while not self._stopping.wait(_LOOK_EVERY_S / 4):
            if (status := self._worker.poll()) is not None:
                raise CommandError(
                    f"Kafka Connect exited with status {status} before it was ready; see its log "
                    "above"
                )
            if self._client.is_ready():
                return
            if clock.elapsed_s() > CONNECT_START_TIMEOUT_MS / 1000:
                raise CommandError(
                    f"Kafka Connect was not ready after {CONNECT_START_TIMEOUT_MS // 1000} s; "
                    "add '--log-level info' to see its progress"
                )

    def _keep(self) -> None:
        backoff = Backoff(_PAUSE_MIN_MS, _PAUSE_MAX_MS)
        while not self._stopping.wait(_LOOK_EVERY_S):
            assert self._worker is not None
            status = self._worker.poll()
            if status is None:
                backoff.succeeded()
                self._tend_tasks()
                continue
            say(f"Kafka Connect {describe_exit(status)}; restarting it", level="WARNING")
            pause_s = backoff.next_delay_ms() / 1000
            while not self._stopping.wait(pause_s):
                try:
                    self._start()
                    break
                except CommandError as error:
                    pause_s = backoff.next_delay_ms() / 1000
                    say(f"{error}; restarting in {pause_s:g} s", level="WARNING")

    def _tend_tasks(self) -> None:
        """Restart the tasks of this worker that failed, when it is time."""
        with suppress(ConnectError):  # busy, or just ending: the next round finds out
            tasks = [
                part
                for status in self._client.statuses()
                for part in status.parts
                if part.worker == self._plan.name
            ]
            for effect in self._restarts.step(tasks, time.monotonic_ns() // 1_000_000):
                match effect:
                    case Failure(task, restart_in_ms):
                        reason = redact(task.reason, self._secrets())
                        say(
                            f"{task.id.connector} failed: {reason}; restarting in "
                            f"{restart_in_ms / 1000:g} s",
                            level="WARNING",
                        )
                    case restart:
                        self._client.restart(restart.task)

    def _announce(self) -> None:
        assert self._worker is not None
        if self._as_json:
            print_json(
                {
                    "status": "ready",
                    "worker": self._url,
                    "kafka": self._plan.kafka,
                    "pid": self._worker.pid,
                }
            )
            return
        worker = "" if self._url == URL_DEFAULT else f" --worker {self._url}"
        print(
            f"Kafka Connect is ready at {self._url}.\n\n"
            f"Try   ottla connect add shop --from postgres://USER@HOST/DATABASE{worker}\n"
            "Stop  Ctrl-C",
            flush=True,
        )

    @contextmanager
    def _signals(self) -> Iterator[None]:
        numbers = [signal.SIGINT, signal.SIGTERM]
        # nohup ignores SIGHUP so that the worker outlives the terminal.
        if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:
            numbers.append(signal.SIGHUP)
        before = {each: signal.signal(each, self._on_signal) for each in numbers}
        try:
            yield
        finally:
            for number, handler in before.items():
                signal.signal(number, handler)

    def _on_signal(self, *_: object) -> None:
        self._stop_signals += 1
        self._stopping.set()
        if self._stop_signals > 1 and self._worker is not None:
            self._worker.kill()


def _check_brokers(kafka: str) -> None:
    """Raise :exc:`ConnectError` unless one of the brokers can be reached."""
    for address in kafka.split(","):
        host, _, port = address.strip().rpartition(":")
        if not host or not port.isdecimal():
            raise ConnectError(
                f"--kafka {kafka!r} is not HOST:PORT, or several of them separated by commas"
            )
        with (
            suppress(OSError),
            socket.create_connection((host.strip("[]"), int(port)), _BROKER_TIMEOUT_S),
        ):
            return
    raise ConnectError(
        f"no broker can be reached at {kafka}; start a cluster with 'ottla up', or specify a "
        "broker's Kafka address with --kafka HOST:PORT"
    )


def _check_port(host: str, port: int) -> None:
    """Raise :exc:`ConnectError` unless the worker can listen there."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        socket.create_server((host, port), family=family).close()
    except OSError as error:
        raise ConnectError(
            f"cannot listen at {host}:{port} ({error.strerror}); choose another port with --port, "
            "or another address with --host"
        ) from error
