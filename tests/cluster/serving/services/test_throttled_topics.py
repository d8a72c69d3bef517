"""Over a client's quota of new and deleted partitions nothing is changed."""

from collections.abc import Sequence
from typing import Any

from ottla.cluster.serving.services.client_rates import QuotaWindows
from ottla.cluster.serving.services.quotas import BrokerQuotasService
from ottla.cluster.serving.services.throttled_topics import ThrottledTopicsService
from ottla.controller.requests import NewPartitions, NewTopic
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.image import ClusterImage, QuotaEntity
from tests.broker.grpc.fakes import FixedClock


class Metadata:
    def __init__(self, rate: float) -> None:
        quotas = {QuotaEntity("ANONYMOUS"): {"controller_mutation_rate": rate}}
        self.image = ClusterImage(cluster_id="c", client_quotas=quotas)


class Topics:
    """Makes everything, and remembers it."""

    def __init__(self) -> None:
        self.done: list[Any] = []

    async def create_topics(self, topics: Sequence[NewTopic], **_: Any) -> list[Any]:
        self.done += [topic.name for topic in topics]
        return [f"made {topic.name}" for topic in topics]

    async def delete_topics(self, topics: Sequence[Any], **_: Any) -> list[None]:
        self.done += topics
        return [None for _ in topics]

    async def create_partitions(self, topics: Sequence[NewPartitions], **_: Any) -> list[None]:
        self.done += [topic.name for topic in topics]
        return [None for _ in topics]

    def describe_topics(self, names: Sequence[str], *, include_internal: bool) -> Any:
        del names, include_internal


def rated(rate: float) -> tuple[ThrottledTopicsService, Topics]:
    metadata, topics = Metadata(rate), Topics()
    windows = QuotaWindows(samples=1, size_ms=1_000)
    quotas = BrokerQuotasService(metadata, windows=windows, clock=FixedClock())
    return ThrottledTopicsService(topics, quotas, metadata), topics


async def test_topics_over_the_quota_are_refused_and_those_within_are_made() -> None:
    service, topics = rated(2.0)
    wanted = [NewTopic("a", partitions=1), NewTopic("b", partitions=1), NewTopic("c", partitions=1)]

    first, second, third = await service.create_topics(wanted, validate_only=False, timeout_ms=0)

    assert first == "made a"
    assert isinstance(second, ThrottlingQuotaExceededError)
    assert second.wait_ms == 500
    assert isinstance(third, ThrottlingQuotaExceededError)
    assert topics.done == ["a"]


async def test_deletions_and_new_partitions_have_the_same_quota() -> None:
    service, topics = rated(1.0)

    (grown,) = await service.create_partitions([NewPartitions("a", 3)], validate_only=False)
    (deleted,) = await service.delete_topics(["a"])

    assert grown is None
    assert isinstance(deleted, ThrottlingQuotaExceededError)
    assert topics.done == ["a"]


async def test_validation_costs_nothing() -> None:
    service, topics = rated(1.0)
    for _ in range(3):
        await service.create_topics([NewTopic("a")], validate_only=True, timeout_ms=0)

    assert topics.done == ["a"] * 3
