"""Every caller of leaders retries with delays, until a deadline, on its connections' clock."""

from types import SimpleNamespace

import pytest

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import Logs
from ottla.client.admin.pieces import read_pieces
from ottla.client.admin.raw_fetch import fetch_raw
from ottla.client.admin.session import AdminSession
from ottla.client.admin.share_groups import RETRY_MS, describe_delivery
from ottla.client.backoff import Retries
from ottla.client.connections import Connections
from ottla.client.metadata import STORAGE_ERROR_WAIT_MS, patience_ms
from ottla.client.routing import ask_leaders
from ottla.client.settings import ConnectionSettings
from ottla.common.runtime.backoff import Backoff
from ottla.model.errors import LeaderNotAvailableError, PolicyViolationError, StorageError
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.v1 import cluster_pb2, log_pb2, share_groups_pb2, topics_pb2
from simulation.loop import let_pass, now_ms
from tests.support.virtual_time import in_virtual_time

WEB, OTHER = TopicPartition("web", 0), TopicPartition("web", 1)
SETTINGS = ConnectionSettings(request_timeout_ms=3_000)
BACKOFF_MS = 300


class Leader(Connections):
    """The connection to a broker that leads both partitions, and omits ``WEB`` so many times."""

    def __init__(self, omissions=1_000):
        super().__init__(SETTINGS)
        self.omissions, self.asked = omissions, []

    def now_ms(self):
        return now_ms()

    def backoff(self):
        return Backoff(BACKOFF_MS, BACKOFF_MS)

    def to(self, address):
        brokers = [{"id": 0, "host": "leader", "port": 1}]
        topics = [{"name": "web", "partitions": [{"partition": 0}, {"partition": 1}]}]
        calls = SimpleNamespace(
            DescribeCluster=always(cluster_pb2.DescribeClusterResponse(brokers=brokers)),
            GetMetadata=always(cluster_pb2.GetMetadataResponse(brokers=brokers, topics=topics)),
            DescribeTopics=always(topics_pb2.DescribeTopicsResponse(topics=topics)),
            Fetch=self._omitting(log_pb2.FetchResponse),
            ListOffsets=self._omitting(log_pb2.ListOffsetsResponse),
            DeleteRecords=self._omitting(log_pb2.DeleteRecordsResponse),
            DescribeDelivery=self._omitting(share_groups_pb2.DescribeDeliveryResponse),
        )
        services = dict.fromkeys(["cluster", "topics", "log", "share_groups"], calls)
        return SimpleNamespace(address=address, fetch_serialized=always(b""), **services)

    def _omitting(self, kind):
        async def respond(request, **_):
            numbers = [each.partition for each in request.partitions]
            self.asked.append((now_ms(), numbers))
            assert len(self.asked) < 100, "the retries have no bound"
            kept = [each for each in numbers if each or len(self.asked) > self.omissions]
            return kind(partitions=[{"topic": "web", "partition": each} for each in kept])

        return respond


def always(response):
    async def respond(_request, **_):
        return response

    return respond


async def admin_of(leader):
    session = AdminSession(SETTINGS, leader)
    await session.metadata.connect()

    class Connected(Admin):
        def _usable(self):
            return session

    return Connected()


CALLERS = pytest.mark.parametrize("ask", [read_pieces, Admin.list_offsets, Admin.delete_records])


@CALLERS
@in_virtual_time
async def test_omitted_partition_is_retried_with_delays_until_the_timeout(ask):
    admin = await admin_of(leader := Leader())

    with pytest.raises(LeaderNotAvailableError, match="leader:1 returned no result for web-0"):
        await ask(admin, {WEB: 0})

    assert [at_ms for at_ms, _ in leader.asked] == list(range(0, 3_001, BACKOFF_MS))


@CALLERS
@in_virtual_time
async def test_only_the_omitted_partition_is_requested_again(ask):
    admin = await admin_of(leader := Leader(omissions=1))

    assert set(await ask(admin, {WEB: 0, OTHER: 0})) == {WEB, OTHER}
    assert leader.asked == [(0, [0, 1]), (BACKOFF_MS, [0])]


@in_virtual_time
async def test_report_of_offsets_has_an_error_for_an_omitted_partition():
    logs = await Logs.of(await admin_of(Leader()), ["web"], retry_s=0.9)

    assert list(await logs.bounds([WEB, OTHER])) == [OTHER]
    assert (list(logs.errors), now_ms()) == ([WEB], 1_000)


@in_virtual_time
async def test_report_of_a_queue_has_an_error_for_an_omitted_partition():
    rows = await describe_delivery(await admin_of(Leader()), "workers", ["web"])

    assert [row.error for row in rows] == ["leader:1 returned no result for web-0", ""]
    assert now_ms() == RETRY_MS + 100


@in_virtual_time
async def test_raw_fetch_does_not_take_an_omitted_partition_for_an_empty_log():
    session, requested = AdminSession(SETTINGS, Leader()), log_pb2.FetchPartition(topic="web")

    with pytest.raises(LeaderNotAvailableError, match="no result for web-0"):
        await fetch_raw(session, "leader", requested, max_wait_ms=0)


@in_virtual_time
async def test_requests_are_bounded_and_concurrent_and_fail_separately():
    *first, last = (TopicPartition("web", n) for n in range(PARTITIONS_PER_REQUEST_MAX + 1))

    async def ask(_address, partitions):
        await let_pass(5)
        if last not in partitions:
            raise StorageError
        return [log_pb2.PartitionFetched(topic="web", partition=last.partition)]

    entries, errors = await ask_leaders(dict.fromkeys([*first, last], "leader"), ask)

    assert (list(entries), list(errors), now_ms()) == ([last], first, 5)


async def fail_with(retries, *errors):
    for _ in range(100):
        await retries.wait_or_raise(*errors)


@pytest.mark.parametrize(
    ("kind", "after_ms"), [(PolicyViolationError, 0), (StorageError, STORAGE_ERROR_WAIT_MS)]
)
@in_virtual_time
async def test_error_with_the_least_patience_ends_the_retries(kind, after_ms):
    retries = Retries(Leader(), 3_000, patience_ms=patience_ms)

    with pytest.raises(kind):
        await fail_with(retries, LeaderNotAvailableError(), kind())

    assert now_ms() == after_ms


@in_virtual_time
async def test_patience_begins_again_when_an_error_returns():
    retries = Retries(Leader(), 3_000, patience_ms=patience_ms)
    await retries.wait_or_raise(StorageError())
    await retries.wait_or_raise(LeaderNotAvailableError())

    with pytest.raises(StorageError):
        await fail_with(retries, StorageError())

    assert now_ms() == 2 * BACKOFF_MS + STORAGE_ERROR_WAIT_MS


@pytest.mark.parametrize(("from_first_failure", "end_ms"), [(False, 800), (True, 1_400)])
@in_virtual_time
async def test_no_delay_ends_after_the_deadline(from_first_failure, end_ms):
    retries = Retries(Leader(), 1_000, from_first_failure=from_first_failure)
    await let_pass(500)

    with pytest.raises(StorageError):
        await fail_with(retries, StorageError())

    assert now_ms() == end_ms
