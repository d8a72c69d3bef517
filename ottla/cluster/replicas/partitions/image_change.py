"""Computes what a new cluster image changes for this broker's partitions.

The image is compared with the previous one, with the hosted partitions, and with the logs on disk.
:class:`~ottla.cluster.replicas.partitions.replica_manager.ReplicaManager` applies the result.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import zip_longest
from typing import NamedTuple

from msgspec import Struct

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.errors import StorageError
from ottla.model.ids import NO_BROKER, NO_UNCLEAN_EPOCH, BrokerId, Offset, TopicId, TopicPartition
from ottla.model.image import ClusterImage, PartitionImage, TopicImage
from ottla.model.shared_map import changed_keys, removed_keys
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.directory.partition_metadata import UnidentifiedLogError
from ottla.storage.log.log import PartitionLog
from ottla.storage.segment.damage import DamagedLogError


class Assigned(NamedTuple):
    """A partition that an image assigns to this broker."""

    topic_partition: TopicPartition
    topic: TopicImage
    image: PartitionImage


class ImageChange(Struct, frozen=True, kw_only=True):
    """The actions that bring this broker in line with an image."""

    gone: Sequence[TopicPartition]
    """Logs that are hosted or on disk, and no longer assigned to this broker."""
    stray: Sequence[TopicPartition]
    """Logs on disk that are not assigned to this broker, and whose topic is unknown."""
    damaged: Sequence[TopicPartition]
    """Assigned logs that are damaged, and must be rebuilt from their leaders."""
    accepted: Sequence[Assigned]
    """Assigned logs that are damaged, and that this broker must lead anyway."""
    new: Sequence[Assigned]
    """Assigned partitions that are not hosted yet."""


class ImageComparison(Struct, frozen=True, kw_only=True):
    """Compares a new image with the state of this broker."""

    broker_id: BrokerId
    before: ClusterImage
    """The image that was applied last."""
    image: ClusterImage
    is_first: bool
    """Whether this is the first image since the broker started."""
    is_known_anew: bool
    """Whether this broker has registered again since the previous image."""
    hosted: Mapping[TopicPartition, Partition]
    offline: Mapping[TopicPartition, StorageError]
    """The partitions that went offline since the logs were opened."""
    logs: LogManager
    retried: frozenset[str] = frozenset()
    """Topics with partitions that a transient failure or an urgent image kept from being made."""
    deleted_earlier: frozenset[TopicId] = frozenset()
    """Topics whose deletion this broker replayed before it applied its first image."""

    def change(self) -> ImageChange:
        """Compare the image with what is hosted and with what is on disk."""
        image = self.image
        changed = self._changed_topics()
        ours = {assigned.topic_partition: assigned for assigned in self._assigned(changed)}
        present = self._present(changed)
        deleted = {*removed_keys(self.before.topic_names, image.topic_names), *self.deleted_earlier}
        gone: list[TopicPartition] = []
        stray: list[TopicPartition] = []
        for tp, topic_id in present.items():
            if tp in ours and ours[tp].topic.topic_id == topic_id:
                continue
            moved = image.topic_names.get(topic_id) == tp.topic  # to other brokers
            if (
                tp in self.hosted
                or topic_id in deleted
                or moved
                or topic_id in image.deleted_topics
            ):
                gone.append(tp)
            elif tp not in ours or self._can_be_rebuilt(ours[tp].image):
                stray.append(tp)
            elif self._is_empty(tp):
                gone.append(tp)
            # Otherwise it stays, and creating the new log fails.
        gone += self._missing_no_more(ours, changed)
        # At the first image, too: where no leader counts on this replica, no other change may come.
        # A log of a deleted topic with the same name is removed, not rebuilt.
        lacking = [tp for tp in self._damaged(ours) if tp not in gone and tp not in stray]
        damaged = [tp for tp in lacking if self._can_be_rebuilt(ours[tp].image)]
        known = [ours[tp] for tp in lacking if tp in self.offline]
        accepted = [each for each in known if self._leads_by_decision(each.image)]
        going = {*gone, *stray, *damaged, *(assigned.topic_partition for assigned in accepted)}
        new = [
            assigned
            for tp, assigned in ours.items()
            if tp in going or (tp not in self.hosted and tp not in self.offline)
        ]
        return ImageChange(gone=gone, stray=stray, damaged=damaged, accepted=accepted, new=new)

    def _present(self, changed: set[str]) -> dict[TopicPartition, TopicId]:
        """Return the partitions of the changed topics that are hosted or on disk."""
        if self.is_first:
            candidates = [*self.hosted, *self.logs.logs]
        else:  # The first image has removed or set aside the logs that no image has.
            candidates = [
                TopicPartition(name, number)
                for name in sorted(changed)
                for image in (self.before, self.image)
                if name in image.topics
                for number in range(len(image.topics[name].partitions))
            ]
        present: dict[TopicPartition, TopicId] = {}
        offline = self.logs.offline
        for tp in dict.fromkeys((*candidates, *offline)):
            if tp.topic not in changed:
                continue
            if tp in self.hosted:
                present[tp] = self.hosted[tp].topic_id
            elif tp in offline or self.logs.get(tp) is not None:
                topic_id = self.logs.topic_id(tp)
                if topic_id is not None:
                    present[tp] = topic_id
        return present

    def _damaged(self, ours: Collection[TopicPartition]) -> Iterator[TopicPartition]:
        """Yield the offline partitions whose logs are damaged, not merely unavailable."""
        for topic_partition, error in {**self.logs.offline, **self.offline}.items():
            found = self.logs.offline.get(topic_partition, error)
            if topic_partition in ours and isinstance(
                found, (DamagedLogError, UnidentifiedLogError)
            ):
                yield topic_partition

    def _can_be_rebuilt(self, partition: PartitionImage) -> bool:
        return partition.leader not in (NO_BROKER, self.broker_id) and not self._is_counted_on(
            partition
        )

    def _leads_by_decision(self, partition: PartitionImage) -> bool:
        """Whether this broker must lead, whatever its log lacks.

        A controller that has not received the report of the damage elects it too, and later reverts
        that. An operator's decision ends once another replica has caught up.
        """
        return (
            partition.leader == self.broker_id
            and partition.leader_epoch == partition.unclean_epoch != NO_UNCLEAN_EPOCH
            and {*partition.in_sync_replicas, *partition.eligible_leader_replicas}
            == {self.broker_id}
        )

    def _changed_topics(self) -> set[str]:
        """Return the topics that have changed; for the first image, also those on disk.

        Topics with damaged logs are included, because finding damage changes no image.
        """
        image, done = self.image, self.before.topics
        if self.is_first:
            on_disk = (*self.logs.logs, *self.logs.offline, *self.logs.missing)
            return {*image.topics, *done, *(tp.topic for tp in on_disk)}
        again = set(self.retried) | {
            tp.topic for tp, error in self.offline.items() if isinstance(error, DamagedLogError)
        }
        return again.union(changed_keys(done, image.topics))

    def _missing_no_more(
        self, ours: Mapping[TopicPartition, Assigned], changed: set[str]
    ) -> Iterator[TopicPartition]:
        """Yield the partitions whose missing directory no longer matters.

        Their topic was deleted, or this broker's records of them are not needed.
        """
        done = self.before.topics
        for topic_partition in sorted(self.logs.missing):
            if topic_partition.topic not in changed:
                continue
            before = done.get(topic_partition.topic)
            assigned = ours.get(topic_partition)
            if (
                assigned is None
                or (before is not None and before.topic_id != assigned.topic.topic_id)
                or not self._is_counted_on(assigned.image)
            ):
                yield topic_partition

    def _is_counted_on(self, partition: PartitionImage) -> bool:
        """Whether records may be lost if this broker has lost its replica."""
        return (
            self.broker_id in partition.in_sync_replicas
            or self.broker_id in partition.eligible_leader_replicas
        )

    def _is_empty(self, topic_partition: TopicPartition) -> bool:
        log = self.logs.get(topic_partition)
        return log is not None and log.log_end_offset == 0

    def _existing(self, names: Iterable[str]) -> list[str]:
        return sorted(name for name in names if name in self.image.topics)

    def _assigned(self, changed: set[str]) -> Iterator[Assigned]:
        image = self.image
        for name in image.topics if self.is_first else self._existing(changed):
            topic = image.topics[name]
            for number, part in enumerate(topic.partitions):
                if self.broker_id in part.replicas:
                    yield Assigned(TopicPartition(topic.name, number), topic, part)

    def touched(self) -> Iterable[TopicPartition]:
        """Return the partitions that have changed since the previous image."""
        image, done = self.image, self.before
        if (
            self.is_first
            or self.is_known_anew
            or serving_brokers(image) != serving_brokers(done)
            or _demoted_brokers(image) != _demoted_brokers(done)
            or _standby_brokers(image) != _standby_brokers(done)
            or image.broker_configs is not done.broker_configs
            or (image.archive is None) != (done.archive is None)
        ):
            return list(self.hosted)
        touched: list[TopicPartition] = []
        for name in self._existing(self._changed_topics()):
            before, now = done.topics.get(name), image.topics[name]
            if before is None or before.configs is not now.configs:
                touched += [TopicPartition(name, number) for number in range(len(now.partitions))]
                continue
            pairs = zip_longest(before.partitions, now.partitions)
            touched += [
                TopicPartition(name, number)
                for number, (one, other) in enumerate(pairs)
                if one is not other
            ]
        return touched


def continues_archive(log: PartitionLog, partition: PartitionImage) -> bool:
    """Whether a log reaches the end of the partition's archive, with the same history.

    It may not after an unclean election, or after a crash with ``write.caching``.
    """
    archive = partition.archive
    assert archive is not None
    if log.log_end_offset < archive.end_offset:
        return False
    if archive.is_empty or not archive.epochs or not partition.unclean_epoch:
        return True
    archived, last_offset = archive.epochs[-1].epoch, Offset(archive.end_offset - 1)
    epoch = log.leader_epochs.epoch_at(max(last_offset, log.log_start_offset))
    if epoch is None:
        return True
    return epoch == archived if log.log_start_offset <= last_offset else epoch >= archived


def serving_brokers(image: ClusterImage) -> frozenset[BrokerId]:
    """Return the brokers that may be added to in-sync sets."""
    return frozenset(
        broker.broker_id
        for broker in image.brokers.values()
        if not broker.fenced and not broker.shutting_down
    )


def may_join(
    partition: PartitionImage, image: ClusterImage, serving: frozenset[BrokerId], minimum: int
) -> frozenset[BrokerId]:
    """Return the brokers that may be added to an in-sync set, given :func:`serving_brokers`."""
    if not partition.commits_with(serving, minimum):
        return serving | _standby_brokers(image)
    healthy = serving.difference(each for each in partition.replicas if _is_demoted(image, each))
    return healthy if partition.spares_demoted(healthy, minimum) else serving


def _is_demoted(image: ClusterImage, broker_id: BrokerId) -> bool:
    broker = image.brokers.get(broker_id)
    return broker is not None and broker.demotion is not None


def _demoted_brokers(image: ClusterImage) -> set[BrokerId]:
    return {each for each in image.brokers if _is_demoted(image, each)}


def _standby_brokers(image: ClusterImage) -> frozenset[BrokerId]:
    """Return the brokers that may be added to in-sync sets which have too few serving ones."""
    return frozenset(b.broker_id for b in image.brokers.values() if b.shutting_down)


def changes_replication(before: ClusterImage, after: ClusterImage) -> bool:
    """Whether a broker was fenced, or a partition has another leader or lost an in-sync replica.

    Clients and commits wait for such an image.
    """
    if not serving_brokers(before) <= serving_brokers(after):
        return True
    return any(
        old is not new
        and (
            old.leader_epoch != new.leader_epoch
            or not set(old.in_sync_replicas) <= set(new.in_sync_replicas)
        )
        for name in changed_keys(before.topics, after.topics)
        if (earlier := before.topics.get(name)) and (topic := after.topics.get(name))
        for old, new in zip(earlier.partitions, topic.partitions, strict=False)
    )


def same_partitions(one: ClusterImage, other: ClusterImage) -> bool:
    """Whether two images, which share unchanged objects, agree on what is hosted here."""
    return (
        one.topics is other.topics
        and one.brokers is other.brokers
        and one.broker_configs is other.broker_configs
        and (one.archive is None) == (other.archive is None)
    )
