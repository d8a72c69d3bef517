"""Broker membership: which brokers are in the cluster, and which of them are serving.

A broker *registers* when its process starts (:mod:`ottla.controller.registration`). Registered
brokers are fenced until they have caught up with the metadata log and are *unfenced*; only unfenced
ones lead, are in sync, and get clients. When one sends no more heartbeats it is fenced again.

Controlled shutdown
-------------------
A stopping broker announces that, and is *shutting down*: others take over its leaderships, and are
preferred for new replicas. It keeps serving as a follower, and as the leader of partitions that no
other broker can lead, for which it is also elected. It is fenced when it is gone. A broker with a
full disk makes the same announcement, and withdraws it by asking to be unfenced when space is free.

Hard and soft state: registration and fencing are in the metadata log. When a broker was last seen
is not; the shell of the controller keeps that, and asks for fencing.
"""

from collections.abc import Iterator

from ottla.controller import records
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.elections import (
    after_begin_shutdown,
    after_fencing,
    after_unfencing,
    available_brokers,
)
from ottla.controller.internal_topics import goals_after_broker_change
from ottla.controller.partition_steps import partition_steps
from ottla.controller.requests import (
    BeginShutdown,
    FenceBroker,
    SetDraining,
    UnfenceBroker,
    UnregisterBroker,
)
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules, TopicRules
from ottla.model.errors import (
    BrokerIdNotRegisteredError,
    InvalidRequestError,
    StaleBrokerEpochError,
)
from ottla.model.ids import BrokerEpoch, BrokerId
from ottla.model.image import BrokerImage, PartitionImage
from ottla.model.replacing import replace
from ottla.model.wording import plural


def fence_broker(
    state: MetadataState, request: FenceBroker, *, rules: ElectionRules
) -> Decision[None]:
    """Decide that a broker serves no more: others lead what it led, if they can."""
    broker = registered_broker(state, request.broker_id, request.broker_epoch)
    # Also of one that is fenced: an unfencing of several entries may have ended half way.
    steps = _fencing_steps(state, broker.broker_id, rules)
    if broker.fenced:
        return decided(state, None, *steps)
    fenced = records.broker_fencing_changed(broker.broker_id, broker.broker_epoch, fenced=True)
    return decided(state, None, *steps, (fenced,))


def unfence_broker(
    state: MetadataState, request: UnfenceBroker, *, rules: ElectionRules
) -> Decision[None]:
    """Decide that a broker serves, or stops no more: it leads what has no leader, if it can."""
    broker = registered_broker(state, request.broker_id, request.broker_epoch)
    if not broker.fenced and not broker.shutting_down:
        return decided(state, None)
    available = available_brokers(state.image).serving(broker.broker_id)
    elections = partition_steps(
        state,
        rules,
        lambda partition, rules: after_unfencing(partition, available=available, rules=rules),
    )
    unfenced = records.broker_fencing_changed(broker.broker_id, broker.broker_epoch, fenced=False)
    if broker.fenced:
        return decided(state, None, *elections, (unfenced,))
    # It was leaving. A fenced broker is not, any more; the state between the two is never visible.
    fenced = records.broker_fencing_changed(broker.broker_id, broker.broker_epoch, fenced=True)
    return decided(state, None, *elections, (fenced, unfenced))


def begin_shutdown(
    state: MetadataState, request: BeginShutdown, *, rules: ElectionRules
) -> Decision[int]:
    """Decide that a broker is stopping; asked again, move what could not be moved before."""
    broker = registered_broker(state, request.broker_id, request.broker_epoch)
    if broker.fenced:
        # It serves no clients: there is nothing to transfer, and nothing to go back on later.
        return decided(state, 0)
    broker_id = broker.broker_id
    available = available_brokers(state.image).stops(broker_id)
    still_led = 0

    def change(partition: PartitionImage, rules: TopicRules) -> PartitionImage:
        nonlocal still_led
        after = after_begin_shutdown(partition, broker_id, available=available, rules=rules)
        still_led += after.leader == broker_id
        return after

    steps = list(partition_steps(state, rules, change))
    if not broker.shutting_down:
        steps.append((records.broker_shutting_down(broker_id, broker.broker_epoch),))
    return decided(state, still_led, *steps)


def set_draining(
    state: MetadataState, request: SetDraining, *, rules: ElectionRules
) -> Decision[None]:
    """Decide whether a broker may get new replicas."""
    broker = known_broker(state, request.broker_id)
    if broker.draining == request.draining:
        return decided(state, None)
    changed = records.broker_draining_changed(broker.broker_id, draining=request.draining)
    goals = goals_after_broker_change(
        state.image, replace(broker, draining=request.draining), rules
    )
    return decided(state, None, (changed, *goals))


def unregister_broker(state: MetadataState, request: UnregisterBroker) -> Decision[None]:
    """Decide that a broker which is gone for good is not part of the cluster any more."""
    broker = known_broker(state, request.broker_id)
    if not broker.fenced:
        raise InvalidRequestError(
            f"broker {broker.broker_id} is running, and cannot be unregistered; stop it first"
        )
    if broker.broker_id in state.image.voters:
        raise InvalidRequestError(
            f"broker {broker.broker_id} is a voter in the metadata quorum and cannot be "
            "unregistered; first replace it with 'ottla cluster voters set'"
        )
    replicas = sum(
        broker.broker_id in partition.replicas
        for topic in state.image.topics.values()
        for partition in topic.partitions
    )
    if replicas:
        raise InvalidRequestError(
            f"broker {broker.broker_id} has replicas of {replicas} "
            f"{plural(replicas, 'partition')}, and cannot be unregistered; move them to "
            "other brokers first"
        )
    return decided(state, None, (records.broker_unregistered(broker.broker_id),))


def registered_broker(
    state: MetadataState, broker_id: BrokerId, broker_epoch: BrokerEpoch
) -> BrokerImage:
    """Return the broker; raises if it is not registered, or with another epoch."""
    broker = state.image.brokers.get(broker_id)
    if broker is None:
        raise BrokerIdNotRegisteredError(
            f"broker {broker_id} is not registered with cluster {state.image.cluster_id}; "
            "register it first"
        )
    if broker.broker_epoch != broker_epoch:
        raise StaleBrokerEpochError(
            f"broker {broker_id} is registered with epoch {broker.broker_epoch}, but the request "
            f"has epoch {broker_epoch}; register again"
        )
    return broker


def _fencing_steps(state: MetadataState, broker: BrokerId, rules: ElectionRules) -> Iterator[Step]:
    available = available_brokers(state.image).without(broker)
    return partition_steps(
        state,
        rules,
        lambda partition, rules: after_fencing(partition, broker, available=available, rules=rules),
    )


def known_broker(state: MetadataState, broker_id: BrokerId) -> BrokerImage:
    """Return the broker, in any epoch; raises if it is not registered."""
    broker = state.image.brokers.get(broker_id)
    if broker is None:
        raise BrokerIdNotRegisteredError(
            f"broker {broker_id} is not registered with cluster {state.image.cluster_id}"
        )
    return broker
