"""Sessions and streams follow each change of the rules, and pass on what the caller may do."""

import pytest

from ottla.cluster.api.services import FetchFailed, FetchLimits, PartitionToFetch
from ottla.cluster.api.share import PartitionAcquired, PartitionToAcknowledge, PartitionToShare
from ottla.cluster.serving.access.delivery import AuthorizedDeliveryService
from ottla.cluster.serving.access.records import (
    AuthorizedFetchService,
    AuthorizedFetchSession,
    AuthorizedFetchStream,
)
from ottla.model.errors import (
    GroupAuthorizationError,
    InvalidGroupIdError,
    TopicAuthorizationError,
)
from tests.cluster.serving.services.test_authorized_produce import ann  # noqa: F401
from tests.integration.access.checked_services import OPEN, SECRET, Cluster, Service, outcome

BOTH = ("read topic open", "read topic secret")
LIMITS = FetchLimits(max_wait_ms=500, min_bytes=1, max_bytes=100)

# --- Fetches ---


class Fetching:
    """A fetch session or stream; a fetch returns the names of its partitions."""

    def __init__(self):
        self.partitions, self.calls = {}, []

    def update(self, partitions, forgotten):
        self.add(partitions)
        self.remove(forgotten)

    def add(self, partitions):
        self.partitions |= {each.topic_partition: each.offset for each in partitions}

    def remove(self, partitions):
        for each in partitions:
            self.partitions.pop(each, None)

    async def fetch(self, *_):
        return list(self.partitions.items())

    def end_of_credit(self):
        self.calls.append("end of credit")

    def close(self):
        self.calls.append("close")


async def fetched(session):
    return [
        (each.topic_partition, outcome(each.error)) if isinstance(each, FetchFailed) else each
        for each in await session.fetch(LIMITS)
    ]


async def test_fetch_session_follows_each_change_of_the_rules_without_an_update():
    cluster, seen = Cluster(*BOTH), []
    session = AuthorizedFetchSession(Fetching(), cluster.authorizer)
    session.update([PartitionToFetch(OPEN, 1), PartitionToFetch(SECRET, 2)])

    for rights in (BOTH, BOTH[:1], BOTH):
        cluster.grant(*rights)
        seen.append(await fetched(session))

    assert seen == [[(OPEN, 1), (SECRET, second)] for second in (2, TopicAuthorizationError, 2)]


async def test_update_of_a_fetch_session_also_checks_its_other_partitions_under_new_rules():
    cluster = Cluster("read topic open")
    session = AuthorizedFetchSession(inner := Fetching(), cluster.authorizer)
    session.update([PartitionToFetch(OPEN, 1)])

    cluster.grant("read topic secret")
    session.update([PartitionToFetch(SECRET, 2)])

    assert inner.partitions == {SECRET: 2}


async def test_fetch_session_reads_no_partition_that_it_was_told_to_forget():
    session = AuthorizedFetchSession(Fetching(), Cluster(*BOTH).authorizer)
    session.update([PartitionToFetch(OPEN, 1), PartitionToFetch(SECRET, 2)])

    session.update([], [OPEN])

    assert await fetched(session) == [(SECRET, 2)]


async def test_fetch_session_is_not_checked_again_while_the_rules_and_the_caller_stay():
    session = AuthorizedFetchSession(inner := Fetching(), Cluster(*BOTH).authorizer)
    session.update([PartitionToFetch(OPEN, 1)])
    inner.partitions[OPEN] = "not updated again"

    assert await fetched(session) == [(OPEN, "not updated again")]


@pytest.mark.parametrize(("partitions", "wait_ms"), [([OPEN], 500), ([OPEN, SECRET], 0)])
async def test_fetch_waits_for_records_unless_it_has_a_rejection_to_report(partitions, wait_ms):
    inner = Service(fetch=lambda _, limits: [limits.max_wait_ms])
    service = AuthorizedFetchService(inner, Cluster("read topic open").authorizer)

    results = await service.fetch([PartitionToFetch(each, 0) for each in partitions], LIMITS)

    assert results[0] == wait_ms


def test_fetch_stream_passes_on_removals_the_end_of_credit_and_its_closing():
    stream = AuthorizedFetchStream(inner := Fetching(), Cluster(*BOTH).authorizer)
    stream.add([PartitionToFetch(OPEN, 1), PartitionToFetch(SECRET, 2)])

    stream.remove([OPEN])
    stream.end_of_credit()
    stream.close()

    assert (inner.partitions, inner.calls) == ({SECRET: 2}, ["end of credit", "close"])


# --- Share groups ---


class Delivery:
    """A delivery service and its session; ``revoked`` takes effect while it waits for records."""

    def __init__(self, *rights):
        self.cluster, self.calls, self.revoked = Cluster(*rights), [], None
        self.service = AuthorizedDeliveryService(self, self.cluster.authorizer)
        self.acquired = [PartitionAcquired(OPEN, b"open"), PartitionAcquired(SECRET, b"secret")]

    def check_group(self, group_id):
        raise InvalidGroupIdError(group_id)

    def open_session(self, *_, **__):
        return self

    def update(self, added, removed):
        self.calls.append(("update", added, removed))

    def drop(self, topic_partition, error):
        self.calls.append(("drop", topic_partition, outcome(error)))

    def acknowledge(self, partitions):
        return [outcome(each.refusal) for each in partitions]

    async def acquire(self, _limits, **_):
        if self.revoked:
            self.cluster.grant("all group workers", *BOTH, f"no {self.revoked}")
        return self.acquired

    def count_inactive(self, count):
        self.calls.append(("inactive", count))

    def limit_records_held(self, records_max):
        self.calls.append(("limit", records_max))

    def extend_locks(self, grace_ms):
        self.calls.append(("extend", grace_ms))

    def close(self, *, counts_as_attempt=True):
        self.calls.append(("close", counts_as_attempt))


DROPPED = ("drop", SECRET, TopicAuthorizationError)


def sharing(*rights):
    delivery = Delivery("read group workers", *rights)
    return delivery, delivery.service.open_session("workers", "member")


def test_share_session_is_not_opened_without_read_on_the_group():
    service = Delivery("all group workers", "no read group workers").service

    with pytest.raises(GroupAuthorizationError):
        service.open_session("workers", "member")


def test_group_that_may_be_read_is_still_checked_by_the_delivery_service():
    with pytest.raises(InvalidGroupIdError):
        Delivery("read group workers").service.check_group("workers")


def test_share_session_adds_only_the_topics_that_may_be_read():
    delivery, session = sharing("read topic open", "describe topic secret")

    session.update([PartitionToShare(OPEN), PartitionToShare(SECRET)], ["removed"])

    assert delivery.calls == [DROPPED, ("update", [PartitionToShare(OPEN)], ["removed"])]


def test_acknowledgement_is_rejected_only_for_a_topic_that_may_not_be_read():
    delivery, session = sharing("read topic open", "describe topic secret")

    rejections = session.acknowledge([PartitionToAcknowledge(each, []) for each in (OPEN, SECRET)])

    assert (rejections, delivery.calls) == ([None, TopicAuthorizationError], [DROPPED])


async def test_records_are_withheld_if_read_on_their_topic_is_revoked_during_the_wait():
    delivery, session = sharing(*BOTH)
    delivery.revoked = "read topic secret"

    assert await session.acquire(None) == delivery.acquired[:1]
    assert delivery.calls == [DROPPED]


async def test_records_are_withheld_if_read_on_the_group_is_revoked_during_the_wait():
    delivery, session = sharing(*BOTH)
    delivery.revoked = "read group workers"

    with pytest.raises(GroupAuthorizationError):
        await session.acquire(None)

    assert delivery.calls == [("close", False)]


async def test_error_of_a_dropped_partition_reaches_the_caller():
    delivery, session = sharing()
    delivery.acquired = [PartitionAcquired(SECRET, error=TopicAuthorizationError("dropped"))]

    assert (await session.acquire(None), delivery.calls) == (delivery.acquired, [])


def test_share_session_passes_on_the_calls_that_need_no_right():
    delivery, session = sharing()

    session.drop(OPEN, None)
    session.limit_records_held(5)
    session.extend_locks(100)
    session.close()

    assert delivery.calls == [("drop", OPEN, None), ("limit", 5), ("extend", 100), ("close", True)]
