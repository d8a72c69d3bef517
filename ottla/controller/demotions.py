"""Demotes a broker, and reinstates it.

A *demoted* broker keeps replicating, but nothing waits for it: other replicas lead its partitions,
and it leaves their in-sync sets. It still leads where no other replica can, and is in sync where
fewer than two others are, or than ``min.insync.replicas`` (:mod:`ottla.controller.elections`). The
rule for commits does not change.

A demotion outlasts fencing and restarts. An operator's is ended only by an operator;
:mod:`ottla.controller.degradation` begins and ends the others.
"""

from ottla.controller import records
from ottla.controller.brokers import known_broker
from ottla.controller.decisions import Decision, decided
from ottla.controller.elections import available_brokers, settled
from ottla.controller.partition_steps import partition_steps
from ottla.controller.requests import SetDemotion
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules, TopicRules
from ottla.model.demotion import DemotionCause
from ottla.model.ids import NO_BROKER
from ottla.model.image import PartitionImage
from ottla.model.replacing import replace


def set_demotion(
    state: MetadataState, request: SetDemotion, *, rules: ElectionRules, wall_ms: int
) -> Decision[None]:
    """Decide whether a broker is demoted. It rejoins in-sync sets through their leaders."""
    broker, demotion = known_broker(state, request.broker_id), request.demotion
    before = broker.demotion
    is_operators = before is not None and before.cause is DemotionCause.OPERATOR
    if (request.is_automatic and is_operators) or before is demotion is None:
        return decided(state, None)
    available = available_brokers(state.image)
    if demotion is None:  # Where it is in sync, it relieves those that are still demoted.
        available = available._replace(demoted=available.demoted - {broker.broker_id})
    else:
        available = available._replace(demoted=available.demoted | {broker.broker_id})
        since_ms = before.since_ms if before and before.cause is demotion.cause else wall_ms
        demotion = replace(demotion, since_ms=since_ms)

    def change(partition: PartitionImage, rules: TopicRules) -> PartitionImage:
        if broker.broker_id not in partition.in_sync_replicas or partition.leader == NO_BROKER:
            return partition
        return settled(partition, partition, available=available, rules=rules)

    # The record comes first, so that no leader takes the broker back between two entries.
    changed = records.broker_demotion_changed(broker.broker_id, demotion)
    return decided(state, None, (changed,), *partition_steps(state, rules, change))
