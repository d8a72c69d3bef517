"""Decides leaders' proposals to change the in-sync replicas (AlterPartition, KIP-497).

A partition's leader knows which followers keep up, but only the controller can order ISR changes
and elections. So the leader proposes the set that it wants, at the partition epoch that it knows.
If the partition has changed since, the proposal is rejected, and the leader decides again after it
sees the change.

A joining broker must be electable, with the broker epoch in which the leader saw it catch up
(KIP-903). Otherwise a broker that has since restarted or lost its disk could join because of data
that it no longer has. Existing members are not rechecked: when one is fenced or registers again, it
leaves the set and the partition epoch rises. A stopping broker may join only where too few
electable ones are in sync, as when all disks are full.

A leader proposes for all its partitions together, and each is decided separately. Proposing the
current set is allowed: it raises the partition epoch, which voids any earlier proposal that is
still in flight.
"""

from collections import Counter
from collections.abc import Mapping

from ottla.controller import records
from ottla.controller.brokers import registered_broker
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.elections import available_brokers, settled
from ottla.controller.requests import (
    AlterPartition,
    AlterPartitions,
    PartitionResult,
    ProposedMember,
)
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules
from ottla.model.errors import (
    FencedLeaderEpochError,
    IneligibleReplicaError,
    InvalidRequestError,
    InvalidUpdateVersionError,
    OttlaError,
    UnknownTopicIdError,
)
from ottla.model.ids import BrokerId, PartitionEpoch, TopicPartition
from ottla.model.image import BrokerImage, PartitionImage, TopicImage
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.replacing import replace
from ottla.model.topic_names import no_partition_error


def alter_partitions(
    state: MetadataState, request: AlterPartitions, *, rules: ElectionRules
) -> Decision[tuple[PartitionResult, ...]]:
    """Decide on the in-sync sets that a leader proposes."""
    registered_broker(state, request.broker_id, request.broker_epoch)
    check_partition_count(len(request.partitions))
    counts = Counter((requested.topic_id, requested.partition) for requested in request.partitions)
    image = state.image
    available = available_brokers(image)
    results: list[PartitionResult] = []
    steps: list[Step] = []
    for requested in request.partitions:
        topic_partition = TopicPartition(
            image.topic_names.get(requested.topic_id, ""), requested.partition
        )
        try:
            if counts[requested.topic_id, requested.partition] > 1:
                raise InvalidRequestError(f"the request has {topic_partition} more than once")
            topic, before = _find(state, requested)
            _check_proposal(topic_partition, before, requested, leader=request.broker_id)
            is_short = not before.commits_with(
                available.electable, rules.of(topic).min_insync_replicas
            )
            _check_newcomers(
                topic_partition, before, requested.isr, image.brokers, admits_stopping=is_short
            )
        except OttlaError as error:
            results.append(PartitionResult(topic_partition=topic_partition, error=error))
            continue
        members = {member.broker_id for member in requested.isr}
        wanted = replace(
            before,
            in_sync_replicas=tuple(r for r in before.replicas if r in members),
            indexing_replicas=requested.indexing_replicas,
        )
        after = settled(before, wanted, available=available, rules=rules.of(topic))
        if after is before:
            # Proposing the set that there is withdraws what was proposed before on this epoch.
            after = replace(before, partition_epoch=PartitionEpoch(before.partition_epoch + 1))
        results.append(PartitionResult(topic_partition=topic_partition))
        steps.append((records.partition_changed(topic.topic_id, requested.partition, after),))
    return decided(state, tuple(results), *steps)


def check_partition_count(count: int) -> None:
    """Raise :exc:`InvalidRequestError` if a request is about more partitions than one may be."""
    if count > PARTITIONS_PER_REQUEST_MAX:
        raise InvalidRequestError(
            f"a request for {count} partitions is too large; specify at most "
            f"{PARTITIONS_PER_REQUEST_MAX} at a time"
        )


def _find(state: MetadataState, requested: AlterPartition) -> tuple[TopicImage, PartitionImage]:
    name = state.image.topic_names.get(requested.topic_id)
    if name is None:
        raise UnknownTopicIdError(f"there is no topic with id {requested.topic_id}")
    topic = state.image.topics[name]
    if not 0 <= requested.partition < len(topic.partitions):
        raise no_partition_error(name, requested.partition, len(topic.partitions))
    return topic, topic.partitions[requested.partition]


def _check_proposal(
    name: TopicPartition, partition: PartitionImage, requested: AlterPartition, *, leader: BrokerId
) -> None:
    """Check that the leader proposes, for the partition as it is now, something that can be."""
    if partition.leader != leader or partition.leader_epoch != requested.leader_epoch:
        raise FencedLeaderEpochError(
            f"broker {leader} proposed a change in leader epoch {requested.leader_epoch} of "
            f"{name}, but broker {partition.leader} leads it in epoch {partition.leader_epoch}"
        )
    if partition.partition_epoch != requested.partition_epoch:
        raise InvalidUpdateVersionError(
            f"{name} is at partition epoch {partition.partition_epoch}, but the proposal was made "
            f"at {requested.partition_epoch}; propose again with current metadata"
        )
    members = [member.broker_id for member in requested.isr]
    if len(set(members)) != len(members) or not set(members).issubset(partition.replicas):
        raise InvalidRequestError(
            f"{members} cannot be the in-sync replicas of {name}: its replicas are "
            f"{list(partition.replicas)}"
        )
    if leader not in members:
        raise InvalidRequestError(
            f"{members} cannot be the in-sync replicas of {name}: its leader {leader} is missing"
        )


def _check_newcomers(
    name: TopicPartition,
    partition: PartitionImage,
    proposed: tuple[ProposedMember, ...],
    brokers: Mapping[BrokerId, BrokerImage],
    *,
    admits_stopping: bool,
) -> None:
    for member in proposed:
        if member.broker_id in partition.in_sync_replicas:
            continue
        broker = brokers.get(member.broker_id)
        if broker is None or broker.broker_epoch != member.broker_epoch:
            present = "not registered" if broker is None else f"at epoch {broker.broker_epoch}"
            raise IneligibleReplicaError(
                f"broker {member.broker_id} cannot join the in-sync set of {name} with broker "
                f"epoch {member.broker_epoch}: it is {present}"
            )
        if broker.fenced or (broker.shutting_down and not admits_stopping):
            raise IneligibleReplicaError(
                f"broker {member.broker_id} cannot join the in-sync set of {name}: it is "
                f"{'fenced' if broker.fenced else 'shutting down'}"
            )
