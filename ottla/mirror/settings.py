"""Chooses the topics to copy, and the settings of a copy. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from ottla.config.archive_settings import ARCHIVE_KEYS
from ottla.config.topic_setting import split_list
from ottla.config.topic_settings import DELETION_PROTECTION, canonical_value, foreign_setting
from ottla.mirror.source import SourceSetting
from ottla.model.errors import InvalidConfigError

_OF_THE_SOURCE: Final = re.compile(
    r"__.*|_schemas|_confluent.*|_redpanda.*|mm2-.*\.internal|.*\.checkpoints\.internal"
)
"""Topics with the state of the source's own services. They are copied only on request."""

_KEPT_DEFAULTS: Final = frozenset(
    {
        "cleanup.policy",
        "delete.retention.ms",
        "max.message.bytes",
        "message.timestamp.type",
        "min.compaction.lag.ms",
        "retention.bytes",
        "retention.ms",
    }
)
"""Copied even if they are the source's defaults, because they decide what a topic keeps."""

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
        """Whether a topic is copied. One of the source's services must be named exactly."""
        if _OF_THE_SOURCE.fullmatch(name):
            return any(each.pattern in {name, re.escape(name)} for each in self.topics)
        return not self.topics or any(each.fullmatch(name) for each in self.topics)


class CopySettings(Struct, frozen=True):
    """A source topic's settings, by what becomes of them."""

    copied: Mapping[str, str]
    at_promotion: Mapping[str, str]
    """These would keep the mirror from moving the log's start."""
    left_out: Mapping[str, str]
    """``key=value``, and the reason."""

    @property
    def deletes(self) -> bool:
        """Whether the log's start can be moved."""
        return "delete" in self._policy

    @property
    def tombstone_ms(self) -> int | None:
        """How long a tombstone lasts at least; ``None`` if the topic is not compacted."""
        is_compacted = "compact" in self._policy
        return int(self.copied.get("delete.retention.ms", 0)) if is_compacted else None

    @property
    def _policy(self) -> tuple[str, ...]:
        return split_list(self.copied.get("cleanup.policy", "delete"))


def settings_of_copy(settings: Iterable[SourceSetting]) -> CopySettings:
    """Sort the settings of a source's topic."""
    copied, left_out = {}, {}
    for each in settings:
        if each.key.startswith(("mirror.", "restore.")):
            continue
        if each.is_default and each.key not in _KEPT_DEFAULTS:
            continue
        shown = f"{each.key}={each.value}"
        if each.key in _OF_THE_CLUSTER:
            left_out[shown] = "it depends on the cluster"
        elif foreign_setting(each.key) is not None:
            left_out[shown] = "it has no effect in Ottla"
        else:
            try:
                copied[each.key] = canonical_value(each.key, each.value)
            except InvalidConfigError as error:
                left_out[shown] = str(error).partition(";")[0]
    late = {key: copied.pop(key) for key in copied.keys() & {DELETION_PROTECTION.key}}
    return CopySettings(copied, late, left_out)
