"""Finds the topics that were restored from those of an erasure, and keep their records."""

from collections.abc import Collection, Sequence

from ottla.cli.output import say
from ottla.client.admin.admin import Admin
from ottla.common.config.lineage import INTERIM_PREFIX, Lineage
from ottla.common.config.topic_settings import RESTORE_SOURCE
from ottla.model.administration import ConfigResource
from ottla.model.errors import TopicAuthorizationError, UnknownTopicOrPartitionError
from ottla.model.wording import named


async def warn_of_restored_copies(admin: Admin, names: Collection[str]) -> None:
    """Name the other topics with a source of one of these names, as far as they are visible."""
    others = [it for it in await admin.list_topics() if it not in names]
    sources = await _sources(admin, [it for it in others if not it.startswith(INTERIM_PREFIX)])
    if copies := sorted(name for name, its in sources.items() if not its.names.isdisjoint(names)):
        say(
            f"warning: topics that were restored from these keep their records: {named(copies)}; "
            "name them too, or delete them"
        )


async def _sources(admin: Admin, names: Sequence[str]) -> dict[str, Lineage]:
    if not names:
        return {}
    try:
        resources = map(ConfigResource.topic, names)
        found = await admin.describe_configs(resources, keys=[RESTORE_SOURCE.key])
    except TopicAuthorizationError, UnknownTopicOrPartitionError:  # One fails the whole request.
        if not (half := len(names) // 2):
            return {}
        return await _sources(admin, names[:half]) | await _sources(admin, names[half:])
    return {it.name: Lineage.parse(entry.value or "") for it in found for entry in found[it]}
