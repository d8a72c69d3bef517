"""Pure functions that decide a partition's leader, in-sync replicas and eligible replicas.

Terms
-----
A *holder* of a partition has all its committed records. The in-sync replicas (ISR) are holders,
because nothing is committed without all of them. *Eligible leader replicas* (ELR, KIP-966) are
holders too: they left the ISR when it fell below ``min.insync.replicas``, and nothing has been
committed since, because a leader commits only while enough replicas are in sync. So ISR and ELR
together keep at least ``min.insync.replicas`` holders, in whatever order brokers fail and return,
unless they lose data on disk.

A broker is *electable* if it is unfenced and not *stopping*, which it is in a controlled shutdown
and while its disk is full. A stopping broker leads and is in sync only where the electable ones do
not suffice, so a cluster whose disks are all full still has leaders, and commits.

An electable broker is *healthy* unless it is *demoted* (:mod:`ottla.controller.demotions`). A
demoted one is in sync only where fewer than two healthy ones are, or than the minimum.

The leader is the first of these that exists
--------------------------------------------
1. The current leader, if it is in sync and healthy. A move costs every client a round trip.
2. The first replica, in order of preference, that is in sync and healthy. Failing that, rules 1
   and 2 are applied to the demoted brokers.
3. The current leader, if it is in sync and merely stopping: better than none until it is gone.
4. None, until the replicas have reported the state of their logs.

Rule 2 prefers replicas that are not *indexing*, which a follower is while its key index is far
behind. An indexing one leads only if the leader must go. So a preferred election fails, and a
reassignment does not complete, until the index has caught up.

Rule 2 can trust an ISR member, because it has been in sync continuously since it joined. Without a
leader, no replica has that guarantee. One that returns may bring an old backup or a disk that lost
data, and all others would be truncated to match it. So the replicas report first, and the most
complete log leads (:mod:`ottla.controller.log_reports`), even if its broker is stopping.

Brokers of the first version do not report. They are elected on trust: in sync, then eligible and,
if the topic allows unclean elections, any.

In-sync and eligible replicas
-----------------------------
* A fenced broker leaves the ISR, so that writes continue without it. *The last member stays*,
  fenced: it is the holder that the partition waits for. If an eligible replica is serving, that one
  can lead instead, and the former last member becomes eligible.
* A replica that leaves an ISR which falls below ``min.insync.replicas`` becomes eligible. Once the
  ISR is large enough again, none is eligible, because new commits may be missing there.
* A broker that *lost* its replicas is not a holder, and leaves both sets even as the last member.
  If both are then empty, the partition is offline until an unclean election. Replicas are lost with
  a new data directory and, for a topic with ``write.caching``, after an unclean shutdown, because
  records may have been acknowledged from memory. In the latter case the last holder still stays:
  its log is the best there is, and waiting would not help. (KIP-966 keeps it as the "last known
  leader" for the same purpose.) Without write caching, records are acknowledged only when they are
  on disk, so a killed broker loses none.

Uncounted holders
-----------------
A leader may be elected while a holder is unavailable, after a timeout or by an operator. That
holder's extra records may have been committed. So it is marked *uncounted* until it is in sync, and
saves the records that it must truncate next to its log (:mod:`ottla.replication.loss_risk`). If all
holders may have lost records, every unavailable replica is marked.

Epochs
------
Every change raises the partition epoch. A change of leader, including to none, also raises the
leader epoch, by which replicas and clients distinguish leaders. So does removing a replica, so that
the leader forgets its progress before it can return empty.
"""

from collections.abc import Set as AbstractSet
from typing import NamedTuple

from ottla.controller.topic_rules import TopicRules
from ottla.model.ids import NO_BROKER, BrokerId, LeaderEpoch, PartitionEpoch
from ottla.model.image import ClusterImage, PartitionImage
from ottla.model.replacing import replace

NO_BROKERS: frozenset[BrokerId] = frozenset()


class Available(NamedTuple):
    """The unfenced brokers."""

    electable: frozenset[BrokerId]
    stopping: frozenset[BrokerId] = NO_BROKERS
    """The brokers that are shutting down in good order."""
    reporting: frozenset[BrokerId] = NO_BROKERS
    """All that report their logs, fenced or not: not elected on trust where there is no leader."""
    demoted: frozenset[BrokerId] = NO_BROKERS
    """All that are demoted, fenced or not."""

    @property
    def healthy(self) -> frozenset[BrokerId]:
        """The brokers that are electable and not demoted."""
        return self.electable - self.demoted if self.demoted else self.electable

    @property
    def unfenced(self) -> frozenset[BrokerId]:
        """The brokers that are electable or stopping."""
        return self.electable | self.stopping

    @property
    def for_new_partitions(self) -> frozenset[BrokerId]:
        """The brokers that may lead a new partition."""
        return self.electable or self.stopping

    def without(self, broker: BrokerId) -> Available:
        """Return the brokers that are left when ``broker`` is fenced."""
        return self._replace(electable=self.electable - {broker}, stopping=self.stopping - {broker})

    def serving(self, broker: BrokerId) -> Available:
        """Return the brokers that there are when ``broker`` is unfenced."""
        return self._replace(electable=self.electable | {broker}, stopping=self.stopping - {broker})

    def stops(self, broker: BrokerId) -> Available:
        """Return the brokers that there are when ``broker`` begins to shut down."""
        return self._replace(electable=self.electable - {broker}, stopping=self.stopping | {broker})


def available_brokers(image: ClusterImage) -> Available:
    """Return who is there now."""
    unfenced = [broker for broker in image.brokers.values() if not broker.fenced]
    return Available(
        electable=frozenset(b.broker_id for b in unfenced if not b.shutting_down),
        stopping=frozenset(b.broker_id for b in unfenced if b.shutting_down),
        reporting=frozenset(b.broker_id for b in image.brokers.values() if b.reports_logs),
        demoted=frozenset(b.broker_id for b in image.brokers.values() if b.demotion),
    )


class _Election(NamedTuple):
    leader: BrokerId
    in_sync: AbstractSet[BrokerId]
    clean: bool = True


def settled(
    before: PartitionImage,
    wanted: PartitionImage,
    *,
    available: Available,
    rules: TopicRules,
    lost: AbstractSet[BrokerId] = NO_BROKERS,
) -> PartitionImage:
    """Return the partition that follows ``before``, as near to ``wanted`` as the rules allow.

    ``wanted`` says who should replicate, be in sync, and lead if it may. Those in ``lost`` hold
    nothing any more. The rest (leader, who is eligible, epochs, whether a reassignment is
    complete) follows, by the rules above. The same object as ``before`` means: no change.
    """
    assert lost.isdisjoint(wanted.in_sync_replicas), (wanted, lost)
    wanted = _reassigned_if_complete(wanted, available, rules)
    holders = {*before.in_sync_replicas, *before.eligible_leader_replicas} - lost
    trusted = available.electable
    if before.leader == NO_BROKER and wanted.leader == NO_BROKER:
        trusted -= available.reporting
    elected = _elect(wanted, holders, available, trusted, unclean=rules.unclean_elections)
    in_sync = tuple(r for r in wanted.replicas if r in elected.in_sync)
    if available.stopping and replace(wanted, in_sync_replicas=in_sync).commits_with(
        available.electable, rules.min_insync_replicas
    ):
        in_sync = tuple(r for r in in_sync if r == elected.leader or r not in available.stopping)
    if available.demoted and replace(wanted, in_sync_replicas=in_sync).spares_demoted(
        available.healthy, rules.min_insync_replicas
    ):
        in_sync = tuple(r for r in in_sync if r == elected.leader or r not in available.demoted)
    eligible: tuple[BrokerId, ...] = ()
    if elected.clean and len(in_sync) < wanted.min_insync_needed(rules.min_insync_replicas):
        eligible = tuple(r for r in wanted.replicas if r in holders and r not in elected.in_sync)
    after = replace(
        wanted,
        in_sync_replicas=in_sync,
        eligible_leader_replicas=eligible,
        leader=elected.leader,
        leader_epoch=before.leader_epoch,
        partition_epoch=before.partition_epoch,
        uncounted_holders=tuple(
            r for r in wanted.uncounted_holders if r in wanted.replicas and r not in in_sync
        ),
        indexing_replicas=tuple(
            r for r in in_sync if r in wanted.indexing_replicas and r != elected.leader
        ),
    )
    if after == before:
        return before
    after = _dated(before, after)
    if elected.clean:
        return after
    after = without_logs_of(after, holders - {after.leader})
    return replace(after, unclean_epoch=after.leader_epoch, deleted_before=0)


def without_logs_of(partition: PartitionImage, holders: AbstractSet[BrokerId]) -> PartitionImage:
    """Note that the leader of ``partition`` is elected without the logs of ``holders``."""
    uncounted = {*partition.uncounted_holders, *holders}
    return replace(
        partition, uncounted_holders=tuple(r for r in partition.replicas if r in uncounted)
    )


def without_leader(partition: PartitionImage) -> PartitionImage:
    """Return ``partition`` without a leader: the last holder stays in sync and cannot serve it."""
    assert partition.leader != NO_BROKER, partition
    return _dated(partition, replace(partition, leader=NO_BROKER))


def led_uncleanly(partition: PartitionImage, leader: BrokerId) -> PartitionImage:
    """Return ``partition`` led by ``leader`` whatever the others have; it is the in-sync set."""
    holders = {*partition.in_sync_replicas, *partition.eligible_leader_replicas}
    partition = without_logs_of(partition, holders)
    after = replace(
        partition,
        in_sync_replicas=(leader,),
        eligible_leader_replicas=(),
        leader=leader,
        leader_epoch=LeaderEpoch(partition.leader_epoch + 1),
        partition_epoch=PartitionEpoch(partition.partition_epoch + 1),
        uncounted_holders=tuple(r for r in partition.uncounted_holders if r != leader),
        indexing_replicas=(),
    )
    return replace(after, unclean_epoch=after.leader_epoch, deleted_before=0)


def after_fencing(
    partition: PartitionImage, broker: BrokerId, *, available: Available, rules: TopicRules
) -> PartitionImage:
    """Return ``partition`` without ``broker`` as leader or, if others are, in sync.

    ``available`` does not have ``broker``. The same object means that nothing changes.
    """
    assert broker not in available.electable, (broker, available)
    if broker not in partition.in_sync_replicas:
        return partition
    in_sync = _without(partition.in_sync_replicas, broker) or partition.in_sync_replicas
    wanted = replace(partition, in_sync_replicas=in_sync)
    return settled(partition, wanted, available=available, rules=rules)


def after_loss(
    partition: PartitionImage, broker: BrokerId, *, available: Available, rules: TopicRules
) -> PartitionImage:
    """Return ``partition`` when what ``broker`` had of it is gone, and ``broker`` is fenced."""
    in_sync = _without(partition.in_sync_replicas, broker)
    if broker not in (*partition.in_sync_replicas, *partition.eligible_leader_replicas):
        return partition
    wanted = replace(partition, in_sync_replicas=in_sync)
    return settled(partition, wanted, available=available, rules=rules, lost={broker})


def after_unclean_restart(
    partition: PartitionImage, broker: BrokerId, *, available: Available, rules: TopicRules
) -> PartitionImage:
    """Return ``partition`` when ``broker``, fenced by now, was killed and comes back."""
    others = {*partition.in_sync_replicas, *partition.eligible_leader_replicas} - {broker}
    if rules.write_caching and others:
        return after_loss(partition, broker, available=available, rules=rules)
    return after_fencing(partition, broker, available=available, rules=rules)


def after_unfencing(
    partition: PartitionImage, *, available: Available, rules: TopicRules
) -> PartitionImage:
    """Return ``partition`` with a leader, if no electable broker leads it and one of them may.

    Stopping and demoted brokers leave the in-sync set if it no longer needs them. The same object
    means that nothing changes.
    """
    if partition.leader in available.healthy and (
        available.stopping | available.demoted
    ).isdisjoint(partition.in_sync_replicas):
        return partition
    return settled(partition, partition, available=available, rules=rules)


def after_begin_shutdown(
    partition: PartitionImage, broker: BrokerId, *, available: Available, rules: TopicRules
) -> PartitionImage:
    """Return ``partition`` when ``broker`` is about to stop: another leads it, if one may.

    It leaves the in-sync set too, unless too few electable brokers would be left for ``acks=all``:
    then writes go on with it until it is gone. ``available`` has it among those that are stopping.
    """
    if broker not in partition.in_sync_replicas:
        return partition
    return settled(partition, partition, available=available, rules=rules)


def _elect(
    wanted: PartitionImage,
    holders: AbstractSet[BrokerId],
    available: Available,
    trusted: AbstractSet[BrokerId],
    *,
    unclean: bool,
) -> _Election:
    in_sync = frozenset(wanted.in_sync_replicas)
    indexed = in_sync.difference(wanted.indexing_replicas)
    healthy, electable = available.healthy, available.electable
    for candidates in (
        indexed & healthy,
        in_sync & healthy,
        indexed & electable,
        in_sync & electable,
    ):
        if wanted.leader in candidates:
            return _Election(wanted.leader, in_sync)
        for replica in wanted.replicas:
            if replica in candidates and replica in trusted:
                return _Election(replica, in_sync)
    on_trust = [r for r in wanted.replicas if r in electable and r not in available.reporting]
    for replica in on_trust:
        if replica in holders:
            return _Election(replica, {replica})
    if wanted.leader in in_sync and wanted.leader in available.stopping:
        return _Election(wanted.leader, in_sync)
    if unclean and on_trust:
        # One that a reassignment is only bringing has the least of all.
        best = next((r for r in on_trust if r not in wanted.adding_replicas), on_trust[0])
        return _Election(best, {best}, clean=False)
    return _Election(NO_BROKER, in_sync)


def _reassigned_if_complete(
    wanted: PartitionImage, available: Available, rules: TopicRules
) -> PartitionImage:
    """Let go those who are to go, once those who were added are in sync, and enough are left.

    Enough are as many in sync as there were among the replicas of before, and as
    ``min.insync.replicas`` asks for, as far as the target has so many replicas. None may be
    indexing, because the leader may change with the reassignment or right after it.
    """
    if not wanted.adding_replicas and not wanted.removing_replicas:
        return wanted
    target = tuple(r for r in wanted.replicas if r not in wanted.removing_replicas)
    in_sync = tuple(r for r in target if r in wanted.in_sync_replicas)
    before = [r for r in wanted.in_sync_replicas if r not in wanted.adding_replicas]
    needed = min(len(target), max(1, rules.min_insync_replicas, len(before)))
    if not set(wanted.adding_replicas).issubset(in_sync) or len(in_sync) < needed:
        return wanted
    if available.electable.isdisjoint(in_sync) or set(in_sync) & set(wanted.indexing_replicas):
        return wanted
    return replace(
        wanted,
        replicas=target,
        in_sync_replicas=in_sync,
        adding_replicas=(),
        removing_replicas=(),
    )


def _dated(before: PartitionImage, after: PartitionImage) -> PartitionImage:
    new_controller_term = after.leader != before.leader or not set(before.replicas) <= set(
        after.replicas
    )
    return replace(
        after,
        leader_epoch=LeaderEpoch(before.leader_epoch + new_controller_term),
        partition_epoch=PartitionEpoch(before.partition_epoch + 1),
    )


def _without(replicas: tuple[BrokerId, ...], broker: BrokerId) -> tuple[BrokerId, ...]:
    return tuple(replica for replica in replicas if replica != broker)
