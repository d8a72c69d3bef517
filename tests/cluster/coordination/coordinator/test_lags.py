"""A coordinator knows the states and lags of its groups, within bounds."""

from functools import partial

import pytest

from ottla.broker.group_parts import new_member_id
from ottla.cluster.coordination.coordinator.lag_selection import LagSelection, Sweep
from ottla.cluster.coordination.coordinator.lags import (
    GROUP_SERIES_ID_MAX,
    lags_for_history,
    sample_groups,
)
from ottla.cluster.replicas.partitions.lag_meter import LagMeter
from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.metrics.samples import GroupLagSample, GroupSample
from ottla.common.runtime.cache import IDLE_MS
from ottla.coordinator.requests import JoinGroup, MemberProtocol
from ottla.coordinator.shard import GroupShard
from ottla.model.limits import LAG_READING_MAX_MS
from tests.cluster.coordination.coordinator.group_world import GroupWorld
from tests.cluster.world import ME, OTHER, START_MS
from tests.support.batches import batch


class Clock:
    """A minute after the first record; each look at it takes ``step_ms``."""

    def __init__(self, step_ms=0, age_ms=60_000):
        self.passed_ms, self._step_ms, self._age_ms = 0, step_ms, age_ms

    def wall_ms(self):
        return START_MS + self._age_ms

    def now_ms(self):
        self.passed_ms += self._step_ms
        return self.passed_ms


@pytest.fixture
async def world():
    """web-0 has ten records, a second apart."""
    settings = GroupSettings(initial_rebalance_delay_ms=0)
    world = GroupWorld(new_machine=partial(GroupShard, settings, new_member_id=new_member_id))
    await world.start()
    await world.create_offsets_topic()
    await world.led()
    for number in range(10):
        await world.appended(batch(timestamp_ms=START_MS + 1000 * number))
    await world.flushed()
    yield world
    await world.stop()


async def sample(world, meter=None, **bounds):
    meter = meter or LagMeter(world.replicas.by_topic_id, Clock())

    async def measure(broker_id, positions):
        return await meter.measure(positions) if broker_id == ME else {}

    shards = world.shards.shards.values()
    return await sample_groups(shards, world.image, measure, broker_id=ME, **bounds)


async def subscribe(world, group_id):
    await world.groups.submit(
        JoinGroup(
            group_id=group_id,
            member_id="",
            client_id="client",
            client_host="/127.0.0.1",
            protocol_type="consumer",
            protocols=[MemberProtocol(name="range", metadata=b"\0\0\0\0\0\1\0\3web")],
            session_timeout_ms=10_000,
            rebalance_timeout_ms=10_000,
        )
    )


@pytest.mark.parametrize(("committed", "records", "seconds"), [(4, 6, 56), (10, 0, 0), (99, 0, 0)])
async def test_lag_is_what_is_there_and_not_committed(world, committed, records, seconds):
    await world.commit(committed)

    found = await sample(world)

    assert found.lags == [GroupLagSample("group", "web", 0, records, seconds)]
    assert found.lags_left_out == 0


async def test_deleted_records_count_as_missed_and_not_as_lag(world):
    await world.commit(4)
    world.partition().delete_records_before(8)

    assert (await sample(world)).lags == [GroupLagSample("group", "web", 0, 2, 52, 4)]


async def test_group_that_never_committed_has_everything_before_it(world):
    await subscribe(world, "new")

    assert (await sample(world)).lags == [GroupLagSample("new", "web", 0, 10, 60)]


async def test_replica_that_is_out_of_sync_does_not_stand_in_for_a_silent_leader(world):
    await world.commit(4)
    await world.change_partition(
        "web", 0, leader=OTHER, replicas=(ME, OTHER), in_sync_replicas=(OTHER,)
    )

    found = await sample(world)

    assert (found.lags, found.lags_left_out, found.unchecked) == ([], 1, 1)


async def test_of_too_many_groups_those_with_members_are_named_and_all_are_counted(world):
    await world.commit(4, group_id="abandoned")
    await subscribe(world, "working")

    found = await sample(world, groups_max=1)

    assert found.groups == [GroupSample("working", "CompletingRebalance", 1)]
    assert found.states == {"Empty": 1, "CompletingRebalance": 1}


async def test_lags_beyond_the_bound_and_of_long_ids_are_counted(world):
    for name in ("a" * (GROUP_SERIES_ID_MAX + 1), "b", "c"):
        await world.commit(4, group_id=name)

    found = await sample(world, lags_max=1)

    assert ([lag.group for lag in found.lags], found.lags_left_out) == (["b"], 2)


def an_hour_later(world):
    return LagMeter(world.replicas.by_topic_id, Clock(age_ms=3_600_000))


async def commit_all(world, **offsets):
    for name, offset in offsets.items():
        await world.commit(offset, group_id=name)


async def test_healthy_groups_and_lags_are_omitted_before_the_last_one_that_is_behind(world):
    await commit_all(world, a=10, b=10, c=10, z=9)

    found = await sample(world, an_hour_later(world), groups_max=2, lags_max=2)

    assert {each.group for each in found.groups} == {each.group for each in found.lags} == {*"az"}
    assert (found.lags_left_out, found.unchecked) == (2, 0)


async def test_missed_records_are_kept_before_a_healthy_lag(world):
    await commit_all(world, a=9, z=4)
    world.partition().delete_records_before(8)

    assert [each.group for each in (await sample(world, lags_max=1)).lags] == ["z"]


async def test_groups_in_trouble_that_get_no_series_are_unchecked(world):
    await commit_all(world, a=9, z=2, **{"a" * (GROUP_SERIES_ID_MAX + 1): 0})

    found = await sample(world, an_hour_later(world), lags_max=1)

    assert ([each.group for each in found.lags], found.unchecked) == (["z"], 2)


async def test_rebalancing_group_without_a_series_is_unchecked(world):
    for name in "ab":
        await subscribe(world, name)

    assert (await sample(world, groups_max=1)).unchecked == 1


async def test_scrapes_without_time_continue_each_other_and_keep_the_group_in_trouble(world):
    await commit_all(world, a=10, b=10, c=10, d=10, z=9)
    hurried = {"sweep": Sweep(), "has_time": lambda: False, "lags_max": 2}

    found = [await sample(world, an_hour_later(world), **hurried) for _ in range(6)]

    has_last = [any(lag.group == "z" for lag in each.lags) for each in found]
    assert has_last == [False, False, True, True, True, True]
    assert {each.unchecked for each in found} == {3}


def test_wide_group_in_trouble_does_not_displace_another():
    selection = LagSelection(2)
    for number in range(3):
        wide = GroupLagSample("wide", "web", number, 1, 9_000)
        selection.offer(wide, group_index=0, has_members=True)

    selection.offer(GroupLagSample("z", "web", 0, 1, 700), group_index=1, has_members=True)

    assert {each.group for each in selection.lags()} == {"wide", "z"}


async def test_history_begins_with_the_groups_that_were_in_trouble(world):
    await commit_all(world, a=10, b=10, z=9)
    meter, shards = an_hour_later(world), world.shards.shards.values()

    lags = await lags_for_history(
        shards, world.image, lambda _, at: meter.measure(at), broker_id=ME, first={"z"}, lags_max=2
    )

    assert [each.group for each in lags] == ["z", "a"]


async def test_small_lag_that_does_not_move_is_dated_before_larger_ones_that_do(world):
    await commit_all(world, busy=1, stuck=9)
    meter = LagMeter(world.replicas.by_topic_id, Clock(step_ms=LAG_READING_MAX_MS))
    await sample(world, meter)
    await commit_all(world, busy=2)

    assert seconds_of(await sample(world, meter)) == [None, 51]


async def test_lag_of_unknown_age_is_unchecked_once_it_has_not_moved(world):
    await commit_all(world, a=1, b=2, c=3)
    meter = LagMeter(world.replicas.by_topic_id, Clock(step_ms=LAG_READING_MAX_MS))
    sweep = Sweep()

    assert [(await sample(world, meter, sweep=sweep)).unchecked for _ in range(3)] == [0, 1, 0]


def seconds_of(found):
    return [lag.seconds for lag in sorted(found.lags)]


async def test_slow_disk_gives_the_largest_lag_first_and_the_next_at_the_next_scrape(world):
    await world.commit(8, group_id="a")
    await world.commit(2, group_id="b")
    meter = LagMeter(world.replicas.by_topic_id, Clock(step_ms=LAG_READING_MAX_MS))

    first, second = await sample(world, meter), await sample(world, meter)

    assert seconds_of(first) == [None, 58]
    assert seconds_of(second) == [52, 58]


@pytest.mark.extended
async def test_reading_that_no_scrape_needs_any_more_is_forgotten(world):
    await world.commit(8, group_id="a")
    await world.commit(2, group_id="b")
    meter = LagMeter(world.replicas.by_topic_id, clock := Clock(step_ms=LAG_READING_MAX_MS))
    await sample(world, meter)
    await sample(world, meter)
    clock.passed_ms += IDLE_MS
    await world.commit(2, group_id="a")
    await world.commit(1, group_id="b")
    await sample(world, meter)

    await world.commit(8, group_id="a")
    await world.commit(0, group_id="b")

    assert seconds_of(await sample(world, meter)) == [None, 60]
