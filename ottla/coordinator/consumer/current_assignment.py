"""Reconciles one member's current assignment with its target assignment (KIP-848).

The *target* is the assignment of all members as of an epoch. Each member converges on it at its own
pace. The only rule that couples members is that a partition is assigned only after its previous
owner has released it. There are three states::

                           has partitions that it must revoke
              STABLE ------------------------------------------> UNREVOKED_PARTITIONS
               ^  ^                                                |        |
               |  |      its heartbeat no longer owns them         |        |
               |  +------------------------------------------------+        |
               |                                                            |
               |  all its target partitions             other members still |
               |  have been released                    own some of its     |
               |                                        target partitions   v
               +---------------------------------------- UNRELEASED_PARTITIONS

While a member has partitions to revoke, it stays in its epoch and gets an assignment without them.
Once its heartbeat no longer owns them, it enters the target's epoch and gets the partitions that
are free; it gets each of the others when that is released.
"""

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from enum import IntEnum

from msgspec import Struct, field

from ottla.coordinator.consumer.assignment import Assigned, Partitions
from ottla.model.ids import TopicId
from ottla.model.replacing import replace


class MemberState(IntEnum):
    """Where a member stands; the values are those of Kafka's records."""

    STABLE = 0
    UNREVOKED_PARTITIONS = 1
    UNRELEASED_PARTITIONS = 2


class CurrentAssignment(Struct, frozen=True, kw_only=True):
    """What a member has, and which epoch it is in."""

    member_epoch: int = 0
    previous_member_epoch: int = 0
    state: MemberState = MemberState.STABLE
    assigned: Assigned = field(default_factory=dict)
    """The assignment in its answers."""
    pending_revocation: Assigned = field(default_factory=dict)
    """What it has to give back, and may still be working on."""

    def is_reconciled_to(self, epoch: int) -> bool:
        """Nothing is left to be done for the target of an epoch."""
        return self.state is MemberState.STABLE and self.member_epoch == epoch

    def holds(self, topic_id: TopicId, partition: int) -> int | None:
        """Return the epoch at which it was given a partition that it has not given back yet."""
        epoch = self.assigned.get(topic_id, {}).get(partition)
        if epoch is None:
            epoch = self.pending_revocation.get(topic_id, {}).get(partition)
        return epoch


class TargetAssignment(Struct, frozen=True, kw_only=True):
    """Where a member is to get."""

    epoch: int
    target: Partitions
    subscribed: AbstractSet[TopicId]
    """Whatever the target says, it is not given anything else: the target may be older."""
    is_free: Callable[[TopicId, int], bool]
    """Whether no member has a partition."""


def reconcile(
    current: CurrentAssignment,
    goal: TargetAssignment,
    *,
    owned: Partitions | None,
    subscription_changed: bool = False,
) -> CurrentAssignment:
    """Return what a member has next: the very same object if nothing changes.

    Args:
        current: what it has.
        goal: where it is to get.
        owned: what its heartbeat owns; ``None``: the field was not set.
        subscription_changed: it has just changed what it subscribes to. What it subscribes to no
            more is then taken from it even where the target is not updated yet.
    """
    match current.state:
        case MemberState.STABLE:
            if current.member_epoch != goal.epoch:
                return _advance(current, goal, owned)
        case MemberState.UNREVOKED_PARTITIONS:
            if not _owns_any(owned, current.pending_revocation):
                return _advance(current, goal, owned)
        case MemberState.UNRELEASED_PARTITIONS:
            return _advance(current, goal, owned)
    return _drop_unsubscribed(current, goal, owned) if subscription_changed else current


def _owns_any(owned: Partitions | None, partitions: Assigned) -> bool:
    """Return whether it may own any of some partitions: it does until it has given it back."""
    if owned is None:
        return True
    return any(
        not partitions[topic_id].keys().isdisjoint(numbers)
        for topic_id, numbers in owned.items()
        if topic_id in partitions
    )


def _advance(
    current: CurrentAssignment, goal: TargetAssignment, owned: Partitions | None
) -> CurrentAssignment:
    kept: dict[TopicId, dict[int, int]] = {}
    revoked: dict[TopicId, dict[int, int]] = {}
    for topic_id, epochs in current.assigned.items():
        wanted = goal.target.get(topic_id, frozenset()) if topic_id in goal.subscribed else ()
        for partition, epoch in epochs.items():
            where = kept if partition in wanted else revoked
            where.setdefault(topic_id, {})[partition] = epoch
    if revoked and _owns_any(owned, revoked):
        state = MemberState.UNREVOKED_PARTITIONS
        return _changed(current, current.member_epoch, state, kept, revoked)
    unreleased = False
    for topic_id, wanted in goal.target.items():
        if topic_id not in goal.subscribed:
            continue
        # What it was to give back is free by now: no other member has it.
        released = (
            current.pending_revocation.get(topic_id, {}).keys() | revoked.get(topic_id, {}).keys()
        )
        for partition in wanted - kept.get(topic_id, {}).keys():
            if partition in released or goal.is_free(topic_id, partition):
                kept.setdefault(topic_id, {})[partition] = goal.epoch
            else:
                unreleased = True
    state = MemberState.UNRELEASED_PARTITIONS if unreleased else MemberState.STABLE
    return _changed(current, goal.epoch, state, kept, {})


def _drop_unsubscribed(
    current: CurrentAssignment, goal: TargetAssignment, owned: Partitions | None
) -> CurrentAssignment:
    """Take from a member what it does not subscribe to, without looking at the target."""
    revoked = {one: dict(epochs) for one, epochs in current.pending_revocation.items()}
    kept = {}
    for topic_id, epochs in current.assigned.items():
        if topic_id in goal.subscribed:
            kept[topic_id] = epochs
        else:
            revoked.setdefault(topic_id, {}).update(epochs)
    if len(kept) == len(current.assigned):
        return current
    if _owns_any(owned, revoked):
        state = MemberState.UNREVOKED_PARTITIONS
        return _changed(current, current.member_epoch, state, kept, revoked)
    assert not current.pending_revocation, "else it had given everything back, and had advanced"
    return replace(current, assigned=kept)


def _changed(
    current: CurrentAssignment,
    epoch: int,
    state: MemberState,
    assigned: Assigned,
    pending_revocation: Assigned,
) -> CurrentAssignment:
    if (epoch, state) == (current.member_epoch, current.state) and (
        assigned == current.assigned and pending_revocation == current.pending_revocation
    ):
        return current
    return CurrentAssignment(
        member_epoch=epoch,
        # A member that does not know the new epoch yet comes with this one.
        previous_member_epoch=current.member_epoch,
        state=state,
        assigned=assigned,
        pending_revocation=pending_revocation,
    )
