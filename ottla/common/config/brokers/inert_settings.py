"""Kafka broker settings that have no effect in Ottla.

People bring existing configurations, and tools set some of these at runtime. A setting that only
tunes a component which Ottla builds differently is accepted, and described with the value that was
set. A setting that promises a behaviour accepts only the value that is true of Ottla.
"""

from typing import Final

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Choice, Flag, Fraction, Kind, Number, Text
from ottla.common.config.topic_settings import INT32_MAX
from ottla.model.dead_letters import TOPIC_PREFIX


def _inert(key: str, kind: Kind, default: str, why: str, *, dynamic: bool = False) -> BrokerSetting:
    """``why`` says why it has no effect; ``dynamic`` is as in Kafka."""
    return BrokerSetting(
        key=key,
        section=Section.INERT,
        kind=kind,
        default=default,
        documentation=why,
        dynamic=dynamic,
    )


_THREADS: Final = "All requests are served on one event loop."
_COMPACTION: Final = "One process compacts logs, one partition at a time."
_COPYING: Final = "Leaders push records to followers as they are appended; followers do not fetch."
_WAITING: Final = "Waiting requests leave nothing behind that needs purging."
_BUFFERS: Final = "The operating system sizes the socket buffers automatically."
_SHARE_GROUPS: Final = "The state of share groups is stored in `__consumer_offsets`."
_SYNCED: Final = "Writes are synced at once, or according to flush.messages and flush.ms."

_ANY: Final = Number(maximum=INT32_MAX)
_SOME: Final = Number(minimum=1, maximum=INT32_MAX)
_BYTES: Final = Number(minimum=-1, maximum=INT32_MAX, unit="bytes")
_MS: Final = Number(unit="ms")

_ASSIGNING: Final = "A group's partitions are assigned by its coordinator, on the event loop."

INERT_GROUP_ROWS: Final = (
    _inert(
        "group.share.assignment.interval.ms",
        _MS,
        "1000",
        "Every member of a share group gets all partitions of its topics.",
        dynamic=True,
    ),
    _inert("group.consumer.assignor.offload.enable", Flag(), "true", _ASSIGNING, dynamic=True),
    _inert("group.share.assignor.offload.enable", Flag(), "true", _ASSIGNING, dynamic=True),
)
"""Those that a single group may have too, without the prefix."""

INERT_ROWS: Final = (
    *INERT_GROUP_ROWS,
    _inert(
        "errors.deadletterqueue.topic.name.prefix",
        Choice((TOPIC_PREFIX,)),
        TOPIC_PREFIX,
        "The names of dead-letter topics always begin with this.",
        dynamic=True,
    ),
    _inert("num.network.threads", _SOME, "3", _THREADS, dynamic=True),
    _inert("num.io.threads", _SOME, "8", _THREADS, dynamic=True),
    _inert("background.threads", _SOME, "10", _THREADS, dynamic=True),
    _inert(
        "queued.max.requests", _SOME, "500", "`queued.max.request.bytes` limits the request queue."
    ),
    _inert(
        "num.recovery.threads.per.data.dir",
        _SOME,
        "2",
        "One thread recovers the logs.",
        dynamic=True,
    ),
    _inert("socket.send.buffer.bytes", _BYTES, "102400", _BUFFERS),
    _inert("socket.receive.buffer.bytes", _BYTES, "102400", _BUFFERS),
    _inert("socket.listen.backlog.size", _SOME, "50", "The listen backlog is fixed at 1,024."),
    _inert("log.cleaner.threads", _SOME, "1", _COMPACTION, dynamic=True),
    _inert("log.cleaner.io.buffer.size", _ANY, "524288", _COMPACTION, dynamic=True),
    _inert("log.cleaner.io.buffer.load.factor", Fraction(), "0.9", _COMPACTION, dynamic=True),
    _inert("log.flush.scheduler.interval.ms", _MS, "9223372036854775807", _SYNCED),
    _inert(
        "log.flush.start.offset.checkpoint.interval.ms",
        _MS,
        "60000",
        "The log start offset is checkpointed before a deletion of records is acknowledged.",
    ),
    _inert(
        "replica.high.watermark.checkpoint.interval.ms",
        _MS,
        "5000",
        "High watermarks are checkpointed together with the recovery points.",
    ),
    _inert("num.replica.fetchers", _SOME, "1", _COPYING, dynamic=True),
    _inert("replica.fetch.max.bytes", _BYTES, "1048576", _COPYING),
    _inert("replica.fetch.min.bytes", _BYTES, "1", _COPYING),
    _inert("replica.fetch.response.max.bytes", _BYTES, "10485760", _COPYING),
    _inert("replica.fetch.wait.max.ms", _MS, "500", _COPYING),
    _inert("replica.fetch.backoff.ms", _MS, "1000", _COPYING),
    _inert("replica.socket.timeout.ms", _MS, "30000", _COPYING),
    _inert("replica.socket.receive.buffer.bytes", _BYTES, "65536", _COPYING),
    _inert(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        Number(minimum=1, unit="bytes per second"),
        "9223372036854775807",
        "A broker has one data directory, so replicas never move between directories.",
        dynamic=True,
    ),
    _inert("fetch.purgatory.purge.interval.requests", _ANY, "1000", _WAITING),
    _inert("producer.purgatory.purge.interval.requests", _ANY, "1000", _WAITING),
    _inert(
        "controlled.shutdown.enable", Choice(("true",)), "true", "Shutdown is always controlled."
    ),
    _inert("share.coordinator.state.topic.replication.factor", _SOME, "3", _SHARE_GROUPS),
    _inert("share.coordinator.state.topic.min.isr", _SOME, "2", _SHARE_GROUPS),
    _inert(
        "process.roles",
        Text(),
        "",
        "`controller.quorum.voters` determines which brokers can be the controller.",
    ),
    _inert(
        "inter.broker.listener.name",
        Text(),
        "",
        "Brokers connect to each other at `grpc.listen`.",
    ),
    _inert(
        "controller.listener.names",
        Text(),
        "",
        "The controller is reached at `grpc.listen`, too.",
    ),
)

RENAMED: Final = {
    "broker.id": "node.id",
    "log.dirs": "log.dir",
    "zookeeper.connect": "controller.quorum.voters",
    "ssl.keystore.location": "ssl.certificate.location",
    "ssl.truststore.location": "ssl.ca.location",
}
"""What Kafka calls otherwise, or has in another form: the setting to use instead."""
