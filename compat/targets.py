"""What the suites run against: three fresh Ottla brokers, Apache Kafka, or what runs already.

A :class:`Target` has the addresses of a Kafka listener and, where there is one, of a gRPC listener.
What a suite wants of a cluster is its :class:`Shape`: some tests of librdkafka need one where
naming a topic does not create it, and those of kafka-python are written for a single broker.

Apache Kafka comes from the same jars as its command-line tools: one node that is broker and
controller at once, with the settings that its one broker needs.
"""

import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Final

from compat.installation import KAFKA_VERSION
from compat.kafka_process import KafkaProcess
from compat.secured import Logins, secured
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses

_START_S: Final = 120.0

_RULES: Final = {"authorizer.enable": "true", "allow.everyone.if.no.acl.found": "true"}
"""Tests add rules; what none speaks of is allowed."""

_GROUP_SETTINGS: Final = {
    "group.initial.rebalance.delay.ms": "3000",  # the default; tests count rebalances with it
    "group.min.session.timeout.ms": "1000",  # tests use short ones, to be done sooner
}

SHORT_LOCKS_ALLOWED: Final = (("group.share.min.record.lock.duration.ms", "1000"),)
"""For the tests of share groups; Kafka's default is 15 s."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """Something that speaks Kafka, and runs."""

    name: str
    """``ottla``, ``kafka`` or ``external``."""
    version: str
    bootstrap: str
    """For Kafka clients."""
    grpc: str | None
    """For Ottla's own client."""
    brokers: int
    cluster: ClusterProcesses | None = None
    """Its brokers, for those who hurt them."""
    logins: Logins | None = None
    """How clients log in, where they must."""

    @property
    def schema_registries(self) -> list[str]:
        """The URL of each broker's schema registry; only Ottla has one."""
        brokers = () if self.cluster is None else self.cluster.brokers
        return [broker.schema_registry_url for broker in brokers]


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """What a suite wants of a cluster."""

    brokers: int = 3
    """Apache Kafka has one all the same."""
    auto_create: bool = True
    """Whether clients may create topics by naming them."""
    settings: tuple[tuple[str, str], ...] = ()
    """More of them, which only Ottla gets."""
    common_settings: tuple[tuple[str, str], ...] = ()
    """Settings that Apache Kafka gets too."""
    is_secured: bool = False
    """Whether clients have to log in; see :mod:`compat.secured`."""
    client_certificates: bool = True
    """Whether the listener for certificates wants one, where clients have to log in."""


SHARE_SHAPE: Final = Shape(common_settings=SHORT_LOCKS_ALLOWED)

Start = Callable[[Shape, Path], AbstractContextManager[Target]]
"""Starts a target of some shape, with its files in a directory; it stops with the context."""


@contextmanager
def ottla(shape: Shape, directory: Path) -> Iterator[Target]:
    """Ottla brokers, as ``ottla up`` would start them."""
    settings = {
        "default.replication.factor": str(min(3, shape.brokers)),
        "min.insync.replicas": str(min(2, shape.brokers)),
        "num.partitions": "4",
        "auto.create.topics.enable": str(shape.auto_create).lower(),
        "log.cleaner.backoff.ms": "1000",  # a test waits 20 s for a compaction
        **_RULES,
        **_GROUP_SETTINGS,
        **dict(shape.common_settings),
        **dict(shape.settings),
    }
    # The names that librdkafka's test of reading from the nearest replica expects.
    racks = {number: {"broker.rack": f"RACK{number}"} for number in range(shape.brokers)}
    data = directory / f"ottla-{os.getpid()}-{time.monotonic_ns()}"
    with ExitStack() as stack:
        logins = None
        if shape.is_secured:
            cluster, logins = stack.enter_context(
                secured(
                    data,
                    brokers=shape.brokers,
                    settings=settings,
                    client_certificates=shape.client_certificates,
                )
            )
        else:
            cluster = stack.enter_context(
                ClusterProcesses(
                    size=shape.brokers,
                    data_directory=data,
                    settings=settings,
                    settings_of=racks,
                    is_advertised=True,
                    start_timeout_s=_START_S,
                )
            )
        try:
            yield Target(
                name="ottla",
                version=metadata.version("ottla"),
                bootstrap=cluster.kafka_bootstrap
                if logins is None
                else logins.bootstrap["SASL_PLAINTEXT"],
                grpc=cluster.bootstrap,
                brokers=len(cluster.brokers),
                cluster=cluster,
                logins=logins,
            )
        finally:
            words = [broker.stderr() for broker in cluster.brokers]
            for number, text in enumerate(words):
                (directory / f"broker-{number}.log").write_text(text)
    shutil.rmtree(data, ignore_errors=True)


def kafka(shape: Shape, directory: Path) -> AbstractContextManager[Target]:
    """One node of Apache Kafka."""
    return kafka_node(shape, directory, listener="PLAINTEXT")


@contextmanager
def kafka_node(
    shape: Shape,
    directory: Path,
    *,
    listener: str,
    properties_beside: str = "",
    formatted_with: Sequence[str] = (),
) -> Iterator[Target]:
    """Apache Kafka with a listener of that protocol, and further properties for it."""
    data = Path(tempfile.mkdtemp(prefix="kafka-", dir=directory))
    port, controller = free_port(), free_port()
    properties = (
        f"process.roles=broker,controller\nnode.id=0\n"
        f"controller.quorum.voters=0@127.0.0.1:{controller}\n"
        f"listeners={listener}://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n"
        f"advertised.listeners={listener}://127.0.0.1:{port}\n"
        f"inter.broker.listener.name={listener}\n"
        "controller.listener.names=CONTROLLER\n"
        f"listener.security.protocol.map={listener}:{listener},CONTROLLER:PLAINTEXT\n"
        f"num.partitions=4\nauto.create.topics.enable={str(shape.auto_create).lower()}\n"
        "offsets.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n"
        "share.coordinator.state.topic.replication.factor=1\n"
        "transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n"
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"
        "allow.everyone.if.no.acl.found=true\n"
        + "".join(f"{key}={value}\n" for key, value in _GROUP_SETTINGS.items())
        + "".join(f"{key}={value}\n" for key, value in shape.common_settings)
        + properties_beside
    )
    node = KafkaProcess(
        directory=data,
        log=directory / "kafka.log",
        properties=properties,
        address=("127.0.0.1", port),
        formatted_with=formatted_with,
    )
    try:
        with node:
            node.wait_ready()
            bootstrap = f"127.0.0.1:{port}"
            yield Target(
                name="kafka", version=KAFKA_VERSION, bootstrap=bootstrap, grpc=None, brokers=1
            )
    finally:
        shutil.rmtree(data, ignore_errors=True)


def external(bootstrap: str) -> Start:
    """Whatever listens there; it is neither started nor stopped."""

    @contextmanager
    def start(shape: Shape, directory: Path) -> Iterator[Target]:
        del shape, directory
        yield Target(name="external", version="unknown", bootstrap=bootstrap, grpc=None, brokers=1)

    return start
