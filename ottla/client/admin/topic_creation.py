"""Creates a topic that a client needs for itself, with the configuration that it depends on."""

from contextlib import suppress
from uuid import UUID

from ottla.client.admin.topics import TopicAdmin
from ottla.client.admin.values import NewTopic
from ottla.model.errors import OttlaError, TopicAlreadyExistsError, UnknownTopicOrPartitionError


class MissingTopicError(OttlaError):
    """A topic does not exist, and the settings forbid creating it."""


async def ensure_topic(admin: TopicAdmin, topic: NewTopic, *, may_create: bool) -> UUID | None:
    """Return the id of an existing topic, or create the topic."""
    try:
        return (await admin.describe_topics([topic.name]))[0].topic_id
    except UnknownTopicOrPartitionError as error:
        if not may_create:
            configs = ", ".join(map("=".join, topic.configs.items()))
            raise MissingTopicError(
                f"topic {topic.name} does not exist, and allow_auto_create_topics is False; "
                f"create it with one partition and {configs}"
            ) from error
    with suppress(TopicAlreadyExistsError):
        await admin.create_topics([topic])
    return None
