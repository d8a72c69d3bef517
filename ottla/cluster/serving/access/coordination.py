"""Authorizes requests about groups and transactions."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Final, cast

from ottla.cluster.api.access import CALLER
from ottla.cluster.api.lists import Listed
from ottla.cluster.api.services import ClusterService, GroupsService
from ottla.cluster.api.transactions import (
    Outcome,
    TransactionDescription,
    TransactionListing,
    TransactionMarker,
    TransactionMarkersService,
    TransactionsService,
)
from ottla.cluster.serving.access.authorizer import Authorizer, CallerAccess, allowed, merged
from ottla.cluster.serving.access.share_groups import submit_share_request
from ottla.coordinator.requests import (
    ClassicGroupDescription,
    CommitOffsets,
    CommittedOffset,
    ConnectionClosed,
    ConnectionOpened,
    ConsumerGroupDescription,
    ConsumerHeartbeat,
    DeleteGroup,
    DeleteOffsets,
    DescribeClassicGroup,
    DescribeConsumerGroup,
    FetchOffsets,
    GroupListing,
    GroupRequest,
    Heartbeat,
    JoinGroup,
    LeaveGroup,
    ListGroups,
    SyncGroup,
)
from ottla.coordinator.share.requests import (
    AlterShareOffsets,
    DeleteShareOffsets,
    DescribeShareGroup,
    DescribeShareOffsets,
    ShareHeartbeat,
    ShareRequest,
)
from ottla.coordinator.transactions.requests import AbortOpenTransaction
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType
from ottla.model.errors import OperationNotAttemptedError, OttlaError, TopicAuthorizationError
from ottla.model.ids import BrokerId, ProducerId, TopicPartition
from ottla.model.replacing import replace
from ottla.model.transactions import ProducerIdentity

_NOT_ATTEMPTED: Final = OperationNotAttemptedError(
    "no partition was added, because another partition in the request was rejected"
)

GROUP_OPERATIONS: Final[Mapping[type[GroupRequest[Any]], Operation]] = {
    JoinGroup: Operation.READ,
    SyncGroup: Operation.READ,
    Heartbeat: Operation.READ,
    LeaveGroup: Operation.READ,
    ConsumerHeartbeat: Operation.READ,
    ConnectionOpened: Operation.READ,
    ConnectionClosed: Operation.READ,
    CommitOffsets: Operation.READ,
    FetchOffsets: Operation.DESCRIBE,
    DeleteOffsets: Operation.DELETE,
    DeleteGroup: Operation.DELETE,
    DescribeClassicGroup: Operation.DESCRIBE,
    DescribeConsumerGroup: Operation.DESCRIBE,
    ShareHeartbeat: Operation.READ,
    DescribeShareGroup: Operation.DESCRIBE,
    DescribeShareOffsets: Operation.DESCRIBE,
    AlterShareOffsets: Operation.READ,
    DeleteShareOffsets: Operation.DELETE,
}
"""What a caller must be allowed to do with the group, for every request of clients."""


class AuthorizedGroupsService:
    """A ``GroupsService`` of groups that the caller may use, with offsets of topics it may read."""

    def __init__(
        self, inner: GroupsService, authorizer: Authorizer, cluster: ClusterService
    ) -> None:
        """``cluster`` has the names of topics by their ids."""
        self._inner = inner
        self._authorizer = authorizer
        self._cluster = cluster

    async def coordinator_of(self, group_id: str) -> BrokerId:
        self._authorizer.check(Operation.DESCRIBE, Resource(ResourceType.GROUP, group_id))
        return await self._inner.coordinator_of(group_id)

    async def submit[T](self, request: GroupRequest[T]) -> T:
        if isinstance(request, CommitOffsets) and request.transaction is not None:
            transactional_id = request.transaction.transactional_id
            self._authorizer.check(
                Operation.WRITE, Resource(ResourceType.TRANSACTIONAL_ID, transactional_id)
            )
        operation = GROUP_OPERATIONS[type(request)]
        self._authorizer.check(operation, Resource(ResourceType.GROUP, request.group_id))
        answer: object
        if isinstance(request, CommitOffsets):
            answer = await self._commit(request)
        elif isinstance(request, DeleteOffsets):
            refusals = self._authorizer.refusals(Operation.READ, request.partitions)
            kept = allowed(refusals, request.partitions)
            answer = merged(refusals, await self._inner.submit(replace(request, partitions=kept)))
        elif isinstance(request, FetchOffsets):
            answer = await self._fetch(request)
        elif isinstance(request, ConsumerHeartbeat):
            for topic in request.subscribed_topic_names or ():
                self._authorizer.check(Operation.DESCRIBE, Resource(ResourceType.TOPIC, topic))
            access = CallerAccess(self._authorizer.rules, CALLER.get())
            answer = await self._inner.submit(replace(request, access=access))
        elif isinstance(request, DescribeConsumerGroup):
            answer = self._with_visible_topics(await self._describe(request))
        elif isinstance(request, DescribeClassicGroup):
            answer = self._with_visible_topics(await self._inner.submit(request))
        elif isinstance(request, ShareRequest):
            answer = await submit_share_request(request, self._inner, self._authorizer)
        else:
            answer = await self._inner.submit(request)
        return cast("T", answer)

    async def wait_for_updates(self, group_id: str, member_id: str, *, timeout_ms: int) -> bool:
        self._authorizer.check(Operation.READ, Resource(ResourceType.GROUP, group_id))
        return await self._inner.wait_for_updates(group_id, member_id, timeout_ms=timeout_ms)

    async def list_groups(self, which: ListGroups) -> Listed[GroupListing]:
        listed = await self._inner.list_groups(which)
        if self._authorizer.allows(Operation.DESCRIBE, CLUSTER):
            return listed
        visible = [
            group
            for group in listed.entries
            if self._authorizer.allows(
                Operation.DESCRIBE, Resource(ResourceType.GROUP, group.group_id)
            )
        ]
        return replace(listed, entries=visible)

    def _with_visible_topics[Described: (ClassicGroupDescription, ConsumerGroupDescription)](
        self, group: Described
    ) -> Described:
        allows = self._authorizer.allows_topic
        visible = [name for name in group.topics if allows(Operation.DESCRIBE, name)]
        if len(visible) == len(group.topics):
            return group
        return replace(group, topics=visible, has_hidden_topics=True)

    async def _describe(self, request: DescribeConsumerGroup) -> ConsumerGroupDescription:
        group = await self._inner.submit(request)
        names = self._cluster.image.topic_names
        assigned = {
            names[topic_id]
            for member in group.members
            for topic_id in (*member.assignment, *member.target_assignment)
            if topic_id in names
        }
        if not all(self._authorizer.allows_topic(Operation.DESCRIBE, name) for name in assigned):
            # The error must not name the topic.
            raise TopicAuthorizationError(
                f"{CALLER.get().principal} may not describe every topic that the group "
                f"{request.group_id[:100]} reads; an administrator can allow it (ottla acl add)"
            )
        return group

    async def _commit(self, request: CommitOffsets) -> Sequence[Outcome]:
        refusals = self._authorizer.refusals(
            Operation.READ, (offset.topic_partition for offset in request.offsets)
        )
        kept = allowed(refusals, request.offsets)
        if refusals and not kept:
            return refusals  # an error of the whole commit would hide them
        try:
            return merged(refusals, await self._inner.submit(replace(request, offsets=kept)))
        except OttlaError as error:
            if error.retriable or not any(refusals):
                raise
            return [refusal or error for refusal in refusals]

    async def _fetch(self, request: FetchOffsets) -> Sequence[CommittedOffset]:
        if request.partitions is None:
            return [
                offset
                for offset in await self._inner.submit(request)
                if self._authorizer.allows_topic(Operation.DESCRIBE, offset.topic_partition.topic)
            ]
        refusals = self._authorizer.refusals(Operation.DESCRIBE, request.partitions)
        kept = allowed(refusals, request.partitions)
        found = iter(await self._inner.submit(replace(request, partitions=kept)))
        return [
            next(found)
            if refusal is None
            else CommittedOffset(topic_partition=partition, error=refusal)
            for partition, refusal in zip(request.partitions, refusals, strict=True)
        ]


class AuthorizedTransactionsService:
    """A ``TransactionsService`` of transactional ids that the caller may use."""

    def __init__(self, inner: TransactionsService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    def _check(self, operation: Operation, transactional_id: str) -> None:
        self._authorizer.check(operation, Resource(ResourceType.TRANSACTIONAL_ID, transactional_id))

    async def coordinator_of(self, transactional_id: str) -> BrokerId:
        self._check(Operation.DESCRIBE, transactional_id)
        return await self._inner.coordinator_of(transactional_id)

    async def init_producer(
        self, transactional_id: str, *, timeout_ms: int, current: ProducerIdentity | None = None
    ) -> ProducerIdentity:
        self._check(Operation.WRITE, transactional_id)
        return await self._inner.init_producer(
            transactional_id, timeout_ms=timeout_ms, current=current
        )

    async def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Collection[TopicPartition],
        *,
        verify_only: bool = False,
    ) -> list[Outcome]:
        self._check(Operation.WRITE, transactional_id)
        wanted = list(partitions)
        refusals = self._authorizer.refusals(Operation.WRITE, wanted)
        if any(refusals):
            # All of them or none, as in Kafka.
            return [refusal or _NOT_ATTEMPTED for refusal in refusals]
        return await self._inner.add_partitions(
            transactional_id, producer, wanted, verify_only=verify_only
        )

    async def add_group(
        self, transactional_id: str, producer: ProducerIdentity, group_id: str
    ) -> Callable[[], bool]:
        self._check(Operation.WRITE, transactional_id)
        self._authorizer.check(Operation.READ, Resource(ResourceType.GROUP, group_id))
        return await self._inner.add_group(transactional_id, producer, group_id)

    async def end(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        *,
        commit: bool,
        raise_epoch: bool = False,
    ) -> ProducerIdentity:
        self._check(Operation.WRITE, transactional_id)
        return await self._inner.end(
            transactional_id, producer, commit=commit, raise_epoch=raise_epoch
        )

    async def abort(self, request: AbortOpenTransaction) -> None:
        self._authorizer.check(Operation.ALTER, CLUSTER)
        await self._inner.abort(request)

    async def list_transactions(
        self,
        *,
        states: Collection[str] = (),
        producer_ids: Collection[int] = (),
        longer_than_ms: int = -1,
        pattern: str = "",
        reports_gaps: bool = False,
    ) -> Listed[TransactionListing]:
        found = await self._inner.list_transactions(
            states=states,
            producer_ids=producer_ids,
            longer_than_ms=longer_than_ms,
            pattern=pattern,
            reports_gaps=reports_gaps,
        )
        visible = [
            one
            for one in found.entries
            if self._authorizer.allows(
                Operation.DESCRIBE, Resource(ResourceType.TRANSACTIONAL_ID, one.transactional_id)
            )
        ]
        return replace(found, entries=visible)

    async def list_commits(self, topics: Collection[str]) -> Listed[ProducerId]:
        for topic in topics:
            self._authorizer.check(Operation.READ, Resource(ResourceType.TOPIC, topic))
        return await self._inner.list_commits(topics)

    async def describe_transaction(self, transactional_id: str) -> TransactionDescription:
        self._check(Operation.DESCRIBE, transactional_id)
        found = await self._inner.describe_transaction(transactional_id)
        return replace(
            found,
            partitions=[
                partition
                for partition in found.partitions
                if self._authorizer.allows_topic(Operation.DESCRIBE, partition.topic)
            ],
        )


class AuthorizedMarkersService:
    """A ``TransactionMarkersService`` for tools that may alter the cluster."""

    def __init__(self, inner: TransactionMarkersService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        if not self._authorizer.allows(Operation.CLUSTER_ACTION, CLUSTER):
            self._authorizer.check(Operation.ALTER, CLUSTER)
        return await self._inner.write_markers(markers)
