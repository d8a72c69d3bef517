"""Batches go to topics that the caller may write to, by the rules of this very moment."""

import weakref
from collections.abc import Iterator, Sequence
from typing import Any

import pytest

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.services import PartitionToAppend
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.records import AuthorizedProduceService
from ottla.common.runtime.memory import memory_budget
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import TopicAuthorizationError
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace


class Metadata:
    image = ClusterImage(cluster_id="c")

    def allow(self, *users: str) -> None:
        rules = frozenset(
            Acl(
                ResourceType.TOPIC, "orders", PatternType.LITERAL,
                f"User:{user}", "*", Operation.WRITE, Permission.ALLOW,
            )
            for user in users
        )  # fmt: skip
        self.image = replace(self.image, acls=rules)


class Appended:
    """Notes which partitions came with a refusal."""

    def __init__(self) -> None:
        self.refused: list[bool] = []

    def begin_produce(self, partitions: Sequence[PartitionToAppend], **_: Any) -> None:
        self.refused = [
            isinstance(partition.refusal, TopicAuthorizationError) for partition in partitions
        ]


@pytest.fixture(autouse=True)
def ann() -> Iterator[None]:
    token = CALLER.set(Caller("User:ann", "127.0.0.1"))
    yield
    CALLER.reset(token)


def produced(service: Any, inner: Appended, *topics: str) -> list[bool]:
    partitions = [PartitionToAppend(TopicPartition(topic, 0), ()) for topic in topics]
    service.begin_produce(partitions, acks=-1, timeout_ms=0)
    return inner.refused


def test_rules_of_the_moment_decide() -> None:
    metadata, inner = Metadata(), Appended()
    authorizer = Authorizer(metadata, super_users=(), allow_without_rule=False)
    service: Any = AuthorizedProduceService(inner, authorizer)  # type: ignore[arg-type]

    metadata.allow("ann")
    assert produced(service, inner, "orders") == [False]
    assert produced(service, inner, "orders", "diary") == [False, True]
    metadata.allow("bob")
    assert produced(service, inner, "orders") == [True]
    CALLER.set(Caller("User:bob", "127.0.0.1"))
    assert produced(service, inner, "orders") == [False]


@pytest.mark.slow
def test_permissions_to_write_are_cached_up_to_a_limit() -> None:
    class Name(str):
        __slots__ = ("__weakref__",)

    authorizer = Authorizer(Metadata(), super_users=("User:ann",), allow_without_rule=False)
    first = weakref.ref(name := Name("first"))
    assert authorizer.may_write(name)
    del name

    assert first() is not None

    count = memory_budget().cache_bytes // 249
    assert all(authorizer.may_write(f"{number:0249}") for number in range(count))

    assert first() is None
