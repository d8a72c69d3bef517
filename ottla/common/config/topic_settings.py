"""The one table of topic settings: their names, allowed values and meanings.

Keys, defaults and ranges are Kafka's where the meaning is Kafka's, so that a tool made for
Kafka can set them and read them back. ``max.topic.bytes`` is ours, and ``write.caching`` is
Redpanda's.

Values travel as text in requests, the metadata log and responses. :func:`canonical_value` makes the
text *canonical* (``" TRUE"`` becomes ``true``), so that equal settings are equal strings. Only
:mod:`.resolved_settings` converts it to numbers, from three sources in order of precedence:

1. the topic's own setting, which the metadata log holds;
2. the broker's setting of the name in :attr:`TopicSetting.synonym`, e.g. ``log.retention.ms``;
3. the default in this table.

An invalid value raises :exc:`~ottla.model.errors.InvalidConfigError` with the key, the value and
the allowed values.
"""

import difflib
import re
from collections.abc import Mapping
from typing import Final

from ottla.common.config.deletion import Deletes
from ottla.common.config.topic_setting import (
    CHARACTERS_SHOWN,
    SettingType,
    TopicSetting,
    shown,
    split_list,
)
from ottla.common.config.topic_setting import INT32_MAX as INT32_MAX  # noqa: PLC0414 -- re-exported
from ottla.common.config.topic_setting import INT64_MAX as INT64_MAX  # noqa: PLC0414 -- re-exported
from ottla.model.contract import CRC32, MURMUR2
from ottla.model.errors import InvalidConfigError
from ottla.model.limits import BATCH_BYTES_MAX, MIB
from ottla.model.metadata_levels import CONTRACTS, RESTORED_SOURCES
from ottla.model.replacing import replace

MAX_TOPIC_BYTES: Final = "max.topic.bytes"

_ROWS: Final = (
    TopicSetting(
        key="cleanup.policy",
        type=SettingType.LIST,
        default="delete",
        choices=("delete", "compact"),
        synonym="log.cleanup.policy",
        deletes=Deletes(least_with="", until_confirmed=False),
        documentation="How old records are removed. With `delete`, segments are removed when they "
        "exceed retention.ms or retention.bytes. With `compact`, the last record of each key is "
        "kept, so records need keys, and a record without a value (a tombstone) deletes its key. "
        "With both, the compacted log is also deleted by age and size. An empty value keeps "
        "everything forever.",
    ),
    TopicSetting(
        key="compression.type",
        type=SettingType.STRING,
        default="producer",
        choices=("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
        synonym="compression.type",
        documentation="Compression of stored batches. With `producer`, a batch is stored as its "
        "producer has compressed it. Any other value makes the broker recompress, which costs far "
        "more CPU time than any other setting.",
    ),
    TopicSetting(
        key="delete.retention.ms",
        type=SettingType.LONG,
        default="86400000",
        unit="ms",
        synonym="log.cleaner.delete.retention.ms",
        deletes=Deletes(least_with=str(INT64_MAX)),
        documentation="How long a tombstone (a record without a value) remains readable after it "
        "has been compacted. With the default value, it also waits up to about 35 days for the "
        "groups that have not read it.",
    ),
    TopicSetting(
        key="file.delete.delay.ms",
        type=SettingType.LONG,
        default="60000",
        unit="ms",
        synonym="log.segment.delete.delay.ms",
        documentation="How long the files of a deleted segment or topic stay on disk, so that "
        "reads in progress can finish. A nearly full disk removes them at once.",
    ),
    TopicSetting(
        key="flush.messages",
        type=SettingType.LONG,
        default=str(INT64_MAX),
        minimum=1,
        unit="records",
        synonym="log.flush.interval.messages",
        documentation="Sync the log to disk when this many records are unsynced. Applies only with "
        "write.caching; without it, every append is synced as soon as possible.",
    ),
    TopicSetting(
        key="flush.ms",
        type=SettingType.LONG,
        default=str(INT64_MAX),
        unit="ms",
        synonym="log.flush.interval.ms",
        documentation="Sync the log to disk when its oldest unsynced record has waited this long. "
        "Applies only with write.caching.",
    ),
    TopicSetting(
        key="index.interval.bytes",
        type=SettingType.INT,
        default="4096",
        maximum=INT32_MAX,
        unit="bytes",
        synonym="log.index.interval.bytes",
        documentation="Bytes of log between two index entries. A smaller value makes lookups read "
        "less and indexes larger.",
    ),
    *(
        TopicSetting(
            key=f"local.retention.{unit}",
            type=SettingType.LONG,
            default="-2",
            minimum=-2,
            unit=unit,
            synonym=f"log.local.retention.{unit}",
            deletes=Deletes(least_with="-2"),
            documentation=f"With remote.storage.enable: the {what} above which archived segments "
            f"are deleted from the brokers' disks. -2: the same as retention.{unit}. A value "
            f"above retention.{unit} has no further effect.",
        )
        for unit, what in (("bytes", "size of a replica"), ("ms", "age"))
    ),
    TopicSetting(
        key="max.compaction.lag.ms",
        type=SettingType.LONG,
        default=str(INT64_MAX),
        minimum=1,
        unit="ms",
        synonym="log.cleaner.max.compaction.lag.ms",
        documentation="Maximum time that a record stays uncompacted, regardless of the dirty ratio "
        "and even if the topic is idle.",
    ),
    TopicSetting(
        key="max.message.bytes",
        type=SettingType.INT,
        default="1048588",
        maximum=INT32_MAX,
        unit="bytes",
        synonym="message.max.bytes",
        kept_maximum=BATCH_BYTES_MAX,
        documentation="Largest record batch that a producer may send, after compression. Clients "
        "have their own limits, and Kafka requests are also limited by `socket.request.max.bytes`.",
    ),
    TopicSetting(
        key=MAX_TOPIC_BYTES,
        type=SettingType.LONG,
        default="-1",
        minimum=-1,
        unit="bytes",
        synonym="log.max.topic.bytes",
        deletes=Deletes(least_with="-1", since=8),
        documentation="Size of a topic at which its producers are rejected. Only a queue's "
        "finished jobs are deleted to stay below it. "
        "Each partition gets an equal share. A partition counts once, however many replicas it "
        "has. Archived records and finished jobs do not count. Internal topics have no limit. -1: "
        "no limit.",
    ),
    TopicSetting(
        key="message.timestamp.after.max.ms",
        type=SettingType.LONG,
        default="3600000",
        unit="ms",
        synonym="log.message.timestamp.after.max.ms",
        documentation="How far a record's timestamp may be ahead of the broker's clock. Ignored "
        "with message.timestamp.type=LogAppendTime.",
    ),
    TopicSetting(
        key="message.timestamp.before.max.ms",
        type=SettingType.LONG,
        default=str(INT64_MAX),
        unit="ms",
        synonym="log.message.timestamp.before.max.ms",
        documentation="How far a record's timestamp may be behind the broker's clock. If you set "
        "a limit, the broker has to read every record of a batch, which takes one or two "
        "microseconds per record. Ignored with message.timestamp.type=LogAppendTime.",
    ),
    TopicSetting(
        key="message.timestamp.type",
        type=SettingType.STRING,
        default="CreateTime",
        choices=("CreateTime", "LogAppendTime"),
        synonym="log.message.timestamp.type",
        deletes=Deletes(least_with="LogAppendTime", until_confirmed=False),
        documentation="Whether a record keeps the timestamp of its producer (CreateTime) or gets "
        "the broker's when it is appended (LogAppendTime).",
    ),
    TopicSetting(
        key="min.cleanable.dirty.ratio",
        type=SettingType.DOUBLE,
        default="0.5",
        maximum=1,
        synonym="log.cleaner.min.cleanable.ratio",
        documentation="Fraction of a log that must be uncompacted (dirty) before the log is "
        "compacted again.",
    ),
    TopicSetting(
        key="min.compaction.lag.ms",
        type=SettingType.LONG,
        default="0",
        unit="ms",
        synonym="log.cleaner.min.compaction.lag.ms",
        deletes=Deletes(least_with=str(INT64_MAX)),
        documentation="Minimum time that a record stays in a compacted topic before compaction may "
        "remove it.",
    ),
    TopicSetting(
        key="min.insync.replicas",
        type=SettingType.INT,
        default="1",
        minimum=1,
        maximum=INT32_MAX,
        unit="replicas",
        synonym="min.insync.replicas",
        documentation="Minimum number of in-sync replicas, including the leader, for a write with "
        "acks=all. With fewer, such writes are rejected, and no new records become visible to "
        "consumers. Unless the brokers set it, a new topic with three or more replicas gets 2.",
    ),
    *(
        TopicSetting(
            key=key,
            type=SettingType.BOOLEAN,
            default="false",
            synonym=f"log.{key.replace('.log.', '.')}",
            deletes=deletes,
            documentation=documentation,
        )
        for key, deletes, documentation in (
            (
                "remote.log.copy.disable",
                None,
                "Whether uploads to the archive are suspended. Archived records stay readable.",
            ),
            (
                "remote.log.delete.on.disable",
                Deletes(least_with="false"),
                "Whether remote.storage.enable=false also deletes the archived records.",
            ),
            (
                "remote.storage.enable",
                Deletes(least_with="true", until_confirmed=False),
                "Whether closed segments are copied to the brokers' archive.location.",
            ),
        )
    ),
    TopicSetting(
        key="retention.bytes",
        type=SettingType.LONG,
        default="-1",
        minimum=-1,
        unit="bytes",
        synonym="log.retention.bytes",
        deletes=Deletes(least_with="-1"),
        documentation="Size of a partition above which its oldest segments are deleted. If you "
        "lower it, or disk space is short, the broker also deletes a part of a segment. -1: no "
        "size limit.",
    ),
    TopicSetting(
        key="retention.ms",
        type=SettingType.LONG,
        default="604800000",
        minimum=-1,
        unit="ms",
        synonym="log.retention.ms",
        deletes=Deletes(least_with="-1"),
        documentation="How long a record is kept after it has arrived. A segment is deleted when "
        "all its records have expired. If you lower the value, or disk space is short, the broker "
        "also deletes the expired part of a segment. -1: no time limit.",
    ),
    TopicSetting(
        key="segment.bytes",
        type=SettingType.INT,
        default=str(1024 * MIB),
        minimum=14,
        kept_minimum=MIB,
        maximum=INT32_MAX,
        unit="bytes",
        synonym="log.segment.bytes",
        documentation="Size at which the log rolls to a new segment. Retention normally deletes "
        "only whole segments.",
    ),
    TopicSetting(
        key="segment.index.bytes",
        type=SettingType.INT,
        default=str(10 * MIB),
        # One entry of the time index. Kafka starts at 4, which holds no entry of any index.
        minimum=12,
        maximum=INT32_MAX,
        unit="bytes",
        synonym="log.index.size.max.bytes",
        documentation="Index size at which the log rolls to a new segment.",
    ),
    TopicSetting(
        key="segment.ms",
        type=SettingType.LONG,
        default="604800000",
        minimum=1,
        unit="ms",
        synonym="log.roll.ms",
        documentation="Age at which the log rolls to a new segment even if the current one is not "
        "full, so that retention can delete it.",
    ),
    TopicSetting(
        key="unclean.leader.election.enable",
        type=SettingType.BOOLEAN,
        default="false",
        synonym="unclean.leader.election.enable",
        deletes=Deletes(least_with="false"),
        documentation="true: if no replica with all acknowledged records is available, another "
        "replica becomes leader, and the records that it lacks are lost. false: the partition "
        "stays offline until a complete replica returns.",
    ),
    TopicSetting(
        key="write.caching",
        type=SettingType.BOOLEAN,
        default="false",
        synonym="log.write.caching",
        documentation="true: a write with acks=all is acknowledged when every in-sync replica has "
        "it in memory, as in Kafka. false: when every in-sync replica has synced it to disk.",
    ),
)

TOPIC_SETTINGS: Final[Mapping[str, TopicSetting]] = {row.key: row for row in _ROWS}
"""The topic settings by key, in alphabetical order."""

_INERT_ROWS: Final = tuple(
    sorted(
        (
            *(
                TopicSetting(
                    key=f"compression.{codec}.level",
                    type=SettingType.INT,
                    default=level,
                    minimum=lowest,
                    maximum=highest,
                    synonym="",
                    documentation=f"Compression level when compression.type is {codec}.",
                )
                for codec, level, lowest, highest in (
                    ("gzip", "-1", -1, 9),
                    ("lz4", "9", 1, 17),
                    ("zstd", "3", -131072, 22),
                )
            ),
            *(
                TopicSetting(
                    key=f"{role}.replication.throttled.replicas",
                    type=SettingType.LIST,
                    default="",
                    choices=("*",),
                    items="[0-9]{1,10}:[0-9]{1,10}",
                    unit="PARTITION:BROKER, or * for all",
                    synonym="",
                    documentation="Replicas to throttle during a reassignment. In Ottla, a "
                    f"broker's {role}.replication.throttled.rate throttles all out-of-sync "
                    "replicas, whether or not they are listed here.",
                )
                for role in ("follower", "leader")
            ),
            TopicSetting(
                key="preallocate",
                type=SettingType.BOOLEAN,
                default="false",
                synonym="",
                documentation="Whether the file of a new segment is preallocated to its full size.",
            ),
            TopicSetting(
                key="segment.jitter.ms",
                type=SettingType.LONG,
                default="0",
                unit="ms",
                synonym="",
                documentation="Maximum random jitter that is subtracted from segment.ms.",
            ),
        ),
        key=lambda row: row.key,
    )
)

INERT_SETTINGS: Final[Mapping[str, TopicSetting]] = {row.key: row for row in _INERT_ROWS}
"""Settings of Kafka that change nothing here, by key: tools look for them, and some set them.

They only tune Kafka, so every value that Kafka takes is stored and shown: a tool that copies a
topic creates it with all of its settings or with none. None of them has a broker setting. Brokers
of every version ignore their values, so storing them needs no metadata level.
"""

DEAD_LETTERS_ALLOWED: Final = TopicSetting(
    key="errors.deadletterqueue.group.enable",
    type=SettingType.BOOLEAN,
    default="false",
    synonym="",
    documentation="Whether share groups may use this topic for their dead letters.",
)
"""The setting that allows dead letters in a topic. It has no broker setting, because each topic
must opt in, and is listed only if set."""

SCHEMA_ID_REQUIRED: Final = TopicSetting(
    key="schema.id.required",
    type=SettingType.LIST,
    default="",
    choices=("key", "value"),
    synonym="",
    documentation="Whether each record's key, its value or both must carry the id of a "
    "[registered schema](schemas.md#requiring-a-schema) of the subject TOPIC-key or TOPIC-value. "
    "Other records are rejected, except for tombstones.",
)
"""The setting that requires schema ids. It has no broker setting, and is listed only if set."""

RESTORE_INCOMPLETE: Final = TopicSetting(
    key="restore.incomplete",
    type=SettingType.BOOLEAN,
    default="false",
    synonym="",
    documentation="Set while a topic is being restored from a backup. The topic then serves no "
    "producers or consumers, and retention and compaction are suspended.",
)

RESTORE_REPLACES: Final = TopicSetting(
    key="restore.replaces",
    type=SettingType.STRING,
    default="",
    synonym="",
    documentation="Set while a restore replaces a recreated topic, whose producers then retry.",
)

RESTORE_SOURCE: Final = TopicSetting(
    key="restore.source",
    type=SettingType.STRING,
    default="",
    synonym="",
    characters_max=30_000,
    metadata_level=RESTORED_SOURCES,
    documentation="The topics that this one was restored from, and up to which offsets. A later "
    "restore of those topics needs it to apply this topic's erasures.",
)

MIRROR_SOURCE: Final = TopicSetting(
    key="mirror.source",
    type=SettingType.STRING,
    default="",
    synonym="",
    documentation="The topic that this one is a read-only copy of. A mirror sets it when it "
    "creates the topic, and the promotion deletes it.",
)

MIRROR_SOURCE_ID: Final = replace(
    MIRROR_SOURCE,
    key="mirror.source.id",
    characters_max=30_000,
    documentation="How a mirror recognizes its source.",
)

MIRROR_SOURCE_PARTITIONS: Final = replace(
    MIRROR_SOURCE,
    key="mirror.source.partitions",
    type=SettingType.LONG,
    default="0",
    documentation="The source's partition count, which a copy cannot exceed.",
)

MIRROR_REVISION: Final = replace(
    MIRROR_SOURCE_PARTITIONS,
    key="mirror.revision",
    documentation="Must rise by one with each change of mirror.source.id.",
)

DELETION_PROTECTION: Final = TopicSetting(
    key="deletion.protection",
    type=SettingType.BOOLEAN,
    default="false",
    synonym="",
    documentation="Whether brokers reject requests that delete, empty or purge the topic, or that "
    "shorten its retention.",
)

KEY_INDEX: Final = TopicSetting(
    key="key.index",
    type=SettingType.BOOLEAN,
    default="false",
    synonym="",
    documentation="Whether records can be read by key and appended on a condition. Set it when "
    "the topic is created, or later if it has one partition. The brokers' default retention then "
    "no longer applies: records expire only if the topic has its own retention or key.ttl.ms.",
)

KEY_TTL: Final = TopicSetting(
    key="key.ttl.ms",
    type=SettingType.LONG,
    default="-1",
    minimum=-1,
    unit="ms",
    synonym="",
    documentation="With key.index: a key is absent this long after its last write, and each record "
    "is deleted at that age. It implies message.timestamp.type=LogAppendTime. -1: no time limit.",
)

QUOTED_KEYS: Final = TopicSetting(
    key="quoted.keys",
    type=SettingType.BOOLEAN,
    default="false",
    synonym="",
    documentation="Whether the topic may have keys that an older Python client sent in JSON's "
    "quotes, such as UUIDs. The client then refuses to send those keys without a key_serializer.",
)

KEY_HASH: Final = TopicSetting(
    key="key.hash",
    type=SettingType.STRING,
    default=MURMUR2,
    choices=(MURMUR2, CRC32),
    synonym="",
    metadata_level=CONTRACTS,
    documentation="The hash by which Ottla's writers choose a key's partition: murmur2 as in Java, "
    "or crc32 as in librdkafka. Brokers [learn it](contracts.md) from the topic's keys.",
)

KEY_SCHEMA_ID: Final = TopicSetting(
    key="key.schema.id",
    type=SettingType.INT,
    default="-1",
    minimum=-1,
    maximum=INT32_MAX,
    synonym="",
    metadata_level=CONTRACTS,
    documentation="The id of the schema by which Ottla's writers encode keys, whatever later "
    "versions their subject has; 0: none. With -1, brokers [learn it](contracts.md) from the "
    "topic's keys.",
)

LEARNED_KEYS: Final = (KEY_HASH.key, KEY_SCHEMA_ID.key)
"""The settings that brokers add to a topic once it has keys."""

OPT_IN_SETTINGS: Final = {
    row.key: row
    for row in (
        DEAD_LETTERS_ALLOWED,
        SCHEMA_ID_REQUIRED,
        RESTORE_INCOMPLETE,
        RESTORE_REPLACES,
        RESTORE_SOURCE,
        MIRROR_SOURCE,
        MIRROR_SOURCE_ID,
        MIRROR_SOURCE_PARTITIONS,
        MIRROR_REVISION,
        DELETION_PROTECTION,
        KEY_INDEX,
        KEY_TTL,
        QUOTED_KEYS,
        KEY_HASH,
        KEY_SCHEMA_ID,
    )
}

_FOREIGN_KEY: Final = re.compile(
    r"(confluent|redpanda)\.[a-z0-9._-]{1,100}"
    r"|(initial\.)?retention\.local\.target\.(bytes|ms)|flush\.bytes|compaction\.strategy"
    r"|message\.(format\.version|downconversion\.enable)|remote\.copy\.lag\.(bytes|ms)"
)
"""Settings of other versions and vendors of Kafka: also without effect, and listed only if set."""

SETTINGS_PER_TOPIC_MAX: Final = 128
"""Twice as many as any vendor has; without a bound, foreign keys could fill the metadata."""

_REPLACED: Final = {
    "message.timestamp.difference.max.ms": "message.timestamp.before.max.ms and "
    "message.timestamp.after.max.ms"
}


def foreign_setting(key: str) -> TopicSetting | None:
    """Return a row for a setting of another version or vendor of Kafka; ``None`` if it is not."""
    if _FOREIGN_KEY.fullmatch(key) is None:
        return None
    return TopicSetting(
        key=key,
        type=SettingType.STRING,
        default="",
        synonym="",
        documentation="A setting of another version or vendor of Kafka. It has no effect here.",
    )


def unlisted_setting(key: str) -> TopicSetting | None:
    """Return the row of a setting that is listed only for topics that set it, or ``None``."""
    return OPT_IN_SETTINGS.get(key) or foreign_setting(key)


def is_being_restored(topic_configs: Mapping[str, str]) -> bool:
    """Return whether the restore of a topic with these settings is incomplete."""
    return topic_configs.get(RESTORE_INCOMPLETE.key) == "true"


def replaced_ids(topic_configs: Mapping[str, str]) -> tuple[str, ...]:
    """Return the ids of the topics that a restore replaces: the last one, and the first."""
    return split_list(topic_configs.get(RESTORE_REPLACES.key, ""))


def has_key_index(topic_configs: Mapping[str, str]) -> bool:
    """Return whether a topic with these settings can be read by key."""
    return topic_configs.get(KEY_INDEX.key) == "true"


def key_ttl_ms(topic_configs: Mapping[str, str]) -> int | None:
    """Return the lifetime of the records of a topic with these settings, if they have one."""
    ttl_ms = int(topic_configs.get(KEY_TTL.key, KEY_TTL.default))
    return None if ttl_ms < 0 else ttl_ms


def check_setting_count(count: int) -> None:
    """Raise :exc:`InvalidConfigError` if a topic cannot have so many settings."""
    if count > SETTINGS_PER_TOPIC_MAX:
        raise InvalidConfigError(
            f"a topic can have at most {SETTINGS_PER_TOPIC_MAX} settings, not {count}; remove "
            "those that have no effect"
        )


def topic_setting(key: str) -> TopicSetting:
    """Return the row of ``key``; an unknown one raises, naming the nearest that there is."""
    setting = TOPIC_SETTINGS.get(key) or INERT_SETTINGS.get(key) or unlisted_setting(key)
    if setting is not None:
        return setting
    if key in _REPLACED:
        raise InvalidConfigError(f"Kafka's topic setting {key} is obsolete; set {_REPLACED[key]}")
    # Comparing with a key of megabytes, which a request may hold, would take seconds.
    nearest = difflib.get_close_matches(
        key[:CHARACTERS_SHOWN], [*TOPIC_SETTINGS, *OPT_IN_SETTINGS], n=1
    )
    hint = (
        f"did you mean {nearest[0]}?"
        if nearest
        else f"the settings are {', '.join(TOPIC_SETTINGS)}"
    )
    raise InvalidConfigError(f"unknown topic setting {shown(key)}; {hint}")


def canonical_value(key: str, text: str, *, called: str = "") -> str:
    """Check ``text`` as the value of ``key`` and return its canonical form.

    ``called`` is what the setting is called where it was set, if that is another name.

    Raises :exc:`InvalidConfigError` for an unknown key or a value that it does not take.
    """
    setting = topic_setting(key)
    if called:
        setting = replace(setting, key=called)
    value = setting.kept(setting.parse(text))
    if isinstance(value, bool):
        return "true" if value else "false"
    return ",".join(value) if isinstance(value, tuple) else str(value)


def canonical_values(configs: Mapping[str, str]) -> dict[str, str]:
    """Check several settings; the first bad one in alphabetical order raises."""
    check_setting_count(len(configs))
    return {key: canonical_value(key, configs[key]) for key in sorted(configs)}


def effective_value(
    key: str, *, topic_configs: Mapping[str, str], broker_configs: Mapping[str, str]
) -> str:
    """Return the text that counts for ``key``: the topic's, else the broker's, else the default.

    ``broker_configs`` is by broker key (:attr:`TopicSetting.synonym`) and may hold others too.
    """
    setting = topic_setting(key)
    text = topic_configs.get(key)
    return broker_configs.get(setting.synonym, setting.default) if text is None else text


def is_compacted(configs: Mapping[str, str], broker_configs: Mapping[str, str]) -> bool:
    """Whether a topic with ``configs`` is compacted."""
    policy = effective_value("cleanup.policy", topic_configs=configs, broker_configs=broker_configs)
    return "compact" in split_list(policy)
