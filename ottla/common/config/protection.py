"""The guards against a mistaken deletion: ``deletion.protection`` and ``delete.topic.enable``.

A protected topic loses records only by the retention that it had when it was protected, or a longer
one. The controller applies these rules to deletions and settings, and leaders to ``DeleteRecords``
and purges. A topic whose restore is incomplete is not protected yet, because the restore trims it,
and deletes it after a failure.
"""

from collections.abc import Iterator, Mapping
from math import inf
from typing import Final

from ottla.common.config.effective_settings import DISCARD_ARCHIVE, Settings
from ottla.common.config.topic_setting import split_list
from ottla.common.config.topic_settings import (
    DELETION_PROTECTION,
    KEY_TTL,
    RESTORE_INCOMPLETE,
    is_being_restored,
)
from ottla.model.errors import PolicyViolationError, TopicDeletionDisabledError

DELETE_TOPIC_ENABLE: Final = "delete.topic.enable"

_POLICY: Final = "cleanup.policy"
_LIMITS: Final = {
    "compact": ("min.compaction.lag.ms",),
    "delete": ("retention.ms", "retention.bytes"),
}
"""The settings that limit what a topic keeps under each cleanup policy."""


def check_deletion_enabled(broker_configs: Mapping[str, str]) -> None:
    """Raise :exc:`TopicDeletionDisabledError` if these settings of a broker forbid deletions."""
    if broker_configs.get(DELETE_TOPIC_ENABLE) == "false":
        raise TopicDeletionDisabledError(
            f"topic deletion is disabled by {DELETE_TOPIC_ENABLE}=false; to delete a topic, "
            "restart the brokers without that setting"
        )


def is_protected(topic_configs: Mapping[str, str]) -> bool:
    """Return whether a topic with these settings is protected."""
    is_set = topic_configs.get(DELETION_PROTECTION.key) == "true"
    return is_set and not is_being_restored(topic_configs)


def protection_error(topic: str, consequence: str) -> PolicyViolationError:
    """Return the rejection; ``consequence`` continues "the topic is protected, so"."""
    return PolicyViolationError(
        f"topic {topic!r} is protected, so {consequence}; to lift the protection, run "
        f"`ottla topic alter {topic} --config {DELETION_PROTECTION.key}=false`"
    )


def check_unprotected(topic: str, topic_configs: Mapping[str, str], action: str) -> None:
    """Raise :exc:`PolicyViolationError` if the topic cannot be deleted, emptied or purged."""
    if is_protected(topic_configs):
        raise protection_error(topic, f"it cannot be {action}")


def check_keeps_records(
    topic: str,
    before: Mapping[str, str],
    after: Mapping[str, str],
    *,
    defaults_before: Mapping[str, str],
    defaults_after: Mapping[str, str],
) -> None:
    """Raise :exc:`PolicyViolationError` if a topic that stays protected would keep less."""
    if not is_protected(before) or after.get(DELETION_PROTECTION.key) != "true":
        return
    if is_being_restored(after):
        raise protection_error(topic, f"{RESTORE_INCOMPLETE.key} cannot be set")
    old, new = Settings(before, defaults_before), Settings(after, defaults_after)
    if added := _ways(new) - _ways(old):
        raise protection_error(topic, f"{min(added)} cannot be added to its {_POLICY}")
    old_limits = dict(_limits(old))
    for key, limit in _limits(new):
        if limit < old_limits.get(key, inf):
            was, value = old.value(key), new.value(key)
            change = f"change from {was} to {value}" if was != value else "take effect"
            raise protection_error(topic, f"{key} cannot {change}, which deletes records")


def _ways(settings: Settings) -> set[str]:
    return set(split_list(settings.value(_POLICY)))


def _limits(settings: Settings) -> Iterator[tuple[str, int]]:
    """Yield the settings that limit what a topic keeps; a lower number keeps less."""
    for key in (KEY_TTL.key, *(key for way in sorted(_ways(settings)) for key in _LIMITS[way])):
        if (limit := int(settings.value(key))) >= 0:
            yield key, limit
    if settings.discards_archive:
        yield DISCARD_ARCHIVE, 0
