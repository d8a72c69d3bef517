"""What the cluster's partitions depend on one broker for."""

from collections.abc import Iterable, Sequence

from msgspec import Struct

from ottla.client.admin.values import TopicDescription
from ottla.model.replica_health import is_under_replicated, required_replicas


class Duties(Struct, frozen=True):
    """Names of partitions, those of internal topics last."""

    leads: Sequence[str]
    follows: Sequence[str]
    """It is an in-sync follower, so writes wait for it."""
    lags: Sequence[str]
    """They are under-replicated without it."""


def duties_of(broker_id: int, topics: Iterable[TopicDescription]) -> Duties:
    """Return the partitions of a broker by its part in them."""
    leads, follows, lags = [], [], []
    for topic in sorted(topics, key=lambda each: each.is_internal):
        for partition in topic.partitions:
            name = f"{topic.name}-{partition.partition}"
            if partition.leader == broker_id:
                leads.append(name)
            elif broker_id in partition.in_sync_replicas:
                if partition.leader in partition.replicas:
                    follows.append(name)
            elif is_under_replicated(partition) and broker_id in required_replicas(partition):
                lags.append(name)
    return Duties(leads, follows, lags)
