"""Warnings about topic changes that lose records or separate the records of a key.

A user may have the right to alter a topic without the right to describe it or its settings. The
change is then made without a warning. If the topics cannot be read for another reason, that is the
warning.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.listed_configs import configs_of_existing
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import TopicDescription
from ottla.config.topic_setting import split_list
from ottla.model.administration import ConfigEntry, ConfigResource, ConfigSource, own_source
from ottla.model.errors import OttlaError, TopicAuthorizationError, UnknownTopicOrPartitionError
from ottla.model.wording import counted

POLICY: Final = "cleanup.policy"
DEFAULT_POLICY: Final = "log.cleanup.policy"
"""The broker setting for topics that have no policy of their own."""

NAMED_MAX: Final = 5


async def of_altering(
    admin: Admin,
    name: str,
    *,
    partitions: int | None,
    configs: Mapping[str, str],
    deleted_configs: Sequence[str],
) -> list[str]:
    """Return the warnings for ``ottla topic alter``."""
    if partitions is None and POLICY not in (*configs, *deleted_configs):
        return []
    try:
        policies = await _policies_of_topics_with_records(admin, [name])
    except OttlaError as error:
        return [_unchecked(error)]
    warnings = []
    for topic, policy in policies:
        after = configs.get(POLICY, policy.value)
        if POLICY in deleted_configs:
            after = await _default_policy(admin, topic) or policy.default_value
        warnings += _of_policy(f"topic {name}", policy.value, after)
    return warnings


async def of_default_policy(admin: Admin, after: str) -> list[str]:
    """Return the warnings for a new ``log.cleanup.policy``."""
    try:
        policies = await _policies_of_topics_with_records(admin, None)
    except OttlaError as error:
        return [_unchecked(error)]
    names_by_policy: dict[str, list[str]] = {}
    for topic, policy in policies:
        if policy.source is not ConfigSource.DYNAMIC_TOPIC_CONFIG:
            names_by_policy.setdefault(policy.value, []).append(topic.name)
    warnings = []
    for before, names in names_by_policy.items():
        shown = ", ".join(names[:NAMED_MAX]) + (", ..." if len(names) > NAMED_MAX else "")
        warnings += _of_policy(f"{counted(len(names), 'topic')} ({shown})", before, after)
    return warnings


async def of_reverting_default_policy(admin: Admin, resource: ConfigResource) -> list[str]:
    """Return the warnings for unsetting ``log.cleanup.policy`` of one broker, or of all.

    Brokers do not report the value that they started with, so each possible one gets a warning.
    """
    with suppress(OttlaError):  # then it may be set
        entries = (await admin.describe_configs([resource], keys=[DEFAULT_POLICY]))[resource]
        if not any(each.source is own_source(resource) for each in entries):
            return []
    return [
        f"if {DEFAULT_POLICY} reverts to {after}, {warning}"
        for after in ("delete", "compact")
        for warning in await of_default_policy(admin, after)
    ]


def _unchecked(error: OttlaError) -> str:
    return f"cannot check whether this change deletes records or separates those of a key: {error}"


async def _default_policy(admin: Admin, topic: TopicDescription) -> str | None:
    broker = ConfigResource.broker(topic.partitions[0].replicas[0])
    try:
        (entry,) = (await admin.describe_configs([broker], keys=[DEFAULT_POLICY]))[broker]
    except OttlaError:
        return None
    return entry.value


def _of_policy(subject: str, before: str, after: str) -> list[str]:
    added = set(split_list(after)) - set(split_list(before))
    warnings = []
    if "compact" in added:
        warnings.append(
            f"compacting {subject} permanently deletes every record without a key, and all but the "
            "latest record of each key. New records without a key are rejected."
        )
    if "delete" in added:
        warnings.append(
            f"retention.ms and retention.bytes will apply to {subject}: old records are "
            "permanently deleted, even the latest record of a key."
        )
    return warnings


async def _policies_of_topics_with_records(
    admin: Admin, names: Sequence[str] | None
) -> list[tuple[TopicDescription, ConfigEntry]]:
    try:
        described = await with_sizes(admin, await admin.describe_topics(names))
    except (TopicAuthorizationError, UnknownTopicOrPartitionError):
        return []
    topics = {ConfigResource.topic(each.name): each for each in described if _has_records(each)}
    configs = await configs_of_existing(
        admin, list(topics), keys=[POLICY], omitting=(TopicAuthorizationError,)
    )
    return [(topics[resource], entry) for resource, found in configs.items() for entry in found]


def _has_records(topic: TopicDescription) -> bool:
    """Return whether a topic has records, or may have: an offline partition reports no offsets."""
    return any(
        each.high_watermark < 0 or each.high_watermark > each.log_start_offset
        for each in topic.partitions
    )
