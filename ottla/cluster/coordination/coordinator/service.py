"""The group service of both servers: finds a group's coordinator and serves its requests.

A group's id maps to a partition of ``__consumer_offsets``, whose leader coordinates the group; see
:mod:`ottla.cluster.coordination.coordinator.group_partitions`. The groups of one partition share a
state machine, whose lifecycle is described in :mod:`ottla.cluster.coordination.coordinator.shard`.

Offsets are committed and deleted only for partitions that exist. Unknown partitions do not reach
the coordinator, and do not affect the rest of the request.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import cast

from ottla.cluster.api.lists import Listed
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.coordination.coordinator.coordinator_topic import CoordinatorTopic
from ottla.cluster.coordination.coordinator.diverged_offsets import rewound, with_log_epochs
from ottla.cluster.coordination.coordinator.find_coordinator import find_coordinator
from ottla.cluster.coordination.coordinator.group_partitions import group_partition
from ottla.cluster.coordination.coordinator.group_shard import HostedGroups, needs_lease
from ottla.cluster.coordination.coordinator.lags import Measure
from ottla.cluster.coordination.coordinator.loss_watch import LossWatch
from ottla.cluster.coordination.coordinator.pending import request_bytes
from ottla.cluster.coordination.coordinator.shard import HeldLease
from ottla.cluster.coordination.coordinator.shards import GroupShards
from ottla.cluster.coordination.coordinator.share_lags import with_lags
from ottla.cluster.coordination.coordinator.transactional_commits import TransactionalCommits
from ottla.cluster.coordination.transactions.transaction_verification import TransactionVerifier
from ottla.coordinator.requests import (
    CommitOffsets,
    CommittedOffset,
    DeleteOffsets,
    FetchOffsets,
    GroupListing,
    GroupRequest,
    Heartbeat,
    ListGroups,
    OffsetToCommit,
)
from ottla.coordinator.share.requests import DescribeShareOffsets
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    OttlaError,
    UnknownTopicIdError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import BrokerId, TopicId, TopicPartition
from ottla.model.replacing import replace

Outcomes = Sequence[OttlaError | None]


class BrokerGroupsService:
    """A broker's service for groups (:class:`~ottla.cluster.api.services.GroupsService`)."""

    def __init__(
        self,
        shards: GroupShards,
        metadata: MetadataCache,
        topic: CoordinatorTopic,
        lease: HeldLease,
        verifier: TransactionVerifier | None = None,
        *,
        measure: Measure | None = None,
        losses: LossWatch | None = None,
    ) -> None:
        """Without a ``verifier`` no offset is taken in a transaction.

        Without ``measure``, the lags of share groups are unknown. Without ``losses``, deleted
        offsets are not detected.
        """
        self._losses = losses
        self._measure = measure
        self._lease = lease
        self._transactions = TransactionalCommits(verifier)
        self._shards = shards
        self._shard = shards.of_group
        self._metadata = metadata
        self._topic = topic

    async def coordinator_of(self, group_id: str) -> BrokerId:
        image = await self._topic.ensure()
        partition = group_partition(group_id, image)
        assert partition is not None, image
        return find_coordinator(
            partition,
            image,
            shards=self._shards,
            lease=self._lease,
            coordinated=f"group {group_id!r}",
        )

    async def submit[T](self, request: GroupRequest[T]) -> T:
        shard = self._shard(request.group_id)
        if not shard.is_ready:
            size_bytes = request_bytes(request)
            await shard.wait_ready(needs_lease=needs_lease(request), size_bytes=size_bytes)
            shard = self._shard(request.group_id)
        match request:
            case CommitOffsets():
                return cast("T", await self._commit(request, shard))
            case DeleteOffsets():
                return cast("T", await self._delete_offsets(request))
            case Heartbeat():
                # A heartbeat needs no error while the group is still being loaded.
                with suppress(CoordinatorLoadInProgressError):
                    await shard.submit(request)
                return cast("T", None)
            case FetchOffsets():
                return cast("T", await self._fetch_offsets(request))
            case DescribeShareOffsets() if self._measure is not None:
                offsets = await shard.submit(request)
                return cast("T", await with_lags(offsets, self._metadata.image, self._measure))
            case _:
                return await shard.submit(request)

    async def wait_for_updates(self, group_id: str, member_id: str, *, timeout_ms: int) -> bool:
        return await self._shard(group_id).wait_for_updates(
            group_id, member_id, timeout_ms=timeout_ms
        )

    async def list_groups(self, which: ListGroups) -> Listed[GroupListing]:
        return await self._shards.listed(
            lambda shard: shard.list_groups(which), reports_gaps=which.reports_gaps
        )

    async def _fetch_offsets(self, request: FetchOffsets) -> Sequence[CommittedOffset]:
        shard = self._shard(request.group_id)
        committed = await shard.submit(request)
        if self._measure is not None:
            if not request.verifies_epochs:
                committed = with_log_epochs(committed)
            image, is_strict = self._metadata.image, request.require_stable
            committed = await rewound(committed, image, self._measure, is_strict=is_strict)
        if self._losses is None:
            return committed
        if request.resumes:
            return await self._losses.with_gaps(request.group_id, committed)
        losses = shard.losses(request.group_id)
        return [
            replace(each, loss=loss) if (loss := losses.get(each.topic_partition)) else each
            for each in committed
        ]

    async def _commit(self, request: CommitOffsets, shard: HostedGroups) -> Outcomes:
        transaction, verification = request.transaction, None
        if transaction is not None:
            verification = await self._transactions.verified(shard.log, transaction)

        async def commit(offsets: Sequence[OffsetToCommit]) -> Outcomes:
            if transaction is not None:
                self._transactions.check(shard.log, transaction, verification)
            # From the check to the append nothing else gets a turn.
            existing = request if offsets is request.offsets else replace(request, offsets=offsets)
            if self._losses is None:
                return await shard.submit(existing)
            return await self._losses.commit(existing, shard)

        return await self._of_existing(
            request.offsets,
            lambda one: self._why_unknown(one.topic_partition, one.topic_id),
            commit,
        )

    async def _delete_offsets(self, request: DeleteOffsets) -> Outcomes:
        shard = self._shard(request.group_id)

        async def delete(partitions: Sequence[TopicPartition]) -> Outcomes:
            return await shard.submit(replace(request, partitions=partitions))

        return await self._of_existing(request.partitions, self._why_unknown, delete)

    async def _of_existing[Part](
        self,
        parts: Sequence[Part],
        why_unknown: Callable[[Part], OttlaError | None],
        submit: Callable[[Sequence[Part]], Awaitable[Outcomes]],
    ) -> Outcomes:
        """Submit what is about partitions that exist; return the outcomes of all."""
        errors = list(map(why_unknown, parts))
        if not any(errors):  # A request about nothing at all is the coordinator's to judge, too.
            return await submit(parts)
        existing = [part for part, error in zip(parts, errors, strict=True) if error is None]
        outcomes = iter(await submit(existing) if existing else ())
        return [next(outcomes) if error is None else error for error in errors]

    def _why_unknown(
        self, partition: TopicPartition, topic_id: TopicId | None = None
    ) -> OttlaError | None:
        image = self._metadata.image
        if image.partition(partition) is None:
            return UnknownTopicOrPartitionError(
                f"there is no partition {partition.partition} of topic {partition.topic!r}"
            )
        if topic_id is not None and topic_id != image.topics[partition.topic].topic_id:
            return UnknownTopicIdError(
                f"the offset for {partition} belongs to another topic of that name, with the id "
                f"{topic_id}; if the topic was recreated, read the new one before committing"
            )
        return None
