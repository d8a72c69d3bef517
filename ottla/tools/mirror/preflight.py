"""Says, before anything is created, what cannot be copied and whether the data fits."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct

from ottla.client.admin.values import NewTopic
from ottla.common.config.topic_settings import MAX_TOPIC_BYTES, MIRROR_SOURCE, TOPIC_SETTINGS
from ottla.model.administration import ConfigResource
from ottla.model.errors import OttlaError
from ottla.model.wording import as_size, counted, named
from ottla.tools.mirror.leftovers import leftovers
from ottla.tools.mirror.namesakes import compare_namesakes
from ottla.tools.mirror.settings import Selection, settings_of_copy, why_omitted
from ottla.tools.mirror.source import Source, SourceCluster
from ottla.tools.mirror.target import Target

_COMPARED: Final = {
    MAX_TOPIC_BYTES: "at which size producers are rejected",
    "min.insync.replicas": "how many replicas a write with acks=all needs",
    "unclean.leader.election.enable": "whether a replica that lacks records may lead",
}
"""The settings for which a copy may take this cluster's default, and what each decides."""


class Preflight(Struct, kw_only=True):
    """What a mirror would do."""

    topics: Sequence[str] = ()
    partitions: int = 0
    needed_bytes: int | None = None
    """The space for all replicas of the copies that do not exist yet; ``None`` if the source does
    not say.
    """
    tiered: list[str] = []
    """The new topics whose archived records ``needed_bytes`` lacks."""
    free_bytes: int = 0
    warnings: list[str] = []
    errors: list[str] = []
    """The errors that keep the mirror from starting."""

    @property
    def summary(self) -> str:
        """One line for people."""
        size = "the source does not tell their size"
        if self.needed_bytes is not None:
            size = f"new copies need {as_size(self.needed_bytes)} with their replicas"
            size += ", and an unknown amount for tiered topics" if self.tiered else ""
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
    others = sorted(existing.keys() & cluster.topics.keys() - set(names))
    namesakes = await compare_namesakes(target, source, cluster, {n: existing[n] for n in others})
    found.warnings += [*namesakes.blockers.values(), *namesakes.notes]
    found.warnings += why_omitted(n for n in cluster.topics if not selection.has_topic(n))
    found.warnings += [
        f"no topic that the user may describe at the source matches {each.pattern!r} yet"
        for each in selection.topics
        if not any(map(each.fullmatch, cluster.topics))
    ]
    found.topics = names
    found.partitions = sum(len(cluster.topics[name].places) for name in names)
    defaults = await _defaults_here(target, here.brokers[0].broker_id, found)
    new = set(names) - set(existing)
    replicas = await _check_topics(target, source, cluster, new, defaults=defaults, found=found)
    with suppress(OttlaError):  # The mirror reports that itself.
        await source.groups()
    found.warnings += await leftovers(target, source, cluster, names)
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
        found.warnings.append(
            "the data does not fit on the brokers' disks, unless this cluster archives it or "
            "retention deletes it; add disks, or select fewer topics"
        )
    return found


async def _defaults_here(target: Target, broker_id: int, found: Preflight) -> dict[str, str]:
    """Return the values that copies get for :data:`_COMPARED`."""
    keys = {TOPIC_SETTINGS[key].synonym: key for key in _COMPARED}
    try:
        described = await target.admin.describe_configs(
            [ConfigResource.broker(broker_id)], keys=keys
        )
    except OttlaError as error:
        found.warnings.append(f"cannot compare this cluster's defaults with the source's: {error}")
        return {}
    return {keys[each.key]: each.value for its in described.values() for each in its}


async def _check_topics(
    target: Target,
    source: Source,
    cluster: SourceCluster,
    new: set[str],
    *,
    defaults: Mapping[str, str],
    found: Preflight,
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
        values = {each.key: each.value for each in listed}
        for key, value in defaults.items():
            if value != (before := values.get(key, TOPIC_SETTINGS[key].default)):
                text = f"{key} is {value} in this cluster and {before} at the source"
                left_out[f"{text}, and decides {_COMPARED[key]}"].append(name)
        if name in new:
            found.tiered += [name] if settings.is_tiered else []
            configs = {**settings.copied, MIRROR_SOURCE.key: source.address}
            wanted.append(NewTopic(name, len(cluster.topics[name].places), configs=configs))
    found.warnings += [f"{named(names)}: {text}" for text, names in left_out.items()]
    if found.tiered:
        found.warnings.append(
            f"{named(found.tiered)}: the size is unknown, because the source reports only what is "
            "on its brokers' disks; the records in its archive or tiered storage are copied too"
        )
    try:
        accepted = await target.admin.create_topics(wanted, validate_only=True) if wanted else []
    except OttlaError as error:
        found.warnings.append(f"not every topic can be created: {error}")
        return dict.fromkeys(new, 1)
    return {each.name: each.replication_factor for each in accepted}
