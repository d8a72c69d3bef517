"""Enforces the quota on creating and deleting partitions, for both protocols.

Each partition costs the controller and a broker work that delays other requests (KIP-599). Over the
quota nothing is done, and the error says how long to wait.
"""

from collections.abc import Callable, Iterator, Sequence

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import QuotasService, TopicDescription, TopicsService
from ottla.cluster.serving.services.throttled_records import caller_names
from ottla.controller.requests import CreatedTopic, NewPartitions, NewTopic
from ottla.model.errors import InvalidTopicError, OttlaError, Result, ThrottlingQuotaExceededError
from ottla.model.ids import TopicId
from ottla.model.topic_names import SCHEDULED_RECORDS


class ThrottledTopicsService:
    """A ``TopicsService`` that knows quotas."""

    def __init__(
        self, inner: TopicsService, quotas: QuotasService, metadata: MetadataCache
    ) -> None:
        self._inner = inner
        self._quotas = quotas
        self._metadata = metadata

    async def create_topics(
        self, topics: Sequence[NewTopic], *, validate_only: bool, timeout_ms: int
    ) -> list[Result[CreatedTopic]]:
        throttled = self._refusals([] if validate_only else topics, _partitions_of_new)
        refusals = [_reserved(topic) or refusal for topic, refusal in _both(topics, throttled)]
        within = [topic for topic, refusal in _both(topics, refusals) if refusal is None]
        created = iter(
            await self._inner.create_topics(
                within, validate_only=validate_only, timeout_ms=timeout_ms
            )
            if within or not topics
            else ()
        )
        return [refusal or next(created) for _, refusal in _both(topics, refusals)]

    async def delete_topics(
        self, topics: Sequence[str | TopicId], *, timeout_ms: int = 0
    ) -> list[Result[None]]:
        refusals = self._refusals(topics, self._partitions_there)
        within = [topic for topic, refusal in _both(topics, refusals) if refusal is None]
        deleted = iter(
            await self._inner.delete_topics(within, timeout_ms=timeout_ms)
            if within or not topics
            else ()
        )
        return [refusal or next(deleted) for _, refusal in _both(topics, refusals)]

    async def create_partitions(
        self, topics: Sequence[NewPartitions], *, validate_only: bool, timeout_ms: int = 0
    ) -> list[Result[None]]:
        refusals = self._refusals(
            [] if validate_only else topics,
            lambda topic: max(0, topic.partitions - self._partitions_there(topic.name)),
        )
        within = [topic for topic, refusal in _both(topics, refusals) if refusal is None]
        grown = iter(
            await self._inner.create_partitions(
                within, validate_only=validate_only, timeout_ms=timeout_ms
            )
            if within or not topics
            else ()
        )
        return [refusal or next(grown) for _, refusal in _both(topics, refusals)]

    def describe_topics(
        self, names: Sequence[str], *, include_internal: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        return self._inner.describe_topics(names, include_internal=include_internal)

    def _refusals[Wanted](
        self, topics: Sequence[Wanted], count: Callable[[Wanted], int]
    ) -> list[ThrottlingQuotaExceededError | None]:
        """Return for each change why it comes too soon, and take note of the others."""
        rate = self._quotas.mutation_rate(*caller_names()) if topics else None
        if rate is None:
            return []
        refusals: list[ThrottlingQuotaExceededError | None] = []
        for topic in topics:
            wait_ms = rate.wait_ms()
            if wait_ms:
                refusals.append(
                    ThrottlingQuotaExceededError(
                        "nothing was changed: the client creates and deletes partitions faster "
                        f"than its quota (controller_mutation_rate) allows; retry in {wait_ms} ms",
                        wait_ms=wait_ms,
                    )
                )
            else:
                rate.spend(count(topic))
                refusals.append(None)
        return refusals

    def _partitions_there(self, topic: str | TopicId) -> int:
        image = self._metadata.image
        name = topic if isinstance(topic, str) else image.topic_names.get(topic, "")
        found = image.topics.get(name)
        return 0 if found is None else len(found.partitions)


def _reserved(topic: NewTopic) -> OttlaError | None:
    """Its creator would choose the retention of other users' scheduled records."""
    if topic.name != SCHEDULED_RECORDS:
        return None
    return InvalidTopicError(f"{topic.name} is an internal topic; it is created on first use")


def _partitions_of_new(topic: NewTopic) -> int:
    return len(topic.assignments) or topic.partitions or 1


def _both[Wanted](
    topics: Sequence[Wanted], refusals: Sequence[OttlaError | None]
) -> Iterator[tuple[Wanted, OttlaError | None]]:
    return zip(topics, refusals or [None] * len(topics), strict=True)
