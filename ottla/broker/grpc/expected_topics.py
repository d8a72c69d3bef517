"""Checks that a request's topics are those that its client has seen, not others of their names."""

from collections.abc import Mapping
from uuid import UUID

from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage
from ottla.model.topic_names import replaced_topic_error


def topic_id_in(name: str, given: bytes) -> TopicId:
    """Parse the id of a topic; raises :exc:`InvalidRequestError`."""
    try:
        return TopicId(UUID(bytes=given))
    except ValueError:
        raise InvalidRequestError(
            f"the id of topic {name[:100]!r} has {len(given)} bytes; it must have 16"
        ) from None


def check_topic_ids(image: ClusterImage, topic_ids: Mapping[str, bytes]) -> None:
    """Raise :exc:`UnknownTopicIdError` if one of these topics has another id."""
    for name, given in topic_ids.items():
        if name in image.topics and image.topics[name].topic_id != topic_id_in(name, given):
            raise replaced_topic_error(name)
