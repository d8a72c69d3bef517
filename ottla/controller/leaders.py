"""Leader elections on request: preferred or unclean.

A partition's first replica is its *preferred leader*, and placement spreads those evenly. After
brokers restart, others lead their partitions, and the load is uneven until the preferred leaders
are elected again. :func:`imbalanced` finds the partitions where that is possible, for automatic
balancing.

An *unclean* election elects a replica that may lack acknowledged records, which are then lost. An
operator requests it for a partition whose holders are all permanently gone, and the most complete
of the reported logs is chosen. Or the operator names the leader, even if there is one, to choose
between two replicas that differ in committed records.
"""

from collections.abc import Iterator

from ottla.controller import records
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.elections import Available, available_brokers, led_uncleanly, settled
from ottla.controller.in_sync_sets import check_partition_count
from ottla.controller.log_reports import LogReports, Reports, led_by_decision
from ottla.controller.requests import ElectLeaders, PartitionResult
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules, TopicRules
from ottla.model.errors import (
    ElectionNotNeededError,
    EligibleLeadersNotAvailableError,
    InvalidRequestError,
    OttlaError,
    PreferredLeaderNotAvailableError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import PartitionImage
from ottla.model.replacing import replace


def elect_leaders(
    state: MetadataState, request: ElectLeaders, *, rules: ElectionRules, reports: LogReports
) -> Decision[tuple[PartitionResult, ...]]:
    """Elect leaders on request."""
    requested = request.partitions
    if request.leader is not None and (requested is None or not request.unclean):
        raise InvalidRequestError(
            "a leader can be specified only in an unclean election of specific partitions"
        )
    if requested is not None:
        check_partition_count(len(requested))
        if len(set(requested)) != len(requested):
            raise InvalidRequestError("the request has a partition twice; specify it once")
    available = available_brokers(state.image)
    results: list[PartitionResult] = []
    steps: list[Step] = []
    for name in _all_partitions(state) if requested is None else requested:
        try:
            before = existing_partition(state, name)
            topic = state.image.topics[name.topic]
            if request.unclean:
                reported = reports.of(topic.topic_id, name.partition, before, state.image.brokers)
                if request.leader is not None:
                    after = _elect_named(name, before, request.leader, available)
                else:
                    after = _elect_any(name, before, reported, available, rules.of(topic))
            else:
                after = _elect_preferred(name, before, available, rules.of(topic))
        except ElectionNotNeededError as error:
            if requested is not None:
                results.append(PartitionResult(topic_partition=name, error=error))
            continue
        except OttlaError as error:
            results.append(PartitionResult(topic_partition=name, error=error))
            continue
        results.append(PartitionResult(topic_partition=name))
        steps.append((records.partition_changed(topic.topic_id, name.partition, after),))
    return decided(state, tuple(results), *steps)


def imbalanced(state: MetadataState) -> tuple[TopicPartition, ...]:
    """Return the partitions that their preferred leader could lead, and another one leads.

    Those without a leader are not among them: an election is not what they wait for.
    """
    healthy = available_brokers(state.image).healthy
    return tuple(
        TopicPartition(topic.name, number)
        for topic in state.image.topics.values()
        for number, partition in enumerate(topic.partitions)
        if partition.leader not in (partition.replicas[0], NO_BROKER)
        and partition.replicas[0] in partition.in_sync_replicas
        and partition.replicas[0] not in partition.indexing_replicas
        and partition.replicas[0] in healthy
    )


def existing_partition(state: MetadataState, name: TopicPartition) -> PartitionImage:
    """Return a partition; raises :exc:`UnknownTopicOrPartitionError` if it does not exist."""
    partition = state.image.partition(name)
    if partition is None:
        raise UnknownTopicOrPartitionError(f"there is no partition {name}")
    return partition


def _all_partitions(state: MetadataState) -> Iterator[TopicPartition]:
    for topic in state.image.topics.values():
        for number in range(len(topic.partitions)):
            yield TopicPartition(topic.name, number)


def _elect_preferred(
    name: TopicPartition, before: PartitionImage, available: Available, rules: TopicRules
) -> PartitionImage:
    preferred = before.replicas[0]
    if before.leader == preferred:
        raise ElectionNotNeededError(f"{name} is already led by its preferred leader {preferred}")
    if before.leader == NO_BROKER:
        raise PreferredLeaderNotAvailableError(
            f"{name} has no leader: the controller has not yet determined which replica has all "
            "records; `ottla cluster status` shows which brokers it is waiting for"
        )
    after = settled(before, replace(before, leader=preferred), available=available, rules=rules)
    if after.leader != preferred:
        reason = "is unavailable"
        if preferred in available.demoted:
            reason = "is demoted"
        elif preferred not in before.in_sync_replicas:
            reason = "is not in sync"
        elif preferred in before.indexing_replicas:
            reason = "is still building its key index"
        raise PreferredLeaderNotAvailableError(
            f"the preferred leader {preferred} of {name} {reason}; it can lead once it is "
            "available and has caught up"
        )
    return after


def _elect_named(
    name: TopicPartition, before: PartitionImage, leader: BrokerId, available: Available
) -> PartitionImage:
    if leader not in before.replicas or leader not in available.electable:
        reason = (
            "is unavailable" if leader in before.replicas else "is not a replica of the partition"
        )
        raise EligibleLeadersNotAvailableError(f"broker {leader} cannot lead {name}: it {reason}")
    return led_uncleanly(before, leader)


def _elect_any(
    name: TopicPartition,
    before: PartitionImage,
    reports: Reports,
    available: Available,
    rules: TopicRules,
) -> PartitionImage:
    if before.leader != NO_BROKER:
        raise ElectionNotNeededError(f"{name} is already led by broker {before.leader}")
    after = settled(before, before, available=available, rules=rules)
    if after.leader == NO_BROKER:
        after = led_by_decision(before, reports, available, rules)
    if after.leader == NO_BROKER:
        raise EligibleLeadersNotAvailableError(
            f"none of the replicas {list(before.replicas)} of {name} is available; start one of "
            "them"
        )
    return after
