"""Sessions end with a revoked right, forget what they are told to, and checks are bounded."""

from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.api.access import CALLER
from ottla.cluster.api.services import FetchLimits, PartitionToFetch
from ottla.cluster.serving.access.administration import AuthorizedTopicsService
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.dead_letters import RESEND_TARGETS_MAX, batches_refusal
from ottla.cluster.serving.access.delivery import AuthorizedShareSession
from ottla.cluster.serving.access.records import AuthorizedFetchSession
from ottla.common.record.batch import split_batches
from ottla.common.record.builder import BatchBuilder
from ottla.model import dead_letters
from ottla.model.acls import Resource, ResourceType
from ottla.model.errors import GroupAuthorizationError, InvalidRecordError, UnknownTopicIdError
from ottla.model.ids import TopicPartition
from tests.cluster.serving.services.test_authorized_produce import Metadata, ann  # noqa: F401

WEB = TopicPartition("web", 0)


def authorizer(*, allows=False, super_users=()):
    return Authorizer(Metadata(), super_users=super_users, allow_without_rule=allows)


class Inner:
    """A session without records."""

    drop = count_inactive = limit_records_held = extend_locks = closed_with = None

    def update(self, *_):
        pass

    async def fetch(self, limits, _order):
        self.waited_ms = limits.max_wait_ms
        return []

    def close(self, **options):
        self.closed_with = options


@pytest.mark.parametrize("call", ["update", "acknowledge", "acquire"])
async def test_share_session_of_a_forbidden_group_ends_without_using_an_attempt(call):
    session = AuthorizedShareSession(
        inner := Inner(), authorizer(), Resource(ResourceType.GROUP, "g")
    )

    with pytest.raises(GroupAuthorizationError):
        await getattr(session, call)(())

    assert inner.closed_with == {"counts_as_attempt": False}


async def test_forbidden_partition_is_reported_at_once_until_the_session_forgets_it():
    session, seen = AuthorizedFetchSession(inner := Inner(), authorizer()), []

    for partitions, forgotten in (([PartitionToFetch(WEB, 0)], []), ([], [WEB]), ([], [])):
        session.update(partitions, forgotten)
        seen.append(
            (
                len(await session.fetch(FetchLimits(max_wait_ms=5, min_bytes=0, max_bytes=0))),
                inner.waited_ms,
            )
        )
        CALLER.set(CALLER.get()._replace(host=f"127.0.0.{len(seen)}"))
    session.close()

    assert (seen, inner.closed_with) == ([(1, 0), (0, 5), (0, 5)], {})


@pytest.mark.parametrize(("super_users", "asked"), [((), 0), (("User:ann",), 1)])
async def test_only_a_super_user_may_ask_the_controller_to_delete_an_unknown_id(super_users, asked):
    async def delete_topics(topics, **_):
        return [None] * len(topics)

    inner, checks = (
        SimpleNamespace(delete_topics=delete_topics),
        authorizer(allows=True, super_users=super_users),
    )

    (result,) = await AuthorizedTopicsService(inner, checks, Metadata()).delete_topics(
        [UUID(int=1)]
    )

    assert result is None if asked else isinstance(result, UnknownTopicIdError)


async def test_topics_that_the_letters_of_one_request_name_are_bounded():
    def letters(numbers):
        builder = BatchBuilder()
        for number in numbers:
            headers = [(dead_letters.TOPIC, b"t%d" % number)]
            builder.append(key=None, value=b"", headers=headers, timestamp_ms=0)
        return split_batches(builder.build())

    most, checks = letters(range(RESEND_TARGETS_MAX)), authorizer(allows=True)

    assert await batches_refusal(checks, "dlq.a", most) is None
    assert isinstance(
        await batches_refusal(checks, "dlq.a", most + letters([-1])), InvalidRecordError
    )
    assert await batches_refusal(checks, "plain", most + letters([-1])) is None
