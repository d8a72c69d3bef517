"""Apache Kafka from Maven Central, with the heap and the collector of ``kafka-server-start.sh``.

The first three nodes are broker and controller, as those of Ottla are.
"""

import json
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.results import SYNCED_KAFKA
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.system import PATIENCE_S
from compat.installation import COMPONENTS, KAFKA_VERSION, ensure
from compat.system_packages import need_toolchains
from ottla.testing.broker_process import free_port

_JAVA: Final = ("java", "-cp", f"{COMPONENTS['java-clients'].directory}/jars/*")
_SERVER: Final = (
    "-Xms1g",
    "-Xmx1g",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:-UseDynamicNumberOfCompilerThreads",  # the time of one that ends could not be counted
)
_CLUSTER_ID: Final = "b3R0bGEtYmVuY2htYXJrcw"


class ApacheKafka(KafkaProtocolSystem):
    """One node, or three or more."""

    name = "Apache Kafka"
    version = KAFKA_VERSION

    @classmethod
    def install(cls, directory: Path) -> Path:
        ensure("java-clients")
        need_toolchains("java")  # the jars may outlive it
        return super().install(directory)

    def variants(self) -> Sequence[SyncedKafka]:
        return [SyncedKafka(self)]

    def controller(self) -> int:
        """Clients are told an arbitrary broker, so this reads the quorum's own file."""
        state = self.home / "data-0" / "__cluster_metadata-0" / "quorum-state"
        return json.loads(state.read_text())["leaderId"]

    def _prepare(self) -> None:
        super()._prepare()
        with ThreadPoolExecutor() as pool:
            list(pool.map(self._format, range(self.size)))

    def _format(self, broker: int) -> None:
        file = self._properties(broker)
        file.write_text(
            "".join(f"{key}={value}\n" for key, value in self._settings(broker).items())
        )
        # Formatting takes seconds, and what it writes depends only on the number of the node.
        data, kept = self.home / f"data-{broker}", self.home.parent / f"formatted-{broker}"
        if kept.exists():
            shutil.copytree(kept, data)
            return
        tool = (*_JAVA, "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool")
        ran = subprocess.run(
            [*tool, "format", "-t", _CLUSTER_ID, "-c", file],
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )
        if ran.returncode:
            raise BenchmarkError(f"{self.name} could not format its log: {ran.stderr[-2_000:]}")
        shutil.copytree(data, kept)

    def _settings(self, broker: int) -> dict[str, object]:
        settings = self._common_settings(broker)
        is_voter = broker in self.voters
        controller = f",CONTROLLER://{self.hosts[broker]}:{self.peer_ports[broker]}"
        settings |= {
            "process.roles": "broker,controller" if is_voter else "broker",
            "listeners": f"{settings['listeners']}{controller if is_voter else ''}",
            "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
            "SASL_SSL:SASL_SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
            "log.dirs": self.home / f"data-{broker}",
            "log.initial.task.delay.ms": 100,  # deleted topics wait for it
        }
        if self.security:
            settings |= {
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                f"listener.name.{self.security.lower()}.scram-sha-256.sasl.jaas.config": (
                    "org.apache.kafka.common.security.scram.ScramLoginModule required;"
                ),
                "ssl.keystore.type": "PEM",
                "ssl.keystore.location": self._key_and_certificate(broker),
            }
        if self.security == "SASL_SSL":
            settings |= self._mutual_tls_between_brokers(broker, settings)
        return settings

    def _mutual_tls_between_brokers(
        self, broker: int, settings: Mapping[str, object]
    ) -> dict[str, object]:
        listener = f"BROKERS://{self.hosts[broker]}:{free_port()}"
        principals = "".join(f";User:broker-{each}" for each in range(self.size))
        return {
            "listeners": f"{settings['listeners']},{listener}",
            "advertised.listeners": f"{settings['advertised.listeners']},{listener}",
            "inter.broker.listener.name": "BROKERS",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,"
            "BROKERS:SSL,CONTROLLER:SSL",
            "ssl.client.auth": "required",  # it does not apply to listeners with SASL
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.home / "ca.pem",
            "ssl.principal.mapping.rules": "RULE:^.*CN=([^,]+).*$/$1/",
            "super.users": f"{settings['super.users']}{principals}",
        }

    def _properties(self, broker: int) -> Path:
        return self.home / f"server-{broker}.properties"

    def _command(self, broker: int) -> Sequence[str]:
        return [*_JAVA, *_SERVER, "kafka.Kafka", str(self._properties(broker))]

    def _serves(self) -> bool:
        return self._all_said(b"Kafka Server started")


class SyncedKafka(ApacheKafka):
    """Topics that sync every batch, on running brokers. Internal topics keep their default.

    Three more JVMs would need their own minutes of warm-up, and would disturb the others' turns.
    """

    name = SYNCED_KAFKA
    is_variant = True

    def __init__(self, running: ApacheKafka) -> None:
        self.__dict__ = running.__dict__

    def _create(
        self, topic: str, partitions: int, replicas: int, configs: Mapping[str, str]
    ) -> None:
        super()._create(topic, partitions, replicas, {"flush.messages": "1", **configs})
