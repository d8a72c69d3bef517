"""A member whose connection stays closed is removed within seconds, and no other member is."""

from itertools import count
from random import Random

import pytest

from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.coordinator.consumer.connections import (
    CALLS_PER_MEMBER_MAX,
    HEARTBEAT_IN_FLIGHT_MS,
    SILENCE_MAX_MS,
)
from ottla.coordinator.requests import ConnectionClosed, ConnectionOpened
from ottla.model.errors import (
    InvalidRequestError,
    ThrottlingQuotaExceededError,
    UnknownMemberIdError,
)
from ottla.model.limits import RECONNECT_TIMEOUT_MS
from tests.coordinator.consumer_world import Client, ConsumerWorld, settle
from tests.support.seeds import seeds

CALL_IDS = count()


def open_call(world, member_id):
    request = ConnectionOpened(group_id="group", member_id=member_id, call_id=next(CALL_IDS))
    world.group.track_connection(request, world.now_ms)
    return request.call_id


def close_call(world, member_id, call_id, *, by_broker=False):
    request = ConnectionClosed(
        group_id="group", member_id=member_id, call_id=call_id, by_broker=by_broker
    )
    world.group.track_connection(request, world.now_ms)


def members(world):
    return {each.member_id for each in world.describe().members}


@pytest.fixture
def world():
    return ConsumerWorld(GroupSettings(consumer_session_timeout_ms=60_000), orders=4)


def test_successor_has_the_partitions_within_five_seconds_even_after_a_late_assignment(world):
    Client(world, "ended", "orders").join()
    close_call(world, "ended", open_call(world, "ended"))
    world.wait(RECONNECT_TIMEOUT_MS - 1)
    successor = Client(world, "successor", "orders").join()

    world.wait(1)
    world.wait(4_500 - RECONNECT_TIMEOUT_MS)
    successor.beat()

    assert len(successor.has) == 4


def test_static_member_cannot_be_tracked(world):
    Client(world, "a", "orders", group_instance_id="static").join()

    with pytest.raises(InvalidRequestError, match="is static"):
        open_call(world, "a")


def test_stranger_cannot_be_tracked(world):
    with pytest.raises(UnknownMemberIdError):
        open_call(world, "stranger")


def test_calls_of_one_member_are_bounded(world):
    Client(world, "a", "orders").join()
    for _ in range(CALLS_PER_MEMBER_MAX):
        open_call(world, "a")

    with pytest.raises(ThrottlingQuotaExceededError, match="keep only one open"):
        open_call(world, "a")


def test_calls_do_not_extend_a_session(world):
    Client(world, "a", "orders").join()
    world.wait(world.settings.consumer_session_timeout_ms - 1)
    open_call(world, "a")

    world.wait(1)

    assert not members(world)


class Process:
    """A member to which things happen. Each event takes less than a session."""

    def __init__(self, world, member_id, random):
        self.world, self.id, self.random = world, member_id, random
        self.client = Client(world, member_id, "orders").join()
        self.call = open_call(world, member_id)

    def close(self, **how):
        close_call(self.world, self.id, self.call, **how)

    def reconnect(self):
        self.call = open_call(self.world, self.id)

    def wait(self, least_ms, below_ms):
        self.world.wait(self.random.randrange(least_ms, below_ms))

    def is_busy(self):
        self.wait(0, 40_000)

    def is_paused_until_a_ping_times_out(self):
        self.wait(20_000, 30_000)
        self.close()
        self.wait(0, 10_000)
        self.reconnect()

    def reconnects_without_a_heartbeat(self):
        self.close()
        self.wait(0, RECONNECT_TIMEOUT_MS)
        self.reconnect()

    def has_only_heartbeats_for_a_while(self):
        self.close()
        self.wait(HEARTBEAT_IN_FLIGHT_MS, RECONNECT_TIMEOUT_MS)
        self.client.beat()
        self.wait(0, 30_000)
        self.reconnect()

    def reconnects_before_the_close_is_seen(self):
        earlier = self.call
        self.reconnect()
        close_call(self.world, self.id, earlier)

    def gets_a_response_while_it_is_busy(self):
        self.close(by_broker=True)
        self.wait(0, 30_000)
        self.reconnect()

    def ends(self):
        """Return how long ago it has ended."""
        self.wait(0, SILENCE_MAX_MS)
        self.close()
        in_flight_ms = self.random.randrange(HEARTBEAT_IN_FLIGHT_MS)
        self.world.wait(in_flight_ms)
        if self.random.random() < 0.5:
            self.client.beat()
        return in_flight_ms


SURVIVED = (
    Process.is_busy,
    Process.is_paused_until_a_ping_times_out,
    Process.reconnects_without_a_heartbeat,
    Process.has_only_heartbeats_for_a_while,
    Process.reconnects_before_the_close_is_seen,
    Process.gets_a_response_while_it_is_busy,
)


@pytest.mark.parametrize("seed", seeds(20, quick=3))
def test_only_the_end_of_a_process_causes_a_rebalance(world, seed):
    random = Random(seed)
    names = (f"m{number}" for number in count())
    alive = [Process(world, next(names), random) for _ in range(3)]
    for _ in range(60):
        settle(world, *(each.client for each in alive), rounds=3)
        epoch, chosen, chance = world.describe().group_epoch, random.choice(alive), random.random()
        if chance < 0.2:
            world.wait(RECONNECT_TIMEOUT_MS - chosen.ends())
            alive.remove(chosen)
            alive.append(Process(world, next(names), random))
        else:
            if chance < 0.35:
                _lose_coordinator(world, alive, random)
            else:
                random.choice(SURVIVED)(chosen)
            world.wait(RECONNECT_TIMEOUT_MS)
            assert world.describe().group_epoch == epoch
        assert members(world) == {each.id for each in alive}


def _lose_coordinator(world, alive, random):
    """Its calls end before the log is read again, or afterwards if the same broker reads it."""
    early = random.sample(alive, random.randrange(len(alive)))
    for each in early:
        each.close()
    world.read_log_anew()
    for each in alive:
        each.close()
    world.wait(random.randrange(30_000))
    for each in alive:
        each.reconnect()
