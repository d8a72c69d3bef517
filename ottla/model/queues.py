"""The settings that make a share group a queue, for the clients and brokers that create one."""

from collections.abc import Mapping, Sequence
from typing import Final

from ottla.model import dead_letters
from ottla.model.limits import BATCH_BYTES_MAX, GIB

DEAD_LETTER_PREFIX: Final = dead_letters.TOPIC_PREFIX
DEAD_LETTER_TOPIC: Final = dead_letters.TOPIC_SETTING
COPY_RECORD: Final = dead_letters.COPY_SETTING
KEEP_UNFINISHED: Final = "share.retention.keep.unfinished"
HELD_TOPICS: Final = "share.retention.topics"
OFFSET_RESET: Final = "share.auto.offset.reset"
ISOLATION_LEVEL: Final = "share.isolation.level"

GROUP_DEFAULTS: Final = {
    OFFSET_RESET: "earliest",
    ISOLATION_LEVEL: "read_committed",
    # Ten attempts over eight and a half minutes outlast the restart of a database.
    "share.delivery.count.limit": "10",
    "share.retry.backoff.ms": "1000",
    "share.retry.backoff.max.ms": "300000",
    COPY_RECORD: "true",
}

QUEUE_MARKERS: Final = frozenset({OFFSET_RESET, COPY_RECORD})
"""A group that has both settings is already a queue."""

_ANY_TIME: Final = str(2**63 - 1)

DEAD_LETTER_DEFAULTS: Final = {
    "errors.deadletterqueue.group.enable": "true",
    "cleanup.policy": "delete",
    "retention.ms": "-1",
    "retention.bytes": "-1",
    # A letter has more headers than its record, and the source's limit applies after compression.
    "max.message.bytes": str(BATCH_BYTES_MAX),
    "segment.bytes": str(GIB),
    "message.timestamp.before.max.ms": _ANY_TIME,
    "message.timestamp.after.max.ms": _ANY_TIME,
}
"""Set explicitly, so that no default of the brokers deletes or rejects a dead letter."""


def held_topics(group: str, configs: Mapping[str, str]) -> set[str]:
    """Return the topics in which retention and compaction keep a group's unfinished jobs."""
    if configs.get(KEEP_UNFINISHED) == "false":
        return set()
    own = [group] if configs.get(KEEP_UNFINISHED) == "true" else []
    return {*own, *filter(None, configs.get(HELD_TOPICS, "").split(","))}


def lacks_hold(group: str, configs: Mapping[str, str], topic: str) -> bool:
    """Return whether a queue that reads another topic has yet to keep its jobs there."""
    has_chosen = configs.get(KEEP_UNFINISHED) == "false"
    return topic != group and not has_chosen and topic not in held_topics(group, configs)


def hold_denied(group: str, topic: str, reason: object) -> str:
    """Return the message for a client that may not make a topic keep a queue's jobs."""
    return (
        f"retention could delete the unfinished jobs of queue {group}, because this client may not "
        f"make topic {topic} keep them ({reason}); ask an administrator to add that topic to the "
        f"group's setting {HELD_TOPICS}, or to set {KEEP_UNFINISHED}=false"
    )


class QueueIndex:
    """Finds the queues of a topic, without reading the settings of all groups each time."""

    def __init__(self) -> None:
        self._group_configs: object = None
        self._queues: dict[str, list[str]] = {}

    def of(self, topic: str, group_configs: Mapping[str, Mapping[str, str]]) -> Sequence[str]:
        """Return the groups whose unfinished jobs the topic keeps."""
        if group_configs is not self._group_configs:
            self._group_configs, self._queues = group_configs, {}
            for group, configs in group_configs.items():
                for name in held_topics(group, configs):
                    self._queues.setdefault(name, []).append(group)
        return self._queues.get(topic, ())
