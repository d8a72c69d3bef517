"""The rules for a mirror's copy: a topic with ``mirror.source``, whose only writer is its mirror.

A topic is a copy from its creation until its promotion, which deletes that setting. It never
becomes one later, so no record of a producer can be at an offset that the source also uses.

A partition has one leader at a time, and a later leader has at least the metadata of an earlier
one. So each log has the mirror's batches first, and the producers' after them, however late a
broker learns of the promotion.
"""

from collections.abc import Mapping
from typing import Final

from ottla.common.config.topic_settings import (
    MIRROR_REVISION,
    MIRROR_SOURCE,
    MIRROR_SOURCE_ID,
    MIRROR_SOURCE_PARTITIONS,
)
from ottla.model.errors import InvalidConfigError, InvalidPartitionsError, PolicyViolationError

MIRROR_KEYS: Final = tuple(
    row.key for row in (MIRROR_SOURCE, MIRROR_SOURCE_ID, MIRROR_SOURCE_PARTITIONS, MIRROR_REVISION)
)


def mirror_source(topic_configs: Mapping[str, str]) -> str:
    """Return what a topic with these settings is a copy of; empty if it is not a copy."""
    return topic_configs.get(MIRROR_SOURCE.key, "")


def is_mirrored(topic_configs: Mapping[str, str]) -> bool:
    """Return whether a topic with these settings is a copy that has not been promoted."""
    return bool(mirror_source(topic_configs))


def revision_of(topic_configs: Mapping[str, str]) -> int:
    """Return how often a mirror has changed what a copy stores of its source."""
    return int(topic_configs.get(MIRROR_REVISION.key, MIRROR_REVISION.default))


def read_only_error(topic: str, source: str) -> PolicyViolationError:
    """Return the error for every writer of a copy except its mirror."""
    return PolicyViolationError(
        f"topic {topic!r} is a read-only copy of {source}; write to the source, or make the copy "
        f"writable with `ottla mirror promote {topic}`"
    )


def check_mode_change(
    topic: str, before: Mapping[str, str], after: Mapping[str, str], *, replaces: bool
) -> None:
    """Raise if a topic would become a copy, or lose a mark to a request that ``replaces`` all."""
    if is_mirrored(after) and not is_mirrored(before):
        raise InvalidConfigError(
            f"{MIRROR_SOURCE.key} cannot be set on the existing topic {topic!r}, whose offsets "
            "may differ from the source's; let the mirror create a new topic"
        )
    if (
        replaces
        and is_mirrored(before)
        and any(k in before and not after.get(k) for k in MIRROR_KEYS)
    ):
        raise InvalidConfigError(
            f"topic {topic!r} is a copy of {mirror_source(before)}, so a request that replaces all "
            "its settings must include its mirror.* settings; change single settings instead"
        )
    _check_revision(topic, before, after)


def _check_revision(topic: str, before: Mapping[str, str], after: Mapping[str, str]) -> None:
    """Raise unless a change of ``mirror.source.id`` is based on its current value.

    Otherwise a late request, or a second mirror, could restore an earlier leader epoch of the
    source, and the records of the later one would look like a divergence.
    """
    keys, expected = (MIRROR_SOURCE_ID.key, MIRROR_REVISION.key), revision_of(before) + 1
    is_changed = any(before.get(key) != after.get(key) for key in keys)
    if is_mirrored(after) and is_changed and revision_of(after) != expected:
        raise InvalidConfigError(
            f"a change of {MIRROR_SOURCE_ID.key} of topic {topic!r} has {MIRROR_REVISION.key}="
            f"{revision_of(after)}, not {expected}; read the current settings, and retry"
        )


def check_partition_count(topic: str, topic_configs: Mapping[str, str], count: int) -> None:
    """Raise :exc:`InvalidPartitionsError` if a copy would get partitions that its source lacks."""
    known = int(topic_configs.get(MIRROR_SOURCE_PARTITIONS.key, MIRROR_SOURCE_PARTITIONS.default))
    if is_mirrored(topic_configs) and count > known:
        raise InvalidPartitionsError(
            f"topic {topic!r} is a copy of {mirror_source(topic_configs)}, so it cannot have "
            f"{count} partitions; add them to the source, and the mirror adds them here"
        )
