"""What a cluster lacks to survive the loss of any broker: voters, replicas and settings.

Pure functions of the cluster's state, so a command that was interrupted finds what is left.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from ottla.controller.elections import available_brokers
from ottla.controller.rings import machine_of
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import REPLICAS_FOR_FAILOVER, REPLICAS_IN_SYNC_FOR_FAILOVER
from ottla.model.topic_names import INTERNAL_TOPICS

REPLICATION_FACTOR_KEY: Final = "default.replication.factor"
MIN_INSYNC_KEY: Final = "min.insync.replicas"

_NEEDED: Final = {
    REPLICATION_FACTOR_KEY: REPLICAS_FOR_FAILOVER,
    MIN_INSYNC_KEY: REPLICAS_IN_SYNC_FOR_FAILOVER,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Growth:
    """The changes besides the replicas."""

    voters_before: Sequence[int]
    voters: Sequence[int]
    defaults: Mapping[str, tuple[int, int]]
    """The broker settings to raise for all brokers: the lowest value now, and the new one."""
    internal_topics: Sequence[str]
    """The internal topics that were created with too few replicas, and therefore set a lower
    ``min.insync.replicas``."""
    kept_topics: Sequence[str]
    """A user set a lower ``min.insync.replicas`` for these, which stays."""

    @property
    def is_empty(self) -> bool:
        """Whether there is nothing to change."""
        return self.voters == self.voters_before and not self.defaults and not self.internal_topics


def usable_brokers(image: ClusterImage) -> list[BrokerId]:
    """Return the brokers that are serving and not draining."""
    return sorted(b for b in available_brokers(image).electable if not image.brokers[b].draining)


def plan_growth(
    image: ClusterImage,
    *,
    voters: Collection[int],
    broker_settings: Collection[Mapping[str, int]],
    topic_min_insync: Mapping[str, int],
) -> Growth:
    """Return the changes; ``topic_min_insync`` has only the values that topics set themselves."""
    defaults = {}
    for key, needed in _NEEDED.items():
        values = [settings[key] for settings in broker_settings]
        if min(values) < needed:
            defaults[key] = min(values), needed
    low = sorted(name for name, own in topic_min_insync.items() if own < _NEEDED[MIN_INSYNC_KEY])
    return Growth(
        voters_before=sorted(voters),
        voters=_with_more_voters(image, voters, REPLICAS_FOR_FAILOVER),
        defaults=defaults,
        internal_topics=[name for name in low if name in INTERNAL_TOPICS],
        kept_topics=[name for name in low if name not in INTERNAL_TOPICS],
    )


def short_of_in_sync_replicas(image: ClusterImage) -> list[TopicPartition]:
    """Return the partitions that would reject writes if ``min.insync.replicas`` were raised."""
    return [
        TopicPartition(topic.name, number)
        for topic in image.topics.values()
        for number, partition in enumerate(topic.partitions)
        if len(partition.in_sync_replicas) < partition.min_insync_needed(_NEEDED[MIN_INSYNC_KEY])
    ]


def voters_without(image: ClusterImage, voters: Collection[int], leaving: int) -> list[int] | None:
    """Return as many voters, with another in place of a draining one; ``None`` if there is none."""
    if set(usable_brokers(image)) <= set(voters):
        return None
    staying = set(voters) - {leaving}
    return _with_more_voters(image, staying, len(voters))


def _with_more_voters(image: ClusterImage, voters: Collection[int], count: int) -> list[int]:
    """Add the brokers whose racks and machines have the fewest voters."""
    chosen = set(voters)
    machines = {broker_id: machine_of(broker) for broker_id, broker in image.brokers.items()}
    while len(chosen) < count:
        used = Counter(machine for broker_id, machine in machines.items() if broker_id in chosen)
        racks = Counter(rack for rack, _ in used.elements())
        *_, best = min(
            (racks[machines[broker_id][0]], used[machines[broker_id]], broker_id)
            for broker_id in usable_brokers(image)
            if broker_id not in chosen
        )
        chosen.add(best)
    return sorted(chosen)
