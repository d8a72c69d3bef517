"""Reassignments: move a partition to other brokers while it stays in use (KIP-455).

::

    replicas 1 2 3, to be 4 2 1           replicas 4 2 1 3   adding 4   removing 3
    4 has caught up and is in sync        replicas 4 2 1     no one eligible, 3 forgets it

During a reassignment, both the old and the new replicas belong to the partition. It is complete
once all added replicas are in sync and the remaining ones have as many in sync as before; the ISR
change that achieves this completes it in the same record
(:func:`~ottla.controller.elections.settled`). If the leader is removed, another replica takes over.

A new target replaces a reassignment in progress, and no target cancels it. Replicas that were only
being added then leave at once, unless no other replica is in sync, in which case the request is
rejected.
"""

from ottla.controller import records
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.elections import available_brokers, settled
from ottla.controller.in_sync_sets import check_partition_count
from ottla.controller.leaders import existing_partition
from ottla.controller.requests import PartitionResult, Reassign, Reassignment
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules
from ottla.model.errors import (
    InvalidReplicaAssignmentError,
    InvalidReplicationFactorError,
    InvalidRequestError,
    NoReassignmentError,
    OttlaError,
)
from ottla.model.image import PartitionImage
from ottla.model.replacing import replace


def reassign(
    state: MetadataState, request: Reassign, *, rules: ElectionRules
) -> Decision[tuple[PartitionResult, ...]]:
    """Decide who is to replicate partitions."""
    check_partition_count(len(request.partitions))
    names = [requested.topic_partition for requested in request.partitions]
    if len(set(names)) != len(names):
        raise InvalidRequestError("the request has a partition twice; specify it once")
    available = available_brokers(state.image)
    results: list[PartitionResult] = []
    steps: list[Step] = []
    for requested in request.partitions:
        name = requested.topic_partition
        try:
            before = existing_partition(state, name)
            wanted = _wanted(state, requested, before)
            if request.keeps_replication_factor:
                _check_replication_factor(requested, before)
        except OttlaError as error:
            results.append(PartitionResult(topic_partition=name, error=error))
            continue
        topic = state.image.topics[name.topic]
        after = settled(before, wanted, available=available, rules=rules.of(topic))
        results.append(PartitionResult(topic_partition=name))
        if after is not before:
            steps.append((records.partition_changed(topic.topic_id, name.partition, after),))
    return decided(state, tuple(results), *steps)


def _wanted(
    state: MetadataState, requested: Reassignment, before: PartitionImage
) -> PartitionImage:
    """Return the partition with the replicas that it has while it is reassigned."""
    name = requested.topic_partition
    original = tuple(r for r in before.replicas if r not in before.adding_replicas)
    target = requested.replicas
    if not target:
        if not before.adding_replicas and not before.removing_replicas:
            raise NoReassignmentError(f"{name} is not being reassigned: nothing to cancel")
        target = original
    else:
        _check_target(state, requested, original)
    adding = tuple(r for r in target if r not in original)
    removing = tuple(r for r in original if r not in target)
    replicas = (*target, *removing)
    in_sync = tuple(r for r in replicas if r in before.in_sync_replicas)
    holders = before.in_sync_replicas or before.eligible_leader_replicas
    if holders and not set(holders).intersection(replicas):
        raise InvalidReplicaAssignmentError(
            f"of the replicas of {name}, only {list(holders)} have all records, and they would be "
            "removed at once; wait until another replica is in sync"
        )
    return replace(
        before,
        replicas=replicas,
        in_sync_replicas=in_sync,
        adding_replicas=adding,
        removing_replicas=removing,
    )


def _check_replication_factor(requested: Reassignment, before: PartitionImage) -> None:
    present = len(before.replicas) - len(before.adding_replicas)
    if requested.replicas and len(requested.replicas) != present:
        raise InvalidReplicationFactorError(
            f"{requested.topic_partition} has {present} replicas and would have "
            f"{len(requested.replicas)}; specify the same number, or allow the replication factor "
            "to change"
        )


def _check_target(state: MetadataState, requested: Reassignment, original: tuple[int, ...]) -> None:
    name, target = requested.topic_partition, requested.replicas
    if len(set(target)) != len(target):
        raise InvalidReplicaAssignmentError(
            f"{list(target)} is not a valid replica list for {name}: a broker is listed twice"
        )
    for replica in target:
        broker = state.image.brokers.get(replica)
        if broker is None:
            raise InvalidReplicaAssignmentError(
                f"{list(target)} is not a valid replica list for {name}: broker {replica} is not "
                "registered"
            )
        if broker.draining and replica not in original:
            raise InvalidReplicaAssignmentError(
                f"{list(target)} is not a valid replica list for {name}: broker {replica} is "
                "draining and gets no new replicas"
            )
