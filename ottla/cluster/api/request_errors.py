"""Errors in a request's list of partitions, which both the services and the protocols detect."""

from collections import Counter
from collections.abc import Sequence

from ottla.model.errors import InvalidRequestError, UnknownTopicIdError
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX


def check_partition_count(count: int) -> None:
    """Raise :exc:`InvalidRequestError` if a request has too many partitions."""
    if count > PARTITIONS_PER_REQUEST_MAX:
        raise InvalidRequestError(
            f"the request has {count} partitions; specify at most {PARTITIONS_PER_REQUEST_MAX}"
        )


def check_partitions(partitions: Sequence[TopicPartition]) -> None:
    """Raise :exc:`InvalidRequestError` if a request names too many partitions, or one twice."""
    check_partition_count(len(partitions))
    if len(set(partitions)) != len(partitions):
        raise named_twice(Counter(partitions).most_common(1)[0][0])


def named_twice(partition: TopicPartition) -> InvalidRequestError:
    """Return the error for a partition that a request lists more than once."""
    return InvalidRequestError(f"the request has {partition} more than once; specify it once")


def unknown_topic_id(topic_id: object) -> UnknownTopicIdError:
    """Return the error for a topic id that is not in the metadata."""
    return UnknownTopicIdError(f"no topic has the id {topic_id}; refresh the metadata")
