"""Ottla as it is in this folder, through Kafka's protocol."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from importlib import metadata

from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.system import HOST
from ottla.config.listeners import REPLICATION_LISTEN
from ottla.security.broker_secret import create_secret_file
from ottla.testing.broker_process import free_port


class Ottla(KafkaProtocolSystem):
    """Processes of ``ottla broker``."""

    name = "Ottla"
    version = metadata.version("ottla")
    syncs = True
    has_replication_port = True
    """Whether this version has the setting."""

    @cached_property
    def http_ports(self) -> list[int]:
        """The HTTP port of each broker."""
        return [free_port() for _ in range(self.size)]

    def _command(self, broker: int) -> Sequence[str]:
        return [*self.python, "-m", "ottla", *self._arguments(broker)]

    def _arguments(self, broker: int) -> Sequence[str]:
        settings = self._common_settings(broker) | {
            "grpc.listen": f"{HOST}:{self.peer_ports[broker]}",
            "http.listen": f"{HOST}:{self.http_ports[broker]}",
        }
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
                settings[REPLICATION_LISTEN] = f"{HOST}:0"
        flags = (f"--set={key}={value}" for key, value in settings.items())
        return ["broker", "--json", "--data", str(self.home / "data"), *flags]

    def _serves(self) -> bool:
        return self._all_said(b'"ready"')
