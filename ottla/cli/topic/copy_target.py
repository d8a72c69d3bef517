"""Creates the target of ``ottla topic copy``, or checks that an existing one is as requested."""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.client.admin.admin import Admin
from ottla.client.admin.values import NewTopic, TopicDescription
from ottla.common.config.topic_settings import (
    KEY_INDEX,
    KEY_TTL,
    QUOTED_KEYS,
    canonical_values,
    has_key_index,
)
from ottla.model.administration import ConfigChange, ConfigEntry, ConfigResource, ConfigSource
from ottla.model.errors import UnknownTopicOrPartitionError
from ottla.model.wording import counted

_INHERITED: Final = (
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    QUOTED_KEYS.key,
    "retention.bytes",
    "retention.ms",
)
"""What decides which records a topic accepts and keeps. Others may conflict with an index."""


class WantedTarget(Struct, frozen=True, kw_only=True):
    """What the user has specified; a number is ``None`` if it is to be the source's."""

    name: str
    partitions: int | None
    replication_factor: int | None
    configs: Mapping[str, str]


class Target(Struct, frozen=True):
    """A topic, and the values of all its settings."""

    topic: TopicDescription
    settings: Mapping[str, str]
    is_new: bool

    @property
    def needs_keys(self) -> bool:
        """Whether it rejects records without a key."""
        return has_key_index(self.settings) or "compact" in self.settings["cleanup.policy"]


async def open_target(admin: Admin, source: TopicDescription, wanted: WantedTarget) -> Target:
    """Return the target, which is created if it does not exist."""
    is_new = False
    try:
        await admin.describe_topics([wanted.name])
    except UnknownTopicOrPartitionError:
        await _create(admin, source, wanted)
        is_new = True
    (topic,) = await admin.describe_topics([wanted.name])
    settings = {each.key: each.value for each in await _settings(admin, wanted.name)}
    differences = [
        f"{key}={settings.get(key, 'its default')}, not {value}"
        for key, value in canonical_values(wanted.configs).items()
        if settings.get(key) != value
    ]
    if wanted.partitions not in (None, count := len(topic.partitions)):
        differences.append(f"{counted(count, 'partition')}, not {wanted.partitions}")
    if differences:
        raise CommandError(
            f"topic {wanted.name} exists with {differences[0]}; specify a new topic, or omit that "
            "option"
        )
    if not is_new and QUOTED_KEYS.key not in wanted.configs:
        await _pass_on_mark(admin, source.name, wanted.name, settings)
    return Target(topic, settings, is_new)


async def _create(admin: Admin, source: TopicDescription, wanted: WantedTarget) -> None:
    is_indexed = canonical_values(wanted.configs).get(KEY_INDEX.key) == "true"
    inherited = {
        each.key: each.value
        for each in await _settings(admin, source.name)
        if each.source is ConfigSource.DYNAMIC_TOPIC_CONFIG or each.key == "cleanup.policy"
        if each.key in _INHERITED or (is_indexed and each.key == KEY_TTL.key)
    }
    first = source.partitions[0]
    topic = NewTopic(
        wanted.name,
        wanted.partitions or len(source.partitions),
        wanted.replication_factor or len(first.replicas) - len(first.adding_replicas),
        {**inherited, **wanted.configs},
    )
    await admin.create_topics([topic])
    settings = ", ".join(map("=".join, sorted(topic.configs.items())))
    say(f"Created topic {topic.name} with {counted(topic.partitions, 'partition')} and {settings}.")


async def _pass_on_mark(admin: Admin, source: str, name: str, settings: Mapping[str, str]) -> None:
    """Mark an existing target if the copy may bring quoted keys."""
    key = QUOTED_KEYS.key
    is_marked = any(
        (each.key, each.value) == (key, "true") for each in await _settings(admin, source)
    )
    if is_marked and settings.get(key) != "true":
        await admin.alter_configs({ConfigResource.topic(name): [ConfigChange(key, "true")]})
        say(f"Set {key}=true on topic {name}, as on {source}.")


async def _settings(admin: Admin, name: str) -> list[ConfigEntry]:
    resource = ConfigResource.topic(name)
    return (await admin.describe_configs([resource]))[resource]
