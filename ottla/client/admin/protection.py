"""Asks whether brokers would reject a deletion, before the steps that lead up to it.

Brokers enforce :mod:`ottla.common.config.protection`. But an operation that first cancels tasks or
deletes a group must not fail halfway, and a question is pointless if its answer is rejected.
"""

from contextlib import suppress

from ottla.client.admin.queue_creation import own_configs
from ottla.client.admin.session import session_of
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.common.config.protection import check_unprotected
from ottla.model.administration import ConfigResource
from ottla.model.errors import TopicAuthorizationError, UnknownTopicOrPartitionError
from ottla.v1.topics_pb2 import DeleteTopicsRequest


async def check_not_protected(admin: ShareGroupAdmin, topic: str, action: str) -> None:
    """Raise :exc:`PolicyViolationError` for a protected topic whose settings are visible."""
    with suppress(TopicAuthorizationError, UnknownTopicOrPartitionError):
        check_unprotected(topic, await own_configs(admin, ConfigResource.topic(topic)), action)


async def check_deletable(admin: ShareGroupAdmin, topic: str) -> None:
    """Also raise :exc:`TopicDeletionDisabledError`, which even an empty request gets."""
    await check_not_protected(admin, topic, "deleted")
    await session_of(admin).call_any(lambda to: to.topics.DeleteTopics, DeleteTopicsRequest())
