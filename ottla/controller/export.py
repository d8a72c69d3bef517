"""Encodes the metadata for a backup command, which may be older than the brokers.

A command rejects a snapshot of a higher level than it knows. So it gets one of its own level, as
long as the cluster uses nothing above that. A cluster that is restored from it is like one whose
upgrade is not finished.
"""

from __future__ import annotations

from collections.abc import Iterator

from ottla.config.archive_settings import ARCHIVE_KEYS
from ottla.config.demotion_settings import DEMOTION_ENABLE
from ottla.config.resume_settings import RESUME_AT_LOG_START, RESUME_ROW
from ottla.config.topic_settings import (
    TOPIC_SETTINGS,
    settings_above_level,
)
from ottla.controller.recent_responses import RecentResponses
from ottla.controller.records import level_needed
from ottla.controller.snapshot import encode_snapshot
from ottla.controller.state import MetadataState
from ottla.model.dead_letters import AUTHOR_KEYS
from ottla.model.deleted_topics import DeletedTopics
from ottla.model.errors import PolicyViolationError
from ottla.model.image import ClusterImage
from ottla.model.metadata_levels import (
    ARCHIVE,
    DEAD_LETTER_AUTHORS,
    DEMOTIONS,
    FIRST_LEVEL,
    KEPT_JOBS,
    METADATA_FEATURE,
    MISSED_RECORDS,
    VERSIONS,
)
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.replacing import replace
from ottla.v1.metadata_record_pb2 import MetadataSnapshot

_NOT_RESTORED = ("archive_changed", "cluster_archive_changed")
"""No restore uses the source's archive, so a command may ignore what it does not know of it."""


def exported_snapshot(state: MetadataState, level_max: int) -> bytes:
    """Return a snapshot of at most ``level_max``, or raise :exc:`PolicyViolationError`.

    Released commands would answer ``UnsupportedVersionError`` with advice to upgrade the brokers.
    """
    # No restore uses these two.
    image = replace(state.image, deleted_topics=DeletedTopics(), server_plan=None)
    state = replace(state, image=image)
    if image.metadata_level <= level_max:
        return encode_snapshot(state, RecentResponses())
    lowered = replace(state, feature_levels={**state.feature_levels, METADATA_FEATURE: level_max})
    snapshot = MetadataSnapshot.FromString(encode_snapshot(lowered, RecentResponses()))
    used, kept = list(_features_of(image)), []
    for record in snapshot.records:
        kind = record.WhichOneof("kind")
        if kind == "broker_demotion_changed":
            continue  # A restored cluster has other machines.
        if kind not in _NOT_RESTORED:
            used.append((level_needed(record), f"metadata records of type {kind}"))
        if kind not in _NOT_RESTORED or level_max >= ARCHIVE:
            kept.append(record)
    level, feature = max(used)
    if level > level_max:
        raise PolicyViolationError(
            f"the cluster uses {feature}, which this version of the backup command does not "
            f"support; upgrade the command to Ottla {VERSIONS[image.metadata_level]} or later"
        )
    return MetadataSnapshot(
        metadata_offset=snapshot.metadata_offset, version=snapshot.version, records=kept
    ).SerializeToString(deterministic=True)


def _features_of(image: ClusterImage) -> Iterator[tuple[int, str]]:
    """Yield the features in use that the types of the records do not reveal, with their levels."""
    partitions = (each for topic in image.topics.values() for each in topic.partitions)
    defaults = {key for configs in image.broker_configs.values() for key in configs}
    if any(each.archive and not each.archive.is_empty for each in partitions) or any(
        TOPIC_SETTINGS[key].synonym in defaults for key in ARCHIVE_KEYS
    ):
        yield ARCHIVE, "the archive"
    topic_keys = {key for topic in image.topics.values() for key in topic.configs}
    for row in settings_above_level(FIRST_LEVEL):
        if row.key in topic_keys or row.synonym in defaults:
            yield row.metadata_level, f"the topic setting {row.key}"
    if DEMOTION_ENABLE in defaults:
        yield DEMOTIONS, f"the setting {DEMOTION_ENABLE}"
    group_keys = {key for configs in image.group_configs.values() for key in configs}
    if RESUME_AT_LOG_START in group_keys or RESUME_ROW.key in defaults:
        yield MISSED_RECORDS, f"the setting {RESUME_ROW.key}"
    if KEEP_UNFINISHED in group_keys:
        yield KEPT_JOBS, KEEP_UNFINISHED
    if not group_keys.isdisjoint(AUTHOR_KEYS.values()):
        yield DEAD_LETTER_AUTHORS, "access control for dead letters"
