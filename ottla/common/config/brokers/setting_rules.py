"""Rules between the settings of one topic or group, whether it sets or inherits them.

The controller rejects a change that breaks one. It never sees a change of the brokers' files, so
``ottla doctor`` applies the same rules.
"""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from ottla.common.config.brokers.archive_settings import ARCHIVE_EMBEDDED
from ottla.common.config.brokers.group_settings import OF_ONE_GROUP
from ottla.common.config.brokers.share_settings import (
    SHARE_ROWS,
    share_contradictions,
    share_settings,
)
from ottla.common.config.topic_settings import (
    MAX_TOPIC_BYTES,
    canonical_value,
    effective_value,
    is_compacted,
)
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.model.wording import counted

MIN_INSYNC: Final = "min.insync.replicas"

_ENABLE: Final = "remote.storage.enable"
_POLICY: Final = "cleanup.policy"
_LAGS: Final = ("min.compaction.lag.ms", "max.compaction.lag.ms")
_SESSION: Final = "consumer.session.timeout.ms"
_HEARTBEAT: Final = "consumer.heartbeat.interval.ms"

RULED_KEYS: Final = (_ENABLE, _POLICY, MAX_TOPIC_BYTES, *_LAGS)
"""The topic settings that the rules read."""


class Conflict(NamedTuple):
    """A broken rule."""

    keys: tuple[str, ...]
    """The topic settings whose change may break it."""
    message: str


def topic_conflicts(
    name: str,
    configs: Mapping[str, str],
    broker_configs: Mapping[str, str],
    *,
    has_store: bool,
    has_archived_records: bool,
) -> Iterator[Conflict]:
    """Yield the conflicts of a topic with its own ``configs`` on one broker.

    Without a store, the archive's settings have no effect. As a default, or with an embedded
    archive, ``remote.storage.enable`` applies only to the topics that can be archived.
    """
    minimum_ms, maximum_ms = (
        int(effective_value(key, topic_configs=configs, broker_configs=broker_configs))
        for key in _LAGS
    )
    if minimum_ms > maximum_ms:
        yield Conflict(
            _LAGS,
            f"min.compaction.lag.ms ({minimum_ms}) is greater than max.compaction.lag.ms "
            f"({maximum_ms}){name and f' for topic {name!r}'}; lower the minimum or raise the "
            "maximum",
        )
    if name in INTERNAL_TOPICS and configs.get(MAX_TOPIC_BYTES, "-1") != "-1":
        yield Conflict(
            (MAX_TOPIC_BYTES,),
            f"{MAX_TOPIC_BYTES} cannot be set for the internal topic {name!r}, which brokers must "
            "always be able to write; remove the setting",
        )
    is_enabled = (
        has_store and configs.get(_ENABLE) == "true" and not has_embedded_archive(broker_configs)
    )
    if is_enabled and name in INTERNAL_TOPICS:
        yield Conflict((_ENABLE,), f"{_ENABLE} cannot be true for the internal topic {name!r}")
    if not is_compacted(configs, broker_configs):
        return
    inherited = "" if _POLICY in configs else " (by log.cleanup.policy)"
    if is_enabled:
        yield Conflict(
            (_ENABLE, _POLICY),
            f"topic {name!r} cannot be both compacted{inherited} and archived; set "
            f"{_POLICY}=delete or {_ENABLE}=false on the topic",
        )
    elif has_archived_records:
        yield Conflict(
            (_POLICY,),
            f"topic {name!r} cannot be compacted{inherited} while it has archived records; give "
            f"it {_POLICY}=delete, or set {_ENABLE}=false, and either wait until they have "
            "expired, or delete them with remote.log.delete.on.disable=true",
        )


def group_conflicts(configs: Mapping[str, str], broker_configs: Mapping[str, str]) -> Iterator[str]:
    """Yield a message for each conflict of a group with its own ``configs`` on one broker."""

    def in_force(key: str) -> int:
        row = OF_ONE_GROUP[key]
        return int(configs.get(key) or broker_configs.get(row.key, row.default))

    session_ms, heartbeat_ms = in_force(_SESSION), in_force(_HEARTBEAT)
    if heartbeat_ms >= session_ms:
        yield (
            f"{_HEARTBEAT} would be {heartbeat_ms} and {_SESSION} {session_ms}, so every session "
            "would expire; make the session timeout longer than the heartbeat interval"
        )
    defaults = {row.key: row.default for row in SHARE_ROWS} | dict(broker_configs)
    share = share_settings(lambda key: int(defaults[key])).of_group(configs)
    yield from (message for _, message in share_contradictions(share, ""))


def has_embedded_archive(broker_configs: Mapping[str, str]) -> bool:
    """Whether the archive is the one that ``ottla up`` keeps beside the data directories."""
    return broker_configs.get(ARCHIVE_EMBEDDED) == "true"


def min_insync_problem(
    values: Mapping[str, str | None], count: int, owner: str, unit: str = "replica"
) -> str | None:
    """Return why a new ``min.insync.replicas`` cannot take effect for an owner of ``count`` units.

    If Kafka's tools set such a value, brokers use the lower number.
    """
    if (text := values.get(MIN_INSYNC)) and int(canonical_value(MIN_INSYNC, text)) > count:
        return (
            f"{MIN_INSYNC} cannot be {text.strip()}, because {owner} has {counted(count, unit)}; "
            f"specify at most {count}, or add {unit}s first"
        )
    return None
