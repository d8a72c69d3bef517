"""What the requests of transactions have in common."""

from collections.abc import Iterable, Sequence
from itertools import groupby

from ottla.model.errors import (
    InvalidProducerEpochError,
    InvalidRequestError,
    OttlaError,
    ProducerFencedError,
)
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.transactions import ProducerIdentity


def identity(producer_id: int, producer_epoch: int) -> ProducerIdentity:
    """Return the producer of a request."""
    return ProducerIdentity(ProducerId(producer_id), ProducerEpoch(producer_epoch))


def code_for(error: OttlaError, version: int, *, fenced_from: int = 2) -> int:
    """Return an error's code, or what a client of an older version knows instead of it."""
    if isinstance(error, ProducerFencedError) and version < fenced_from:
        return InvalidProducerEpochError.code
    return error.code


def partitions_of(
    topics: Iterable[tuple[str, Sequence[int]]],
) -> list[TopicPartition]:
    """Return the partitions that a request names, each once; raise if there are too many."""
    partitions = [TopicPartition(name, number) for name, numbers in topics for number in numbers]
    if len(partitions) > PARTITIONS_PER_REQUEST_MAX:
        raise InvalidRequestError(
            f"the request has {len(partitions)} partitions; specify at most "
            f"{PARTITIONS_PER_REQUEST_MAX}"
        )
    return list(dict.fromkeys(partitions))


def by_topic(partitions: Iterable[TopicPartition]) -> list[tuple[str, list[int]]]:
    """Return partitions by their topics."""
    return [
        (topic, [one.partition for one in group])
        for topic, group in groupby(sorted(partitions), lambda one: one.topic)
    ]
