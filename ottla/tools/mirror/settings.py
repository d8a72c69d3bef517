"""Chooses the topics to copy, and the settings of a copy. No I/O."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from ottla.common.config.brokers.archive_settings import ARCHIVE_KEYS
from ottla.common.config.topic_setting import split_list
from ottla.common.config.topic_settings import (
    DELETION_PROTECTION,
    INT64_MAX,
    QUOTED_KEYS,
    canonical_value,
    foreign_setting,
    topic_setting,
)
from ottla.model.errors import InvalidConfigError
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.tools.mirror.source import SourceSetting

_OF_THE_SOURCE: Final = re.compile(
    r"__.*|_schemas|_confluent.*|_redpanda.*|mm2-.*\.internal|.*\.checkpoints\.internal"
)
"""Topics with the state of the source's own services. They are copied only on request."""

_KEPT_DEFAULTS: Final = frozenset(
    {
        "cleanup.policy",
        "compression.type",
        "delete.retention.ms",
        "max.compaction.lag.ms",
        "max.message.bytes",
        "message.timestamp.type",
        "min.compaction.lag.ms",
        "retention.bytes",
        "retention.ms",
    }
)
"""These settings are copied even if they are the source's defaults, since they decide what is
accepted and kept.
"""

_TIMESTAMP_LIMITS: Final = ("message.timestamp.after.max.ms", "message.timestamp.before.max.ms")
"""These limits are always copied: Kafka before 4.0 accepts any timestamp by default, and Ottla does
not.
"""

_BOTH_TIMESTAMP_LIMITS: Final = "message.timestamp.difference.max.ms"
"""Before Kafka 4.0, this setting replaces each timestamp limit that is absent or unlimited."""

_TIERED: Final = frozenset(
    {"confluent.tier.enable", "redpanda.remote.write", "remote.storage.enable"}
)

_ORDINARY_NAMES: Final = ("anytopic", "any-other.topic_1")
"""An expression that matches one of these is a catch-all."""

_RECORDED_CHARACTERS_MAX: Final = 4_000
"""The most characters of topic expressions that each copy stores in the metadata log."""

_OF_THE_CLUSTER: Final = ARCHIVE_KEYS | {
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
    "min.insync.replicas",
    "unclean.leader.election.enable",
}


class Selection(Struct, frozen=True):
    """Expressions for whole names. Without any, every topic is selected."""

    topics: Sequence[re.Pattern[str]] = ()

    def has_topic(self, name: str) -> bool:
        """Whether a topic is copied. No catch-all selects one of the source's services."""
        matching = [each for each in self.topics if each.fullmatch(name)]
        if not _OF_THE_SOURCE.fullmatch(name):
            return bool(matching) or not self.topics
        is_explicit = any(not any(map(each.fullmatch, _ORDINARY_NAMES)) for each in matching)
        return is_explicit and name not in INTERNAL_TOPICS

    @property
    def recorded(self) -> tuple[str, ...] | None:
        """The expressions as a copy stores them; ``None`` if they are too long for that."""
        texts = tuple(each.pattern for each in self.topics)
        return texts if sum(len(each) + 3 for each in texts) <= _RECORDED_CHARACTERS_MAX else None


def why_omitted(names: Iterable[str]) -> list[str]:
    """Return the messages that name all of these topics, which are not selected."""
    by_reason: dict[str, list[str]] = {}
    for name in sorted(names):
        reason = (
            "look internal, and are copied only if a --topic expression selects them explicitly"
            if _OF_THE_SOURCE.fullmatch(name)
            else "are not copied"
        )
        by_reason.setdefault(reason, []).append(name)
    return [f"these topics of the source {why}: {', '.join(its)}" for why, its in by_reason.items()]


class CopySettings(Struct, frozen=True):
    """A source topic's settings, by what becomes of them."""

    copied: Mapping[str, str]
    at_promotion: Mapping[str, str]
    """The settings left until promotion: they would keep the mirror from moving the log's start."""
    left_out: Mapping[str, str]
    """``key=value``, and the reason."""
    is_tiered: bool = False
    """Whether the source may have records that are not on its brokers' disks."""

    @property
    def tombstone_ms(self) -> int | None:
        """How long a tombstone lasts at least; ``None`` if the topic is not compacted."""
        is_compacted = "compact" in split_list(self.copied.get("cleanup.policy", "delete"))
        return int(self.copied.get("delete.retention.ms", 0)) if is_compacted else None


def settings_of_copy(settings: Iterable[SourceSetting]) -> CopySettings:
    """Sort the settings of a source's topic."""
    listed, copied, left_out = list(settings), {}, {}
    values = {each.key: each.value for each in listed}
    wanted = {
        each.key: each.value
        for each in listed
        if (not each.is_default or each.key in _KEPT_DEFAULTS)
        and not each.key.startswith(("mirror.", "restore.", _BOTH_TIMESTAMP_LIMITS))
        and each.key != QUOTED_KEYS.key  # the controller marks every copy
    }
    unlimited = str(INT64_MAX)
    for key in _TIMESTAMP_LIMITS:
        is_limited = values.get(key, unlimited) != unlimited
        wanted[key] = values.get(key if is_limited else _BOTH_TIMESTAMP_LIMITS, unlimited)
    for key, value in wanted.items():
        shown = f"{key}={value}"
        if key in _OF_THE_CLUSTER:
            left_out[shown] = "it depends on the cluster"
        elif foreign_setting(key) is not None:
            left_out[shown] = "it has no effect in Ottla"
        else:
            try:
                copied[key] = canonical_value(key, value)
            except InvalidConfigError as error:
                left_out[shown] = str(error).partition(";")[0]
                continue
            if (most := topic_setting(key).kept_maximum) is not None and int(value) > most:
                left_out[shown] = f"Ottla allows at most {most}, which the copy gets"
    late = {key: copied.pop(key) for key in copied.keys() & {DELETION_PROTECTION.key}}
    return CopySettings(copied, late, left_out, any(values.get(key) == "true" for key in _TIERED))
