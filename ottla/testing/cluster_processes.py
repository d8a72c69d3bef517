"""A cluster of real brokers, each in a process of its own: kill one, pause one, start it again.

::

    with ClusterProcesses(data_directory=tmp_path) as cluster:
        cluster.brokers[0].kill()
        ...
        cluster.brokers[0].start()

Every broker has its ports and its data for as long as the cluster runs; the first three vote, or
the first one of two. Each is ``ottla broker``, without a supervisor that restarts it: what a test
does to a broker stays done. All are started at once, because none is ready without a majority.
"""

import tempfile
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from ottla.common.config.brokers.broker_config import BadConfigurationError
from ottla.common.config.brokers.inter_broker_settings import SECRET_LOCATION
from ottla.common.config.brokers.listeners import REPLICATION_LISTEN
from ottla.common.config.brokers.sources import Found, load_broker_config
from ottla.common.security.broker_secret import create_secret_file
from ottla.testing.broker_process import BrokerProcess, Launcher, hold_free_port, spawn

DEFAULTS: Final = {"default.replication.factor": "3", "min.insync.replicas": "2"}
"""The default settings of clusters with three or more brokers, as ``ottla up`` gives them."""

_VOTERS_MAX: Final = 3


@dataclass(slots=True, kw_only=True)
class ClusterProcesses:
    """Brokers on loopback, numbered from 0 on."""

    size: int = 3
    later: int = 0
    """The number of brokers, the last ones, that the test starts itself and not with the others."""
    data_directory: Path | None = None
    """Broker *i* keeps its data in ``broker-<i>`` there; ``None``: in a directory of the cluster,
    which is gone afterwards, and without syncing."""
    settings: Mapping[str, str] = field(default_factory=dict)
    """The settings of every broker, by key."""
    settings_of: Mapping[int, Mapping[str, str]] = field(default_factory=dict)
    """The settings of single brokers, by broker id; they take precedence over ``settings``."""
    is_advertised: bool = False
    """Whether the settings say where Kafka clients reach each broker, as those of a real one do."""
    certificates: Path | None = None
    """Directory made by ``ottla certs create``: mutual TLS everywhere."""
    makes_secret: bool = True
    """Whether the brokers get a shared secret if their settings need one and have none."""
    environment: dict[str, str] = field(default_factory=dict)
    start_timeout_s: float = 30.0
    launcher: Launcher = spawn
    """The launcher of every broker, until it is given another: brokers may be of different
    versions.
    """
    brokers: Sequence[BrokerProcess] = ()
    """The brokers by id, available once the cluster is started."""
    _undo: ExitStack = field(default_factory=ExitStack)

    @property
    def bootstrap(self) -> str:
        """The addresses of all brokers, for clients."""
        return ",".join(broker.grpc_address for broker in self.brokers)

    @property
    def kafka_bootstrap(self) -> str:
        """The addresses of all brokers, for clients of Kafka's protocol."""
        return ",".join(broker.kafka_address for broker in self.brokers)

    @property
    def running(self) -> list[BrokerProcess]:
        """The brokers that were neither stopped nor killed."""
        return [broker for broker in self.brokers if broker.is_running]

    def directory_of(self, broker_id: int) -> Path:
        """Return where a broker keeps its data."""
        assert self.data_directory is not None, "not started"
        return self.data_directory / f"broker-{broker_id}"

    def start(self) -> Self:
        """Start every broker that does not run, those of :attr:`later` excepted; return when ready.

        Raises :exc:`~ottla.testing.broker_process.BrokerDidNotStartError`; all are stopped then.
        """
        if not self.brokers:
            self._prepare()
        try:
            at_once = self.brokers[: self.size - self.later]
            launched = [broker for broker in at_once if not broker.is_running]
            for broker in launched:
                broker.launch()
            for broker in launched:
                broker.wait_ready()
        except BaseException:
            self._undo.close()
            raise
        return self

    def stop(self, *, timeout_s: float = 30.0) -> list[int]:
        """Ask all that run to stop, at once; return their exit statuses when all have."""
        running = self.running
        for broker in running:
            broker.terminate()
        return [broker.wait_stopped(timeout_s=timeout_s) for broker in running]

    def kill(self) -> None:
        """``kill -9`` all that run."""
        for broker in self.running:
            broker.kill()

    def __enter__(self) -> Self:
        return self if self.running else self.start()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._undo.close()

    def _prepare(self) -> None:
        common = {**(DEFAULTS if self.size >= _VOTERS_MAX else {}), **self.settings}
        if self.data_directory is None:
            directory = tempfile.TemporaryDirectory(prefix="ottla-cluster-")
            self.data_directory = Path(self._undo.enter_context(directory))
            common["log.ephemeral"] = "true"
        # Held until the end, or another process could take one while its broker is down.
        held = [hold_free_port() for _ in range(4 * self.size)]
        for each in held:
            self._undo.callback(each.release)
        ports = [each.port for each in held]
        voters = range(_VOTERS_MAX if self.size >= _VOTERS_MAX else 1)
        common["controller.quorum.voters"] = ",".join(f"{i}@127.0.0.1:{ports[i]}" for i in voters)
        first = {**common, **self._settings_of(0, ports[2 * self.size])}
        if self.makes_secret and self.size > 1 and self._lacks_credentials(first):
            secret = self.data_directory / "broker-secret"
            create_secret_file(secret)
            common[SECRET_LOCATION] = str(secret)
        self.brokers = [
            BrokerProcess(
                data_directory=self.data_directory,
                grpc_port=ports[broker_id],
                http_port=ports[self.size + broker_id],
                kafka_port=ports[2 * self.size + broker_id],
                kafka_name=self._kafka_name,
                subcommand=("broker",),
                arguments=_arguments(
                    {
                        REPLICATION_LISTEN: f"127.0.0.1:{ports[3 * self.size + broker_id]}",
                        **common,
                        **self._settings_of(broker_id, ports[2 * self.size + broker_id]),
                    }
                ),
                environment=self.environment,
                start_timeout_s=self.start_timeout_s,
                launcher=self.launcher,
            )
            for broker_id in range(self.size)
        ]
        for broker in self.brokers:
            self._undo.callback(broker.leave)

    def _lacks_credentials(self, settings: Mapping[str, str]) -> bool:
        flags = [Found(key, str(value), "settings") for key, value in settings.items()]
        try:
            config = load_broker_config(file=None, environment=self.environment, flags=flags)
        except BadConfigurationError:
            return False  # the broker reports it
        return config.lacks_broker_credentials

    @property
    def _kafka_name(self) -> str:
        return "PLAINTEXT" if self.certificates is None else "SSL"

    def _settings_of(self, broker_id: int, kafka_port: int) -> dict[str, str]:
        settings = {"node.id": str(broker_id), **self.settings_of.get(broker_id, {})}
        if self.is_advertised:
            settings["advertised.listeners"] = f"{self._kafka_name}://127.0.0.1:{kafka_port}"
        if self.certificates is not None:
            settings["ssl.ca.location"] = str(self.certificates / "ca.pem")
            settings["ssl.certificate.location"] = str(
                self.certificates / f"broker-{broker_id}.pem"
            )
            settings["ssl.key.location"] = str(self.certificates / f"broker-{broker_id}-key.pem")
        return settings


def _arguments(settings: Mapping[str, str]) -> list[str]:
    return [word for key, value in settings.items() for word in ("--set", f"{key}={value}")]
