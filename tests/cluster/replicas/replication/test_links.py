"""A follower keeps one call per leader: when it dials, what it sends, and when it hangs up."""

import asyncio
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.replication.follow_messages import Sent, acknowledgements_of, encode
from ottla.cluster.replicas.replication.leader_link import (
    FOLLOW_REDIAL_MAX_MS,
    FOLLOW_REDIAL_MIN_MS,
)
from ottla.cluster.replicas.replication.link_status import LASTING_MS
from ottla.cluster.replicas.replication.replica_fetcher import LINK_IDLE_MS, ReplicaFetcher
from ottla.cluster.replicas.rounds.incoming import IncomingRounds
from ottla.cluster.replicas.rounds.messages import ROUND_ROW, encode_round
from ottla.cluster.replicas.rounds.write_behind import WriteBehind
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.listeners import REPLICATION_NAMES
from ottla.common.runtime.system_clock import SystemClock
from ottla.model.administration import LinkFailure
from ottla.model.errors import BrokerNotAvailableError, StorageError
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage, GrpcEndpoint
from ottla.model.limits import FOLLOW_CREDIT_BYTES, PARTITIONS_PER_REQUEST_MAX
from ottla.model.replacing import replace
from ottla.replication.follower import Acknowledge, Begin, LinkClosed, LinkOpened
from ottla.storage.journal.entries import Part
from ottla.v1.replication_pb2 import FollowRequest
from simulation.loop import let_pass, now_ms, run_in_virtual_time
from tests.cluster.replicas.replication.calls import End
from tests.cluster.replicas.replication.following import THIRD
from tests.cluster.world import DIRECTORY, ME, OTHER, broker

BEGIN = Begin(
    generation=1,
    leader_epoch=0,
    fetch_offset=5,
    last_fetched_epoch=None,
    durable_end_offset=9,
    log_start_offset=0,
)
ACKNOWLEDGE = Acknowledge(generation=1, end_offset=7, log_start_offset=0)


class Call(End):
    def __init__(self, address, replication_port):
        self.requests = []
        super().__init__(lambda message: self.requests.append(FollowRequest.FromString(message)))
        self.port, self.replication_port = address.port, replication_port
        self.began_ms = now_ms()

    def send_records(self, size_bytes=0):
        self.arrive(encode([Sent(999, 1, records=bytes(size_bytes))]))

    def send_round(self, number, *, handle):
        body = Part(bytes(20), 0, 0, 0, 1, memoryview(b"batch")).encode()
        self.arrive(encode_round(number, [ROUND_ROW.pack(handle, 1, 0)], body))

    def fail(self):
        self.arrive(BrokerNotAvailableError("the call broke"))

    def all_of(self, field):
        return [each for request in self.requests for each in getattr(request, field)]


class Replica:
    """A followed partition that begins as soon as its link is open."""

    topic_id = UUID(int=1)
    topic_partition = TopicPartition("orders", 0)
    acknowledgement = ACKNOWLEDGE
    has_key_index = False

    def __init__(self, leader, *, is_in_sync):
        self.leader = leader
        self.is_in_sync = is_in_sync
        self.events = []

    def step(self, event):
        self.events.append(type(event))
        if isinstance(event, LinkOpened):
            self.call.begin(self, BEGIN)


class Follower:
    def __init__(self):
        brokers = {each: broker(each) for each in (ME, OTHER, THIRD)}
        self.metadata = MetadataCache(ClusterImage(cluster_id="c" * 22, brokers=brokers))
        self.directory = DataDirectory(DIRECTORY)
        self.calls = []
        self.rate = None
        self.rounds = IncomingRounds(WriteBehind(apply=None, failed=None))
        self.fetcher = ReplicaFetcher(
            broker_id=ME,
            incarnation_id=bytes(16),
            metadata=self.metadata,
            dial=self._dial,
            address_of=lambda image: Address(image.host, image.grpc_port),
            logs=None,
            directory=self.directory,
            rounds=SimpleNamespace(incoming=self.rounds, receive=self.rounds.add),
            clock=SystemClock(),
            log_thread=None,
            lag_time_max_ms=900,
            catch_up_rate=lambda: self.rate,
        )

    async def _dial(self, address, replication_port, status):
        self.calls.append(Call(address, replication_port))
        return self.calls[-1]

    async def follow(self, leader=OTHER, *, is_in_sync=True):
        replica = Replica(leader, is_in_sync=is_in_sync)
        self.fetcher.assign(replica)
        await let_pass(1)
        return replica

    async def journal_rounds(self):
        await let_pass(1)
        self.rounds.begin_write([], [], room_bytes=1_000)
        self.rounds.end_write()
        await let_pass(1)

    async def register(self, broker_id, **changes):
        image = self.metadata.image
        brokers = {**image.brokers, broker_id: replace(broker(broker_id), **changes)}
        offset = image.metadata_offset + 1
        self.metadata.publish(replace(image, brokers=brokers, metadata_offset=offset))
        await let_pass(1)


def with_follower(test):
    async def scenario():
        follower = Follower()
        running = asyncio.create_task(follower.fetcher.run())
        await test(follower)
        assert running.cancel()
        await asyncio.wait([running])
        assert all(call.is_cancelled for call in follower.calls)

    return lambda: run_in_virtual_time(scenario())


@with_follower
async def test_failure_is_reported_once_it_lasts_and_until_the_leader_responds(follower):
    await follower.follow()
    reports = []
    for _ in range(LASTING_MS // FOLLOW_REDIAL_MAX_MS + 1):
        reports.append(follower.fetcher.link_failures())
        follower.calls[-1].arrive(BrokerNotAvailableError("HTTP status 503"))
        await let_pass(FOLLOW_REDIAL_MAX_MS + 10)
    reports.append(follower.fetcher.link_failures())
    follower.calls[-1].send_records()
    await let_pass(1)

    assert reports[:2] == [(), ()]
    assert reports[-1] == (
        LinkFailure(leader_id=OTHER, reason="HTTP status 503", stops_replication=True),
    )
    assert follower.fetcher.link_failures() == ()


@with_follower
async def test_partitions_of_one_leader_share_a_call_that_identifies_itself_once(follower):
    for leader in (OTHER, OTHER, THIRD):
        await follower.follow(leader)

    first, second = follower.calls
    assert [len(call.all_of("begin")) for call in (first, second)] == [2, 1]
    assert [request.HasField("identity") for request in first.requests] == [True, False]
    assert [request.credit_bytes for request in first.requests] == [FOLLOW_CREDIT_BYTES, 0]


@with_follower
async def test_begin_states_the_log_and_whether_the_replica_catches_up(follower):
    await follower.follow(is_in_sync=False)

    (begin,) = follower.calls[0].all_of("begin")
    assert (begin.last_fetched_epoch, begin.durable_end_offset, begin.catching_up) == (-1, 5, True)


@with_follower
async def test_heartbeat_is_sent_three_times_per_lag_time(follower):
    replica = await follower.follow()
    await let_pass(910)

    replica.call.acknowledgements.add(replica)
    await let_pass(1)

    alive = [request.alive for request in follower.calls[0].requests]
    assert alive == [False, True, True, True, False]


@with_follower
async def test_released_partition_is_ended_once_and_its_pending_messages_are_dropped(follower):
    replica = await follower.follow()
    (call,) = follower.calls
    replica.call.begin(replica, BEGIN)
    replica.call.acknowledgements.add(replica)
    follower.fetcher.release(replica)
    await let_pass(400)

    assert call.all_of("end") == [begin.handle for begin in call.all_of("begin")]
    assert (call.all_of("packed_acknowledgements"), replica.call) == ([], None)


@with_follower
async def test_end_of_a_partition_is_sent_at_once(follower):
    follower.fetcher.release(await follower.follow())
    await let_pass(1)

    assert len(follower.calls[0].all_of("end")) == 1


@with_follower
async def test_new_begin_voids_an_unsent_acknowledgement(follower):
    replica = await follower.follow()
    replica.call.acknowledgements.add(replica)
    replica.call.begin(replica, BEGIN)
    await let_pass(1)

    assert follower.calls[0].all_of("packed_acknowledgements") == []


@with_follower
async def test_credit_is_returned_a_quarter_at_a_time_even_for_dropped_batches(follower):
    await follower.follow()
    (call,), quarter = follower.calls, FOLLOW_CREDIT_BYTES // 4
    for size_bytes in (quarter - 1, 1, quarter - 1):
        call.send_records(size_bytes)
        await let_pass(1)

    assert [request.credit_bytes for request in call.requests] == [FOLLOW_CREDIT_BYTES, quarter]


@with_follower
async def test_rejected_calls_back_off_until_one_is_served(follower):
    await follower.follow()
    pauses_ms = []
    for is_served in [False] * 7 + [True, False]:
        call, failed_ms = follower.calls[-1], now_ms()
        if is_served:
            call.send_records()
        call.fail()
        await let_pass(FOLLOW_REDIAL_MAX_MS + 1)
        pauses_ms.append(follower.calls[-1].began_ms - failed_ms)

    doubling = [min(FOLLOW_REDIAL_MIN_MS << number, FOLLOW_REDIAL_MAX_MS) for number in range(7)]
    assert pauses_ms == doubling + doubling[:2]


@with_follower
async def test_new_call_carries_nothing_of_the_broken_one(follower):
    kept, released = await follower.follow(), await follower.follow()
    follower.calls[0].fail()
    await let_pass(1)
    follower.fetcher.release(released)
    await let_pass(FOLLOW_REDIAL_MIN_MS)

    _, call = follower.calls
    assert kept.events == [LinkOpened, LinkClosed, LinkOpened]
    assert (len(call.all_of("begin")), call.all_of("end")) == (1, [])


@with_follower
async def test_leader_counts_as_lost_from_the_end_of_a_served_call_until_the_next(follower):
    await follower.follow(OTHER)
    await follower.follow(THIRD)
    served, rejected = follower.calls
    served.send_records()
    served.fail()
    rejected.fail()
    failed_s = now_ms() / 1000
    await let_pass(1)
    assert follower.fetcher.lost_leaders() == {OTHER: pytest.approx(failed_s)}

    await let_pass(FOLLOW_REDIAL_MIN_MS)
    assert follower.fetcher.lost_leaders() == {}


@with_follower
async def test_idle_link_is_closed_and_made_again_when_needed(follower):
    await follower.follow(THIRD)
    follower.fetcher.release(await follower.follow())
    await let_pass(LINK_IDLE_MS - 10)
    assert [call.is_cancelled for call in follower.calls] == [False, False]

    await let_pass(20)
    await follower.follow()

    assert [call.is_cancelled for call in follower.calls] == [False, True, False]


@with_follower
async def test_failed_directory_copies_nothing(follower):
    replica = await follower.follow()
    follower.directory.fail(StorageError("the disk failed"))

    await follower.follow(THIRD)
    await let_pass(LINK_IDLE_MS)

    assert (replica.call, len(follower.calls)) == (None, 1)


@with_follower
async def test_only_a_leader_that_moved_is_called_again(follower):
    await follower.follow(OTHER)
    await follower.follow(THIRD)

    await follower.register(OTHER, grpc_port=1)
    await let_pass(FOLLOW_REDIAL_MAX_MS)

    assert [call.is_cancelled for call in follower.calls] == [True, False, False]
    assert follower.calls[-1].port == 1


@with_follower
async def test_no_leader_is_called_before_this_incarnation_is_registered(follower):
    await follower.register(ME, incarnation_id=b"an earlier start")
    await follower.follow()
    assert follower.calls == []

    await follower.register(ME, broker_epoch=7)

    assert follower.calls[0].requests[0].identity.broker_epoch == 7


@with_follower
async def test_catch_up_rate_is_shared_by_lagging_links_and_sent_when_it_changes(follower):
    follower.rate = 1_000
    await follower.follow(OTHER, is_in_sync=False)
    await follower.follow(THIRD, is_in_sync=False)
    for follower.rate in (1_000, 1_000, None):
        await follower.register(ME)
    await let_pass(400)  # a heartbeat

    rates = [
        request.catch_up_bytes_per_second
        for request in follower.calls[0].requests
        if request.HasField("catch_up_bytes_per_second")
    ]
    assert rates == [1_000, 500, 0]


@with_follower
async def test_partition_added_between_calls_begins_only_with_the_next_call(follower):
    await follower.follow()
    follower.calls[0].fail()
    await let_pass(1)

    replica = await follower.follow()

    assert replica.events == []


@with_follower
async def test_new_call_returns_no_credit_for_batches_of_the_broken_one(follower):
    await follower.follow()
    for _ in range(2):
        follower.calls[-1].send_records(FOLLOW_CREDIT_BYTES // 4 - 1)
        await let_pass(1)
        follower.calls[-1].fail()
        await let_pass(FOLLOW_REDIAL_MIN_MS + 1)

    assert sum(each.credit_bytes for each in follower.calls[1].requests) == FOLLOW_CREDIT_BYTES


def test_broken_call_is_logged(caplog):
    @with_follower
    async def break_call(follower):
        await follower.follow()
        follower.calls[0].fail()
        await let_pass(1)

    break_call()

    assert caplog.messages == ["replica.link_closed"]


@with_follower
async def test_acknowledgement_never_precedes_a_begin_that_needs_a_second_message(follower):
    await follower.follow()
    for _ in range(PARTITIONS_PER_REQUEST_MAX + 1):
        follower.fetcher.assign(last := Replica(OTHER, is_in_sync=True))
    last.call.acknowledgements.add(last)
    await let_pass(1)

    sizes = [
        (len(each.begin), len(list(acknowledgements_of(each))))
        for each in follower.calls[0].requests
    ]
    assert sizes[1:] == [(PARTITIONS_PER_REQUEST_MAX, 0), (1, 1)]


@with_follower
async def test_link_shows_whether_its_call_is_open(follower):
    link = (await follower.follow()).call
    assert ": open, 1 partitions" in repr(link)

    follower.calls[0].fail()
    await let_pass(1)

    assert ": closed" in repr(link)


# --- Rounds ---


def acknowledged_rounds(call):
    return [
        (request.acknowledged_round, [(each.round, each.handle) for each in request.excluded])
        for request in call.requests
        if request.acknowledged_round or request.excluded
    ]


@with_follower
async def test_acknowledgement_of_a_round_has_its_own_exclusions(follower):
    await follower.follow()
    (call,) = follower.calls
    call.send_round(1, handle=7)
    call.send_round(2, handle=8)
    await follower.journal_rounds()
    call.send_round(3, handle=9)
    await follower.journal_rounds()

    assert acknowledged_rounds(call) == [(1, [(1, 7)]), (2, [(2, 8)]), (3, [(3, 9)])]


@with_follower
async def test_rounds_of_a_broken_call_are_not_acknowledged_on_the_next(follower):
    await follower.follow()
    (broken,) = follower.calls
    broken.sent.clear()
    for number in (1, 2):
        broken.send_round(number, handle=7)
        await follower.journal_rounds()
    broken.send_round(3, handle=7)
    broken.fail()
    await let_pass(2 * FOLLOW_REDIAL_MIN_MS)

    await follower.journal_rounds()

    assert acknowledged_rounds(follower.calls[1]) == []


@pytest.mark.parametrize("name", REPLICATION_NAMES)
def test_leader_is_called_again_when_it_registers_another_replication_port(name):
    @with_follower
    async def scenario(follower):
        await follower.follow()
        await follower.register(OTHER, grpc_listeners=(GrpcEndpoint(name, "ignored", 7292),))
        await let_pass(2 * FOLLOW_REDIAL_MIN_MS)

        assert [call.replication_port for call in follower.calls] == [None, 7292]

    scenario()
