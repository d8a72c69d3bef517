"""The settings that a topic with a key index may have.

Such a topic always has its own value for each setting that its guarantees depend on: the controller
stores :data:`OWN_DEFAULTS` for those that are not specified. So no default of the cluster and no
broker's file can change it, neither here nor in a cluster that it is restored to.
"""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from ottla.common.config.topic_settings import (
    DEAD_LETTERS_ALLOWED,
    KEY_HASH,
    KEY_INDEX,
    KEY_TTL,
    has_key_index,
    is_compacted,
    key_ttl_ms,
)
from ottla.model.contract import CRC32
from ottla.model.errors import InvalidConfigError
from ottla.model.image import ClusterImage
from ottla.model.topic_names import INTERNAL_TOPICS

OWN_DEFAULTS: Final = {
    "cleanup.policy": "delete",
    "remote.storage.enable": "false",
    "retention.bytes": "-1",
    "retention.ms": "-1",
    "unclean.leader.election.enable": "false",
    "write.caching": "false",
}

_UNSUPPORTED: Final = {
    DEAD_LETTERS_ALLOWED.key: "dead letters may lack keys, and are not partitioned by key",
    "remote.storage.enable": "a new replica would have to download the whole archive to index it",
    "unclean.leader.election.enable": "an unclean election loses writes that conditions relied on",
    "write.caching": "a power failure could lose writes that conditions relied on",
}
"""The settings that cannot be true, with the reasons."""

_TIMESTAMP_TYPE: Final = "message.timestamp.type"
_STAMPED: Final = "LogAppendTime"


class ExistingTopic(Struct, frozen=True):
    """A topic whose settings are being changed."""

    configs: Mapping[str, str]
    partition_count: int
    has_archived_records: bool

    @classmethod
    def of(cls, name: str, image: ClusterImage) -> ExistingTopic | None:
        """Return a topic of the image, if there is one of this name."""
        if (topic := image.topics.get(name)) is None:
            return None
        is_archived = any(each.archive and not each.archive.is_empty for each in topic.partitions)
        return cls(topic.configs, len(topic.partitions), is_archived)


def missing_defaults(configs: Mapping[str, str]) -> dict[str, str]:
    """Return the settings to store in addition to a topic's ``configs``."""
    if not has_key_index(configs):
        return {}
    defaults = OWN_DEFAULTS | ({} if key_ttl_ms(configs) is None else {_TIMESTAMP_TYPE: _STAMPED})
    return {key: value for key, value in defaults.items() if key not in configs}


def check_key_index(name: str, configs: Mapping[str, str], *, before: ExistingTopic | None) -> None:
    """Raise :exc:`InvalidConfigError` for unsupported settings; a new topic has none ``before``."""
    if before is not None:
        _check_change(name, configs, before)
    _check_ttl(name, configs)
    if not has_key_index(configs):
        return
    if name in INTERNAL_TOPICS:
        raise InvalidConfigError(
            f"{KEY_INDEX.key} cannot be true for the internal topic {name!r}, which is not "
            "partitioned by key; remove the setting"
        )
    if configs.get(KEY_HASH.key) == CRC32:
        raise InvalidConfigError(
            f"topic {name!r} cannot have both {KEY_INDEX.key}=true and {KEY_HASH.key}={CRC32}, "
            f"because an index finds keys by murmur2; remove {KEY_HASH.key}"
        )
    for key, reason in _UNSUPPORTED.items():
        if configs.get(key) == "true":
            raise InvalidConfigError(
                f"topic {name!r} cannot have both {KEY_INDEX.key}=true and {key}=true: {reason}; "
                f"set {key}=false, or use another topic"
            )


def _check_ttl(name: str, configs: Mapping[str, str]) -> None:
    if (ttl_ms := key_ttl_ms(configs)) is None:
        return
    if not ttl_ms:
        raise InvalidConfigError(
            f"{KEY_TTL.key} cannot be 0, with which no key could be read; specify a lifetime in "
            "ms, or -1 for none"
        )
    if not has_key_index(configs):
        raise InvalidConfigError(
            f"{KEY_TTL.key} needs a key index, which topic {name!r} lacks; also set "
            f"{KEY_INDEX.key}=true, or use retention.ms"
        )
    if configs.get(_TIMESTAMP_TYPE) != _STAMPED:
        raise InvalidConfigError(
            f"topic {name!r} cannot have both {KEY_TTL.key} and the timestamps of producers, whose "
            f"clocks would decide when keys expire; set {_TIMESTAMP_TYPE}={_STAMPED}"
        )


def _check_change(name: str, configs: Mapping[str, str], before: ExistingTopic) -> None:
    was_indexed, is_indexed = has_key_index(before.configs), has_key_index(configs)
    was_table, is_table = is_compacted(before.configs, {}), is_compacted(configs, {})
    if was_indexed and not is_indexed:
        raise InvalidConfigError(
            f"{KEY_INDEX.key} cannot be disabled for topic {name!r}, whose clients may rely on it; "
            f"keep {KEY_INDEX.key}=true, or run `ottla topic copy {name} NEW_TOPIC`"
        )
    if was_indexed and was_table and not is_table:
        raise InvalidConfigError(
            f"compact cannot be removed from the cleanup.policy of topic {name!r}, whose index has "
            f"no history of its keys; run `ottla topic copy {name} NEW_TOPIC --key-index --config "
            "cleanup.policy=delete`"
        )
    if is_indexed and not was_indexed and (reason := _obstacle_to_index(before)):
        raise InvalidConfigError(
            f"{KEY_INDEX.key} cannot be enabled for the existing topic {name!r} {reason}; run "
            f"`ottla topic copy {name} NEW_TOPIC --key-index`"
        )


def _obstacle_to_index(topic: ExistingTopic) -> str | None:
    if topic.partition_count > 1:
        return f"with {topic.partition_count} partitions, which may not be chosen by key"
    if topic.has_archived_records:
        return "with archived records, which an index cannot cover"
    return None
