"""Ottla as it is in this folder, through Kafka's protocol."""

from collections.abc import Sequence
from functools import cached_property

from benchmarks.load.tenants.target import Target
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from ottla import __version__
from ottla.client import blocking
from ottla.common.config.brokers.listeners import REPLICATION_LISTEN
from ottla.common.security.broker_secret import create_secret_file
from ottla.testing.broker_process import free_port


class Ottla(KafkaProtocolSystem):
    """Processes of ``ottla broker``."""

    name = "Ottla"
    version = __version__
    syncs = True
    has_replication_port = True
    """Whether this version has the setting."""
    racks: Sequence[str] = ()
    """The rack of each broker, if they have any; set it before the start."""

    @cached_property
    def http_ports(self) -> list[int]:
        """The HTTP port of each broker."""
        return [free_port() for _ in range(self.size)]

    @cached_property
    def replication_ports(self) -> list[int]:
        """The replication port of each broker, which it keeps over a restart."""
        return [free_port() for _ in range(self.size)]

    def controller(self) -> int:
        with self.admin() as admin:
            return admin.describe_cluster().controller_id

    def admin(self) -> blocking.Admin:
        """Return a client of the administrative API."""
        addresses, login = self._reach("")
        target = Target(kafka=addresses, grpc=self.addresses(self.peer_ports), login=dict(login))
        return blocking.Admin(**target.ottla())

    def _command(self, broker: int) -> Sequence[str]:
        return [*self.python, "-m", "ottla", *self._arguments(broker)]

    def _arguments(self, broker: int) -> Sequence[str]:
        settings = self._common_settings(broker) | {
            "grpc.listen": f"{self.hosts[broker]}:{self.peer_ports[broker]}",
            "http.listen": f"{self.hosts[broker]}:{self.http_ports[broker]}",
        }
        if self.racks:
            settings["broker.rack"] = self.racks[broker]
        if self.security:
            settings["authorizer.enable"] = "true"
        if self.security == "SASL_PLAINTEXT":
            settings["inter.broker.secret.location"] = self.home / "broker-secret"
            create_secret_file(self.home / "broker-secret")
        if self.security == "SASL_SSL":  # gRPC, and so replication, then has mutual TLS
            settings["ssl.ca.location"] = self.home / "ca.pem"
            settings["ssl.certificate.location"] = self._key_and_certificate(broker)
            settings["ssl.key.location"] = self._key_and_certificate(broker)
        if self.has_replication_port:
            settings[REPLICATION_LISTEN] = f"{self.hosts[broker]}:{self.replication_ports[broker]}"
        flags = (f"--set={key}={value}" for key, value in settings.items())
        return ["broker", "--json", "--data", str(self.home / "data"), *flags]

    def _serves(self) -> bool:
        return self._all_said(b'"ready"')
