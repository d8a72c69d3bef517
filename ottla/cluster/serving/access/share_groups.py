"""Authorizes the topics in requests to a share group's coordinator, as Kafka does.

:mod:`ottla.cluster.serving.access.coordination` has already checked the right on the group.
"""

from collections.abc import Sequence

from ottla.cluster.api.access import CALLER
from ottla.cluster.api.services import GroupsService
from ottla.cluster.serving.access.authorizer import Authorizer, allowed, merged
from ottla.coordinator.share.requests import (
    AlterShareOffsets,
    DeleteShareOffsets,
    DescribeShareGroup,
    DescribeShareOffsets,
    ShareGroupDescription,
    ShareHeartbeat,
    ShareOffset,
    ShareRequest,
)
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.errors import TopicAuthorizationError
from ottla.model.replacing import replace


async def submit_share_request(
    request: ShareRequest, inner: GroupsService, authorizer: Authorizer
) -> object:
    """Submit the part of ``request`` that the caller may make, and return the whole response."""
    match request:
        case ShareHeartbeat():
            for topic in request.subscribed_topic_names or ():
                authorizer.check(Operation.DESCRIBE, Resource(ResourceType.TOPIC, topic))
            return await inner.submit(request)
        case DescribeShareGroup():
            return _checked(await inner.submit(request), authorizer)
        case DescribeShareOffsets():
            return await _describe_offsets(request, inner, authorizer)
        case AlterShareOffsets():
            refusals = authorizer.refusals(Operation.READ, (each for each, _ in request.offsets))
            offsets = allowed(refusals, request.offsets)
            if refusals and not offsets:
                return refusals  # a request without offsets would create the group
            return merged(refusals, await inner.submit(replace(request, offsets=offsets)))
        case DeleteShareOffsets():
            refusals = [authorizer.refusal_of_topic(Operation.READ, one) for one in request.topics]
            topics = allowed(refusals, request.topics)
            return merged(refusals, await inner.submit(replace(request, topics=topics)))
        case _:
            raise AssertionError(f"only brokers send {type(request).__name__}")


def _checked(group: ShareGroupDescription, authorizer: Authorizer) -> ShareGroupDescription:
    topics = {topic for member in group.members for topic in member.subscribed_topic_names}
    if not all(authorizer.allows_topic(Operation.DESCRIBE, topic) for topic in topics):
        # The error must not name the topic.
        raise TopicAuthorizationError(
            f"{CALLER.get().principal} may not describe every topic that the share group "
            f"{group.group_id[:100]} reads; an administrator can allow it"
        )
    return group


async def _describe_offsets(
    request: DescribeShareOffsets, inner: GroupsService, authorizer: Authorizer
) -> Sequence[ShareOffset]:
    if request.partitions is None:
        return [
            offset
            for offset in await inner.submit(request)
            if authorizer.allows_topic(Operation.DESCRIBE, offset.topic_partition.topic)
        ]
    refusals = authorizer.refusals(Operation.DESCRIBE, request.partitions)
    kept = allowed(refusals, request.partitions)
    found = iter(await inner.submit(replace(request, partitions=kept)))
    return [
        next(found) if refusal is None else ShareOffset(topic_partition=partition, error=refusal)
        for partition, refusal in zip(request.partitions, refusals, strict=True)
    ]
