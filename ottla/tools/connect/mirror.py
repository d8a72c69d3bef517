"""Makes the settings of MirrorMaker 2 for another cluster from its address.

One connector copies records, and another the offsets of consumer groups. Topics and groups keep
their names. The other cluster is only read: MirrorMaker's own state is stored in this one, which
is the worker's. On the way back from a migration, the worker's cluster is Apache Kafka.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.plugin import PACKAGE
from ottla.tools.connect.positions import SharedEnd
from ottla.tools.connect.secrets import redact
from ottla.tools.connect.worker import KAFKA_VARIABLE

SCHEME: Final = "kafka://"

_PACKAGE: Final = "org.apache.kafka.connect.mirror"
_BYTES: Final = "org.apache.kafka.connect.converters.ByteArrayConverter"

CLASS: Final = f"{PACKAGE}.MirrorSource"
"""MirrorMaker's connector for records, which writes to a copy only once that has its settings."""

_INTERVAL_DEFAULT_S: Final = 60
"""MirrorMaker's own, for a connector that was added with ``--config``."""

_NOT_COPIED: Final = (
    # MirrorMaker's own list: these are about a cluster's brokers, or would change timestamps.
    r"(leader|follower)\.replication\.throttled\.replicas",
    r"message\.timestamp\.(type|difference\.max\.ms)",
    r"unclean\.leader\.election\.enable",
    r"min\.insync\.replicas",
    # These have no effect here, and some of them promise one: they are reported as differences.
    r"(confluent|redpanda)\..*",
)

_DEFAULTS: Final[Mapping[str, str]] = {
    "target.cluster.alias": "ottla",
    "target.cluster.bootstrap.servers": f"${{env:{KAFKA_VARIABLE}}}",
    "replication.policy.class": f"{_PACKAGE}.IdentityReplicationPolicy",
    "offset-syncs.topic.location": "target",
    "offset-syncs.topic.replication.factor": "-1",
    # As they are: the worker's converters are for JSON.
    "key.converter": _BYTES,
    "value.converter": _BYTES,
    "header.converter": _BYTES,
}
_RECORDS: Final[Mapping[str, str]] = {
    "connector.class": CLASS,
    "config.properties.exclude": ",".join(_NOT_COPIED),
    "tasks.max": "4",
    "replication.factor": "-1",
    "exactly.once.support": "required",
    "source.consumer.isolation.level": "read_committed",
    # Partitions and topics that are new get copied after this, not after ten minutes.
    "refresh.topics.interval.seconds": "30",
    # Rules are for the users of one cluster.
    "sync.topic.acls.enabled": "false",
}
_GROUPS: Final[Mapping[str, str]] = {
    "connector.class": f"{_PACKAGE}.MirrorCheckpointConnector",
    "checkpoints.topic.replication.factor": "-1",
    "sync.group.offsets.enabled": "true",
    "sync.group.offsets.interval.seconds": "5",
    "emit.checkpoints.interval.seconds": "5",
    "refresh.groups.interval.seconds": "30",
}

SINCE_PROMOTION: Final[Mapping[str, str]] = {
    # The topics still have their settings, and Apache Kafka rejects those that only Ottla has.
    "sync.topic.configs.enabled": "false",
}
"""Further settings of a connector that returns promoted topics to their former source."""


def is_kafka(address: str) -> bool:
    """Whether an address is one of a cluster."""
    return address.startswith(SCHEME)


def copies_records(config: Mapping[str, str]) -> bool:
    """Whether these are the settings of a connector that copies another cluster's topics."""
    return config.get("connector.class") in {CLASS, f"{_PACKAGE}.MirrorSourceConnector"}


def copies_groups(config: Mapping[str, str]) -> bool:
    """Whether these are the settings of a connector that sets the offsets of groups here."""
    return (
        config.get("connector.class") == _GROUPS["connector.class"]
        and config.get("sync.group.offsets.enabled") == "true"
    )


def translation_delay_s(config: Mapping[str, str]) -> float:
    """Return how long such a connector takes to bring a commit here: two periodic steps."""
    steps = ("emit.checkpoints.interval.seconds", "sync.group.offsets.interval.seconds")
    return sum(float(config.get(step, _INTERVAL_DEFAULT_S)) for step in steps)


def offsets_at(ends: Sequence[SharedEnd], config: Mapping[str, str]) -> list[dict[str, object]]:
    """Return what a connector would have stored if it had copied everything before these ends."""
    alias = config["source.cluster.alias"]
    return [
        {
            # Kafka Connect compares these as text, so they must be in MirrorMaker's order.
            "partition": {"cluster": alias, "partition": each.partition, "topic": each.topic},
            "offset": {"offset": each.end - 1},
        }
        for each in sorted(ends)
        if each.end > 0
    ]


def connector_config(
    address: str, *, topics: Sequence[str] = (), groups: Sequence[str] = ()
) -> dict[str, str]:
    """Return the settings of a connector that copies topics, or offsets of groups.

    Both take regular expressions of Java. Raises :exc:`ConnectError` if something is missing.
    """
    servers = address.removeprefix(SCHEME).strip("/")
    if not servers or "@" in servers or "/" in servers:
        raise ConnectError(
            f"{redact(address)!r} is not a cluster address; write kafka://HOST:PORT, or several "
            "separated by commas; pass a user and password as settings, such as --set "
            "source.cluster.sasl.jaas.config=..."
        )
    if bool(topics) == bool(groups):
        raise ConnectError(
            "specify what to copy from the cluster: --topic NAME for records, or --group NAME for "
            "the offsets of consumer groups"
        )
    return {
        # It names what MirrorMaker remembers, for both connectors.
        "source.cluster.alias": servers.partition(",")[0].replace(":", "-"),
        "source.cluster.bootstrap.servers": servers,
        **_DEFAULTS,
        **(_RECORDS if topics else _GROUPS),
        "topics" if topics else "groups": ",".join(topics or groups),
    }
