"""What is wrong in a cluster, why, and what to do about it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from ottla.client.admin.values import ClusterDescription, PartitionDescription, TopicDescription
from ottla.model.administration import BrokerDescription
from ottla.model.ids import NO_BROKER


class Trouble(NamedTuple):
    """One thing that is wrong."""

    what: str
    """A sentence, with its reason."""
    advice: str
    topics: Sequence[str] = ()
    """Those that suffer."""


def is_out_of_sync(partition: PartitionDescription) -> bool:
    """Return whether a partition lacks a replica that it should have."""
    return bool(_missing(partition))


def troubles_of(
    cluster: ClusterDescription,
    described: Sequence[BrokerDescription],
    topics: Sequence[TopicDescription],
) -> list[Trouble]:
    """Return what is wrong, the worst first."""
    away = {each.broker_id for each in cluster.brokers if each.is_fenced}
    found = []
    if cluster.controller_id == NO_BROKER:
        found.append(
            Trouble(
                "There is no controller: no majority of the voters is connected.",
                "Start those that are stopped.",
            )
        )
    found += _without_leader(topics, away)
    found += [
        Trouble(f"Broker {broker.broker_id}: {directory.error}.", "")
        for broker in described
        for directory in broker.log_directories
        if directory.error is not None
    ]
    found += [
        Trouble(
            f"Broker {number} is not serving: it has stopped, or is cut off.",
            f"Start it. If it is gone for good: ottla cluster remove {number}.",
        )
        for number in sorted(away - {each.broker_id for each in described if each.has_stalled_disk})
    ]
    return found + _out_of_sync(topics, away)


def _without_leader(topics: Sequence[TopicDescription], away: set[int]) -> list[Trouble]:
    """Sum partitions up by the brokers that could lead them."""
    groups: dict[tuple[int, ...], dict[str, int]] = defaultdict(lambda: defaultdict(int))
    for topic in topics:
        for part in topic.partitions:
            if part.leader == NO_BROKER:
                holders = sorted({*part.in_sync_replicas, *part.eligible_leader_replicas})
                groups[tuple(holders or part.replicas)][topic.name] += 1
    return [
        Trouble(
            f"{_count(counts)} without a leader, neither written nor read: "
            f"{_brokers(holders)} {'has' if len(holders) == 1 else 'have'} all records and "
            f"{'cannot lead' if not away.intersection(holders) else 'cannot be reached'}.",
            "Start what is stopped. If its data is lost: ottla cluster elect-leaders --unclean.",
            sorted(counts),
        )
        for holders, counts in groups.items()
    ]


def _out_of_sync(topics: Sequence[TopicDescription], away: set[int]) -> list[Trouble]:
    """Sum partitions up by the brokers whose copies are missing."""
    groups: dict[tuple[int, ...], dict[str, int]] = defaultdict(lambda: defaultdict(int))
    for topic in topics:
        for part in topic.partitions:
            if part.leader != NO_BROKER and (missing := _missing(part)):
                groups[missing][topic.name] += 1
    return [
        Trouble(
            f"{_count(counts)} with a copy out of sync on {_brokers(missing)}.",
            "It is made complete once the broker serves again."
            if away.intersection(missing)
            else "It is being made complete. If that lasts, the broker's disk or network is slow.",
            sorted(counts),
        )
        for missing, counts in groups.items()
    ]


def _missing(partition: PartitionDescription) -> tuple[int, ...]:
    # Those that a reassignment is only bringing are not missed yet.
    wanted = set(partition.replicas) - set(partition.adding_replicas)
    return tuple(sorted(wanted - set(partition.in_sync_replicas)))


def _count(partitions: dict[str, int]) -> str:
    count = sum(partitions.values())
    return f"{count:,} partition{'' if count == 1 else 's'}"


def _brokers(numbers: Sequence[int]) -> str:
    *others, last = map(str, numbers)
    return f"brokers {', '.join(others)} and {last}" if others else f"broker {last}"
