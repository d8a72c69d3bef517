"""A topic's settings in the form in which its partitions use them."""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple, cast

from msgspec import Struct

from ottla.common.config.brokers.archive_settings import ARCHIVE_LOCATION
from ottla.common.config.brokers.keeping import UNCOMPARED
from ottla.common.config.mirroring import mirror_source, read_only_error
from ottla.common.config.protection import is_protected
from ottla.common.config.resolved_settings import TopicSettings, resolve_topic_settings
from ottla.common.config.topic_setting import split_list
from ottla.common.config.topic_settings import (
    MAX_TOPIC_BYTES,
    SCHEMA_ID_REQUIRED,
    TOPIC_SETTINGS,
    has_key_index,
    is_being_restored,
    key_ttl_ms,
    replaced_ids,
)
from ottla.common.record.batch import TimestampType
from ottla.common.record.compression import Codec
from ottla.common.record.validation import AppendRules, RecordCheck
from ottla.common.schemas.required_ids import RequiredIds
from ottla.model.errors import LeaderNotAvailableError, OttlaError, PolicyViolationError
from ottla.model.ids import BrokerId, TopicId
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.limits import BATCH_BYTES_MAX
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.log_config import CompactionConfig, LogConfig

KEY_SWEEP_MIN_MS: Final = 10_000
"""However short ``key.ttl.ms`` is, segments are rolled and deleted at most this often."""

_KEY_SWEEPS_PER_TTL: Final = 4

_TIMESTAMP_TYPES: Final = {
    "CreateTime": TimestampType.CREATE_TIME,
    "LogAppendTime": TimestampType.LOG_APPEND_TIME,
}
_CODECS: Final = {
    "producer": None,
    "uncompressed": Codec.NONE,
    "gzip": Codec.GZIP,
    "snappy": Codec.SNAPPY,
    "lz4": Codec.LZ4,
    "zstd": Codec.ZSTD,
}
_ANY: Final = -1
_ARCHIVE_ENABLE: Final = "remote.storage.enable"


class ArchiveSettings(Struct, frozen=True, kw_only=True):
    """What a topic's configuration means to the archives of its partitions."""

    is_copying: bool = False
    """Whether closed segments are uploaded. The log's own retention is then the local one."""
    is_discarded: bool = False
    """Whether the topic has asked for the deletion of its archive."""
    retention_ms: int = _ANY
    retention_bytes: int = _ANY
    """The retention by size. Like ``retention_ms``, it applies to the archive and the log
    together."""


class PartitionSettings(Struct, frozen=True, kw_only=True):
    """Everything that one topic's configuration means to a partition."""

    log: LogConfig
    rules: AppendRules
    """The rules for the batches of clients."""
    codec: Codec | None
    """The compression of stored batches; ``None`` keeps the producer's."""
    min_insync_replicas: int
    is_compacted: bool = False
    """Whether records are distinguished by their keys, so that each needs one."""
    deletes: bool = True
    """Whether old segments are deleted by age and size."""
    parts_with_schema: tuple[str, ...] = ()
    """The value of ``schema.id.required``."""
    is_being_restored: bool = False
    """Whether the partition serves only :mod:`ottla.cluster.serving.services.backups`."""
    is_paused: bool = False
    """Whether producers must retry, because a restore replaces the topic."""
    mirror_source: str = ""
    """The source of a mirror's copy. If it is not empty, only a mirror writes; see
    :mod:`ottla.common.config.mirroring`."""
    restricts_writers: bool = False
    """Whether any of these three applies; see :func:`rejected_write`."""
    is_protected: bool = False
    has_key_index: bool = False
    key_ttl_ms: int | None = None
    """The time after which a key's record expires; see :mod:`ottla.cluster.serving.keys.expiry`.
    The log's retention is no longer than this."""
    archive: ArchiveSettings = ArchiveSettings()
    topic_bytes_max: int | None = None
    """The size limit of all partitions together; see
    :mod:`ottla.cluster.replicas.partitions.size_limits`."""
    frees_for_limit: bool = True
    """Whether finished jobs are deleted early as the topic nears that limit."""
    checks_keys: bool = False
    """Whether every record's key is checked: for compaction, or for the key index."""
    checks_values: bool = False
    """Whether every record's value is read: for its schema id, or because a full compacted topic
    still accepts tombstones."""

    def schema_check(self, topic: str, image: ClusterImage) -> RecordCheck | None:
        """Return the check of the topic's schema ids; ``None`` if it requires none."""
        parts = self.parts_with_schema
        return RequiredIds(topic, parts, image.registry).rejection if parts else None

    @classmethod
    def of(
        cls,
        topic_configs: Mapping[str, str],
        *,
        broker_configs: Mapping[str, str],
        producer_id_expiration_ms: int,
        has_archive: bool = False,
    ) -> PartitionSettings:
        """Resolve what the topic sets, else what the broker sets, else the defaults.

        ``broker_configs`` is by broker key: :meth:`ClusterImage.settings_of_broker`.
        ``has_archive`` says that the cluster has a store, even if this broker has none.
        """
        settings = resolve_topic_settings(topic_configs, broker_configs)
        is_copying = (
            settings.remote_storage_enable
            and not settings.remote_log_copy_disable
            and "compact" not in settings.cleanup_policy
            and (has_archive or bool(broker_configs.get(ARCHIVE_LOCATION)))
        )
        if is_restoring := is_being_restored(topic_configs):
            settings = _while_restoring(settings)
        ttl_ms = None if is_restoring else key_ttl_ms(topic_configs)
        log = _with_ttl(_log_config(settings, producer_id_expiration_ms), ttl_ms)
        if source := mirror_source(topic_configs):
            log = replace(log, is_mirrored=True)
        is_paused = bool(replaced_ids(topic_configs))
        archive = ArchiveSettings(
            is_copying=is_copying,
            # A broker's default does not count, because brokers may differ.
            is_discarded=settings.remote_log_delete_on_disable
            and topic_configs.get(_ARCHIVE_ENABLE) == "false",
            retention_ms=log.retention_ms,
            retention_bytes=log.retention_bytes,
        )
        if is_copying:
            log = replace(
                log,
                retention_ms=_lower(settings.local_retention_ms, log.retention_ms),
                retention_bytes=_lower(settings.local_retention_bytes, log.retention_bytes),
            )
        is_compacted = "compact" in settings.cleanup_policy
        parts_with_schema = split_list(topic_configs.get(SCHEMA_ID_REQUIRED.key, ""))
        is_limited = settings.max_topic_bytes >= 0
        return cls(
            log=log,
            rules=_append_rules(log),
            codec=_CODECS[settings.compression_type],
            min_insync_replicas=settings.min_insync_replicas,
            is_compacted=is_compacted,
            deletes="delete" in settings.cleanup_policy,
            is_being_restored=is_restoring,
            is_paused=is_paused,
            mirror_source=source,
            restricts_writers=is_restoring or is_paused or bool(source),
            is_protected=is_protected(topic_configs),
            has_key_index=has_key_index(topic_configs),
            key_ttl_ms=ttl_ms,
            archive=archive,
            topic_bytes_max=settings.max_topic_bytes if is_limited else None,
            frees_for_limit=not _has_uncompared_limit(topic_configs, broker_configs),
            parts_with_schema=parts_with_schema,
            checks_keys=is_compacted or has_key_index(topic_configs),
            checks_values=bool(parts_with_schema) or (is_compacted and is_limited),
        )


def key_sweep_ms(ttl_ms: int) -> int:
    """Return how often to roll a log with this ``key.ttl.ms``, and to delete old segments."""
    return max(ttl_ms // _KEY_SWEEPS_PER_TTL, KEY_SWEEP_MIN_MS)


def incomplete_restore(topic: str, settings: PartitionSettings) -> str:
    """Return the message for a client of a topic that is being restored."""
    remedy = "repeat it" if settings.is_paused else "delete the topic and restore it again"
    return (
        f"the restore of topic {topic!r} is incomplete; wait for it to finish or, if it was "
        f"interrupted, {remedy}"
    )


def rejected_write(topic: str, settings: PartitionSettings) -> OttlaError:
    """Return the error for a producer of a topic that restricts its writers."""
    if settings.mirror_source:
        return read_only_error(topic, settings.mirror_source)
    kind = LeaderNotAvailableError if settings.is_paused else PolicyViolationError
    return kind(incomplete_restore(topic, settings))


def _has_uncompared_limit(topic: Mapping[str, str], broker: Mapping[str, str]) -> bool:
    key = TOPIC_SETTINGS[MAX_TOPIC_BYTES].synonym
    return MAX_TOPIC_BYTES not in topic and broker.get(UNCOMPARED + key, "") == broker.get(key)


def _while_restoring(settings: TopicSettings) -> TopicSettings:
    """Nothing is removed or restamped, and a batch of any size fits into a segment."""
    return replace(
        settings,
        cleanup_policy=(),
        message_timestamp_type="CreateTime",
        segment_bytes=max(settings.segment_bytes, BATCH_BYTES_MAX),
    )


def _lower(*limits: int) -> int:
    """Return the smallest of some limits, of which a negative one is none."""
    return min((each for each in limits if each >= 0), default=_ANY)


def _with_ttl(log: LogConfig, ttl_ms: int | None) -> LogConfig:
    if ttl_ms is None:
        return log
    segment_ms = min(log.segment_ms, key_sweep_ms(ttl_ms))
    return replace(log, retention_ms=_lower(ttl_ms, log.retention_ms), segment_ms=segment_ms)


def _append_rules(log: LogConfig) -> AppendRules:
    return AppendRules(
        max_message_bytes=log.max_message_bytes,
        segment_bytes=log.segment_bytes,
        timestamp_type=log.timestamp_type,
        timestamp_before_max_ms=log.timestamp_before_max_ms,
        timestamp_after_max_ms=log.timestamp_after_max_ms,
    )


def _log_config(settings: TopicSettings, producer_id_expiration_ms: int) -> LogConfig:
    deletes = "delete" in settings.cleanup_policy
    compaction: CompactionConfig | None = None
    segment_ms = settings.segment_ms
    if "compact" in settings.cleanup_policy:
        # Only closed segments are compacted.
        segment_ms = min(segment_ms, settings.max_compaction_lag_ms)
        compaction = CompactionConfig(
            dirty_ratio_min=settings.min_cleanable_dirty_ratio,
            lag_min_ms=settings.min_compaction_lag_ms,
            lag_max_ms=settings.max_compaction_lag_ms,
            delete_retention_ms=settings.delete_retention_ms,
        )
    return LogConfig(
        segment_bytes=settings.segment_bytes,
        segment_ms=segment_ms,
        segment_index_bytes=settings.segment_index_bytes,
        index_interval_bytes=settings.index_interval_bytes,
        retention_ms=settings.retention_ms if deletes else _ANY,
        retention_bytes=settings.retention_bytes if deletes else _ANY,
        file_delete_delay_ms=settings.file_delete_delay_ms,
        flush_messages=settings.flush_messages,
        flush_ms=settings.flush_ms,
        write_caching=settings.write_caching,
        max_message_bytes=settings.max_message_bytes,
        timestamp_type=_TIMESTAMP_TYPES[settings.message_timestamp_type],
        timestamp_before_max_ms=settings.message_timestamp_before_max_ms,
        timestamp_after_max_ms=settings.message_timestamp_after_max_ms,
        compaction=compaction,
        producer_id_expiration_ms=producer_id_expiration_ms,
    )


SettingsOf = Callable[[Mapping[str, str], ClusterImage], PartitionSettings]
"""Resolves a topic's settings from its configuration and the image's defaults."""


class _Resolved(NamedTuple):
    """A topic's settings, and what they came from."""

    configs: Mapping[str, str]
    broker_configs: Mapping[BrokerId | None, Mapping[str, str]]
    has_archive: bool
    settings: PartitionSettings


class TopicSettingsCache:
    """The settings of all topics that have partitions here."""

    def __init__(self, resolve: SettingsOf) -> None:
        """Start with an empty cache."""
        self._resolve = resolve
        self._resolved: dict[TopicId, _Resolved] = {}
        self._defaults: tuple[object, PartitionSettings] | None = None
        """The settings of a topic that has none, and the brokers' settings that they came from."""

    def max_message_bytes(self, topic: TopicImage, image: ClusterImage) -> int:
        """Return ``max.message.bytes`` of any topic, without resolving its other settings."""
        row = TOPIC_SETTINGS["max.message.bytes"]
        if row.key in topic.configs:
            return cast("int", row.kept(row.parse(topic.configs[row.key])))
        if self._defaults is None or self._defaults[0] is not image.broker_configs:
            self._defaults = image.broker_configs, self._resolve({}, image)
        return self._defaults[1].log.max_message_bytes

    def of(self, topic: TopicImage, image: ClusterImage) -> PartitionSettings:
        """Resolve a topic's settings once for all of its partitions, until they change."""
        known = self._resolved.get(topic.topic_id)
        if (
            known is not None
            and known.configs == topic.configs
            and known.broker_configs is image.broker_configs
            and known.has_archive == (image.archive is not None)
        ):
            return known.settings
        configs = topic.configs
        if topic.name in INTERNAL_TOPICS:
            configs = {**configs, _ARCHIVE_ENABLE: "false", MAX_TOPIC_BYTES: "-1"}
        settings = self._resolve(configs, image)
        if known is not None and known.settings == settings:
            settings = known.settings  # the same one, so that it is not taken for a change
        self._resolved[topic.topic_id] = _Resolved(
            topic.configs,
            image.broker_configs,
            image.archive is not None,
            settings,
        )
        return settings

    def defaults_changed(self) -> None:
        """Resolve all settings again, because the broker's defaults changed without an image."""
        self._resolved.clear()

    def forget(self, topic_id: TopicId) -> None:
        """Forget the settings of a deleted topic."""
        self._resolved.pop(topic_id, None)
