"""A coordinator counts the records that were deleted before a group read them, and only those."""

from functools import partial
from random import Random
from uuid import UUID

import pytest

from ottla.broker.group_parts import new_member_id
from ottla.cluster.coordination.coordinator.lags import sample_groups
from ottla.cluster.coordination.coordinator.loss_watch import LossWatch
from ottla.cluster.replicas.partitions.lag_meter import Lag
from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.config.brokers.resume_settings import RESUME_AT_LOG_START
from ottla.coordinator.known_logs import KnownLogs
from ottla.coordinator.requests import CommitOffsets, DeleteGroup, FetchOffsets, OffsetToCommit
from ottla.coordinator.shard import GroupShard
from ottla.model.ids import TopicPartition
from ottla.model.missed_records import MISSED_RECORDS_KEPT_MS
from ottla.model.replacing import replace
from ottla.model.topic_names import CONSUMER_OFFSETS
from tests.cluster.coordination.coordinator.group_world import GroupWorld
from tests.cluster.world import ME, OTHER

WEB = TopicPartition("web", 0)
SWEEP_INTERVAL_MS = 600_000


class Group:
    """A group that reads a partition of another broker, whose log is :attr:`offsets`."""

    def __init__(self, world):
        self.world, self.offsets, self.has_records, self.is_reachable = (
            world,
            range(1000),
            True,
            True,
        )
        self.known_logs = KnownLogs()
        self.watch = LossWatch(
            world.shards.of_group,
            lambda: world.image,
            self.measure,
            broker_id=ME,
            configured={},
            clock=world.clock,
            known_logs=self.known_logs,
            sweep_interval_ms=SWEEP_INTERVAL_MS,
            deletion_delay_ms=0,
        )

    @property
    def shard(self):
        return self.world.shards.of_group("g")

    async def measure(self, broker_id, positions):
        lag = Lag(int(self.has_records), 0, offsets=self.offsets)
        return dict.fromkeys(positions, lag) if broker_id == OTHER and self.is_reachable else {}

    def expire(self, start):
        self.offsets = range(start, self.offsets.stop)

    async def delete_records(self, start):
        self.expire(start)
        topic = self.world.image.topics["web"]
        partitions = (replace(topic.partitions[0], deleted_before=start),)
        await self.world.put_topic(replace(topic, partitions=partitions))

    async def commit(self, offset, **options):
        offsets = [OffsetToCommit(topic_partition=WEB, offset=offset)]
        await self.watch.commit(CommitOffsets(group_id="g", offsets=offsets, **options), self.shard)

    async def resume(self):
        committed = await self.shard.submit(FetchOffsets(group_id="g", partitions=[WEB]))
        return (await self.watch.with_gaps("g", committed))[0]

    async def missed(self):
        await self.watch.check()
        sample = await sample_groups([self.shard], self.world.image, self.measure, broker_id=ME)
        return sum(lag.missed_records for lag in sample.lags)


@pytest.fixture
async def group():
    world = GroupWorld(
        new_machine=partial(GroupShard, GroupSettings(), new_member_id=new_member_id)
    )
    await world.start()
    await world.create_offsets_topic()
    await world.led()
    await world.change_partition(
        "web", 0, replicas=(OTHER,), in_sync_replicas=(OTHER,), leader=OTHER
    )
    yield Group(world)
    await world.stop()


@pytest.mark.parametrize("seed", range(8))
async def test_count_is_what_a_consumer_has_jumped_over_or_is_about_to(group, seed):
    random, position, jumped = Random(seed), 0, 0
    await group.commit(0)
    for _ in range(25):
        start = group.offsets.start
        match random.choice(["expire", "delete", "resume", "read", "read", "reset"]):
            case "expire":
                group.expire(start + random.randint(1, 20))
            case "delete":
                await group.delete_records(start + random.randint(1, 20))
            case "resume":
                assert (await group.resume()).resume_offset == (start if start > position else None)
            case "read":
                jumped += max(0, start - position)
                position = max(position, start) + random.randint(0, 15)
                await group.commit(position)
            case "reset":
                position, jumped = start + random.randint(0, 15), 0
                await group.commit(position, is_reset=True)
        assert await group.missed() == jumped + max(0, group.offsets.start - position)


async def test_deleting_what_was_just_committed_loses_nothing(group):
    await group.commit(10)
    await group.commit(60)

    await group.delete_records(60)

    assert await group.missed() == 0


async def test_commit_of_records_that_were_fetched_in_time_shortens_the_loss(group):
    await group.commit(10)
    group.expire(60)

    await group.commit(20)

    assert await group.missed() == 40


@pytest.mark.parametrize(("has_records", "missed"), [(False, 0), (True, 1)])
async def test_marker_after_the_commit_is_no_record(group, has_records, missed):
    group.has_records = has_records
    await group.commit(999)
    await group.missed()
    await group.missed()

    group.expire(1000)

    assert await group.missed() == missed


@pytest.mark.parametrize(("has_moved_on", "missed"), [(True, 0), (False, 50)])
async def test_loss_ends_after_a_day_if_the_group_has_moved_on(group, has_moved_on, missed):
    await group.commit(10)
    group.expire(60)
    await group.resume()
    await group.commit(60 if has_moved_on else 10)
    assert await group.missed() == 50

    group.world.clock.passed_ms += MISSED_RECORDS_KEPT_MS

    assert await group.missed() == missed


async def test_next_coordinator_knows_the_loss(group):
    await group.commit(10)
    group.expire(60)
    await group.commit(70)
    await group.missed()
    before = group.shard

    for number in range(len(group.world.image.topics[CONSUMER_OFFSETS].partitions)):
        await group.world.change_partition(CONSUMER_OFFSETS, number, leader_epoch=5)
    await group.world.led()

    assert group.shard is not before
    assert await group.missed() == 50


async def test_loss_is_deleted_with_its_group(group):
    await group.commit(10)
    group.expire(60)
    await group.resume()

    await group.shard.submit(DeleteGroup(group_id="g"))
    await group.commit(60)

    assert await group.missed() == 0


async def test_recreated_topic_has_no_loss(group):
    await group.commit(10)
    group.expire(60)
    await group.resume()
    topic = group.world.image.topics["web"]

    await group.world.put_topic(replace(topic, topic_id=UUID(int=999)))
    group.expire(0)
    await group.commit(60)

    assert await group.missed() == 0


async def test_metadata_stands_in_for_a_leader_that_does_not_respond(group):
    await group.commit(10)
    await group.delete_records(60)
    group.is_reachable = False

    assert (await group.resume()).resume_offset == 60


@pytest.mark.parametrize(
    ("of_all", "of_group", "resumes"),
    [("false", None, False), ("true", "false", False), ("false", "true", True)],
)
async def test_setting_leaves_the_decision_to_the_consumer(group, of_all, of_group, resumes):
    await group.world.publish(
        broker_configs={None: {"group.resume.at.log.start": of_all}},
        group_configs={"g": {RESUME_AT_LOG_START: of_group}} if of_group else {},
    )
    await group.commit(10)
    group.expire(60)

    told = await group.resume()

    assert (told.resume_offset, told.is_out_of_range) == ((60, False) if resumes else (None, True))
    assert (told.offset, await group.missed()) == (10, 50)


async def test_expiry_of_offsets_learns_from_the_leader_where_a_log_starts(group):
    topic_id = group.world.image.topics[WEB.topic].topic_id
    group.expire(100)
    assert group.known_logs.marks_a_place(topic_id, 0, 50)

    await group.watch.look_up_unused()

    assert not group.known_logs.marks_a_place(topic_id, 0, 50)


@pytest.mark.parametrize(("sweeps", "is_kept"), [(1, False), (6, True)])
async def test_offset_does_not_expire_because_its_log_was_empty_long_ago(group, sweeps, is_kept):
    topic_id = group.world.image.topics[WEB.topic].topic_id
    group.offsets = range(100, 100)
    group.known_logs.marks_a_place(topic_id, 0, 100)
    await group.watch.look_up_unused()

    group.world.clock.passed_ms += sweeps * SWEEP_INTERVAL_MS
    await group.watch.look_up_unused()

    assert group.known_logs.marks_a_place(topic_id, 0, 100) is is_kept
