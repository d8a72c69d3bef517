"""A topic's settings as typed values; :mod:`ottla.common.config.topic_settings` has their table."""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from ottla.common.config.topic_setting import Value
from ottla.common.config.topic_settings import TOPIC_SETTINGS, effective_value

RESOLVED_SETTINGS: Final = tuple(
    row for row in TOPIC_SETTINGS.values() if row.key != "unclean.leader.election.enable"
)
"""The settings that a partition uses. The controller reads the remaining one itself."""


class TopicSettings(Struct, frozen=True, kw_only=True):
    """The typed settings of one topic, as its partitions use them.

    A field is a key of the table with underscores; :data:`TOPIC_SETTINGS` documents it.
    """

    cleanup_policy: tuple[str, ...]
    compression_type: str
    delete_retention_ms: int
    file_delete_delay_ms: int
    flush_messages: int
    flush_ms: int
    index_interval_bytes: int
    local_retention_bytes: int
    local_retention_ms: int
    max_compaction_lag_ms: int
    max_message_bytes: int
    max_topic_bytes: int
    """-1: any size."""
    message_timestamp_after_max_ms: int
    message_timestamp_before_max_ms: int
    message_timestamp_type: str
    min_cleanable_dirty_ratio: float
    min_compaction_lag_ms: int
    min_insync_replicas: int
    remote_log_copy_disable: bool
    remote_log_delete_on_disable: bool
    remote_storage_enable: bool
    retention_bytes: int
    """-1: any size."""
    retention_ms: int
    """-1: any age."""
    segment_bytes: int
    segment_index_bytes: int
    segment_ms: int
    write_caching: bool


def resolve_topic_settings(
    topic_configs: Mapping[str, str], broker_configs: Mapping[str, str]
) -> TopicSettings:
    """Return every setting of a topic as a number.

    ``topic_configs`` is by topic key, ``broker_configs`` by broker key. Raises
    :exc:`InvalidConfigError` for a value that was not checked before it got here.
    """
    values: dict[str, Value] = {}
    for setting in RESOLVED_SETTINGS:
        text = effective_value(
            setting.key, topic_configs=topic_configs, broker_configs=broker_configs
        )
        values[setting.key.replace(".", "_")] = setting.kept(setting.parse(text))
    # Each row parses to the type that its field declares; a test holds the two together.
    return TopicSettings(**values)  # type: ignore[arg-type]
