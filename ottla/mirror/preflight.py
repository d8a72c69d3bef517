"""Says, before anything is created, what cannot be copied and whether the data fits."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from msgspec import Struct

from ottla.client.admin.values import NewTopic
from ottla.config.topic_settings import MIRROR_SOURCE
from ottla.mirror.settings import Selection, settings_of_copy
from ottla.mirror.source import Source, SourceCluster
from ottla.mirror.status import why_not_written
from ottla.mirror.target import Target
from ottla.model.errors import OttlaError
from ottla.model.wording import as_size, counted, named


class Preflight(Struct, kw_only=True):
    """What a mirror would do."""

    topics: Sequence[str] = ()
    partitions: int = 0
    needed_bytes: int | None = None
    """For all replicas of the copies that do not exist yet; ``None`` if the source does not say."""
    free_bytes: int = 0
    warnings: list[str] = []
    errors: list[str] = []
    """The mirror does not start with any."""

    @property
    def summary(self) -> str:
        """One line for people."""
        size = "the source does not tell their size"
        if self.needed_bytes is not None:
            size = f"new copies need {as_size(self.needed_bytes)} with their replicas"
        return (
            f"{counted(len(self.topics), 'topic')} with {counted(self.partitions, 'partition')}; "
            f"{size}, and {as_size(self.free_bytes)} is free"
        )


async def preflight(target: Target, source: Source, selection: Selection) -> Preflight:
    """Compare the clusters, and change neither."""
    cluster, found = await source.describe(), Preflight()
    here = await target.admin.describe_cluster()
    if cluster.cluster_id == here.cluster_id:
        found.errors.append(f"{source.address} is this cluster; specify the other one")
        return found
    existing, names = await target.topics(selection.has_topic), []
    for name in sorted(filter(selection.has_topic, cluster.topics)):
        copy = existing.get(name)
        if name not in existing or (copy and copy.origin.cluster_id == cluster.cluster_id):
            names.append(name)
        else:
            found.warnings.append(why_not_written(name, copy))
    found.warnings += [
        f"no topic that the user may describe at the source matches {each.pattern!r} yet"
        for each in selection.topics
        if not any(map(each.fullmatch, cluster.topics))
    ]
    found.topics = names
    found.partitions = sum(len(cluster.topics[name].places) for name in names)
    replicas = await _check_topics(target, source, cluster, set(names) - set(existing), found)
    for broker in here.brokers:
        try:
            described = await target.admin.describe_broker(broker.broker_id, with_partitions=False)
        except OttlaError as error:
            found.warnings.append(f"broker {broker.broker_id} is not counted: {error}")
        else:
            found.free_bytes += sum(each.usable_bytes for each in described.log_directories)
    try:
        sizes = await source.sizes()
    except OttlaError as error:
        found.warnings.append(f"cannot tell whether the data fits: {error}")
        return found
    found.needed_bytes = sum(size * replicas.get(each.topic, 0) for each, size in sizes.items())
    if found.needed_bytes > found.free_bytes > 0:
        found.errors.append("the data does not fit; add disks, or select fewer topics")
    return found


async def _check_topics(
    target: Target, source: Source, cluster: SourceCluster, new: set[str], found: Preflight
) -> dict[str, int]:
    """Return the replication factors of the ``new`` topics that this cluster would accept."""
    left_out: dict[str, list[str]] = defaultdict(list)
    wanted = []
    for name, listed in (await source.settings(found.topics) if found.topics else {}).items():
        if isinstance(listed, OttlaError):
            found.warnings.append(f"{name} is not copied until its settings can be read: {listed}")
            continue
        settings = settings_of_copy(listed)
        for setting, reason in settings.left_out.items():
            left_out[f"{setting} is not copied, because {reason}"].append(name)
        if name in new:
            configs = {**settings.copied, MIRROR_SOURCE.key: source.address}
            wanted.append(NewTopic(name, len(cluster.topics[name].places), configs=configs))
    found.warnings += [f"{named(names)}: {text}" for text, names in left_out.items()]
    try:
        accepted = await target.admin.create_topics(wanted, validate_only=True) if wanted else []
    except OttlaError as error:
        found.warnings.append(f"not every topic can be created: {error}")
        return dict.fromkeys(new, 1)
    return {each.name: each.replication_factor for each in accepted}
