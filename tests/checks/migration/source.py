"""The cluster to leave: Apache Kafka with TLS, SCRAM and access rules.

Its certificates come from ``openssl`` and ``keytool``. The mirror's user has only the permissions
that docs/migration.md names, and Kafka logs every request that it denies.
"""

import re
import subprocess
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    ResourcePatternType,
    ResourceType,
)

from compat.installation import OLD_JAVA, OLD_KAFKA_VERSIONS
from compat.kafka_process import KafkaProcess
from ottla.testing.broker_process import free_port
from tests.checks.migration.applications import Cluster, results

PASSWORD = "source-secret-7Qx"
STORE_PASSWORD = "store-secret-4Zk"

JAVA = ("java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
_PERMISSIONS = (
    (ResourceType.TOPIC, "*", AclOperation.READ),
    (ResourceType.TOPIC, "*", AclOperation.DESCRIBE_CONFIGS),
    (ResourceType.GROUP, "*", AclOperation.DESCRIBE),
    (ResourceType.BROKER, "kafka-cluster", AclOperation.DESCRIBE),
)
_CERTIFICATES = f"""
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key -out ca.pem \
  -addext keyUsage=critical,keyCertSign
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kafka -keyout kafka.key -out kafka.pem \
  -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1
openssl pkcs12 -export -in kafka.pem -inkey kafka.key -out kafka.p12 -passout pass:{STORE_PASSWORD}
keytool -importcert -noprompt -file ca.pem -keystore truststore.jks -storetype "$1" \
  -storepass {STORE_PASSWORD}
"""


@dataclass
class Source:
    nodes: list[KafkaProcess]
    """The first is also the controller."""
    cluster: Cluster
    plaintext: str
    """The address of a listener without TLS and logins."""

    def denied_requests(self):
        """Return the mirror's requests that needed more than reading."""
        logs = "".join(node.log.read_text(errors="replace") for node in self.nodes)
        return re.findall(r"Principal = User:mirror is Denied .*", logs)


@contextmanager
def apache_kafka(directory, component="java-clients", *, brokers=1, truststore_type="JKS"):
    """Run it; ``truststore.jks`` in the directory has its certificate authority."""
    script = ["sh", "-ec", _CERTIFICATES, "sh", truststore_type]
    subprocess.run(script, cwd=directory, check=True, capture_output=True)
    controller, ports = free_port(), [free_port() for _ in range(brokers)]
    plain = [free_port() for _ in ports]
    users = [
        f"--add-scram=SCRAM-SHA-512=[name={name},password={PASSWORD}]" for name in ("app", "mirror")
    ]
    with ExitStack() as stack:
        nodes = [
            stack.enter_context(
                KafkaProcess(
                    directory=directory / f"kafka-{number}",
                    log=directory / f"kafka-{number}.log",
                    properties=_properties(
                        directory, number, (port, plain[number]), controller, brokers
                    ),
                    address=("127.0.0.1", port),
                    component=component,
                    java=(str(OLD_JAVA), *JAVA[1:]) if component in OLD_KAFKA_VERSIONS else JAVA,
                    formatted_with=() if number else users,
                )
            )
            for number, port in enumerate(ports)
        ]
        for node in nodes:
            node.wait_ready()
        bootstrap = ",".join(f"127.0.0.1:{port}" for port in ports)
        cluster = Cluster.with_login(bootstrap, directory / "ca.pem", "app", PASSWORD)
        cluster.wait_for_brokers(brokers)
        allowed = (ResourcePatternType.LITERAL, "User:mirror", "*")
        rules = [
            AclBinding(kind, name, *allowed, operation, AclPermissionType.ALLOW)
            for kind, name, operation in _PERMISSIONS
        ]
        results(cluster.admin.create_acls(rules))
        yield Source(nodes, cluster, f"127.0.0.1:{plain[0]}")


def _properties(directory, number, ports, controller, brokers):
    listeners = f"SASL_SSL://127.0.0.1:{ports[0]},PLAINTEXT://127.0.0.1:{ports[1]}"
    own = "" if number else f",CONTROLLER://127.0.0.1:{controller}"
    return f"""
        node.id={number}
        process.roles={"broker" if number else "broker,controller"}
        controller.quorum.voters=0@127.0.0.1:{controller}
        controller.listener.names=CONTROLLER
        listeners={listeners}{own}
        advertised.listeners={listeners}
        listener.security.protocol.map=SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
        ssl.keystore.type=PKCS12
        ssl.keystore.location={directory}/kafka.p12
        ssl.keystore.password={STORE_PASSWORD}
        sasl.enabled.mechanisms=SCRAM-SHA-512
        listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=\\
          org.apache.kafka.common.security.scram.ScramLoginModule required;
        authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
        super.users=User:app;User:ANONYMOUS
        default.replication.factor={brokers}
        offsets.topic.replication.factor={brokers}
        offsets.topic.num.partitions=2
        transaction.state.log.replication.factor={brokers}
        transaction.state.log.num.partitions=2
        transaction.state.log.min.isr=1
        group.initial.rebalance.delay.ms=0
        broker.heartbeat.interval.ms=500
        broker.session.timeout.ms=4000
        log.cleaner.backoff.ms=500
        log.cleaner.dedupe.buffer.size=4000000
        log.retention.hours=1000
    """
