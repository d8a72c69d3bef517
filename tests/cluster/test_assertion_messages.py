"""An object that a broker's assertions print shows its identity and its state."""

from pathlib import Path

import pytest

from ottla.cluster.replicas.replication.send_progress import SendProgress
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.runtime.open_files import OpenFiles
from ottla.common.runtime.purgatory import Purgatory
from ottla.coordinator.classic.group import ClassicGroup
from ottla.coordinator.consumer.group import ConsumerGroup
from ottla.coordinator.shard import GroupShard
from ottla.coordinator.share.group import ShareGroup
from ottla.coordinator.stored_time import StoredTime
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.replication.leader import IsrMember
from ottla.v1.replication_pb2 import FollowPartition
from simulation.machines.disk import SimulatedDisk
from tests.cluster.coordination.coordinator.group_world import GroupWorld
from tests.cluster.world import OTHER, ManualClock
from tests.support.batches import batch

SETTINGS = GroupSettings()
IMAGE = ClusterImage(cluster_id="c")


def test_second_loading_of_a_shard_fails_with_its_size():
    shard = GroupShard(SETTINGS, new_member_id=str)
    shard.image_changed(IMAGE, 0)
    shard.loaded(0)

    with pytest.raises(AssertionError, match="<GroupShard 0 groups, 0 offsets>"):
        shard.loaded(0)


def test_waiting_for_a_commit_beyond_the_limit_fails_with_the_number_of_waiters():
    commits = CommitWaiters(ManualClock(), waiters_max=0)

    with pytest.raises(AssertionError, match="<CommitWaiters 0>"):
        commits.watch(TopicPartition("web", 0), 1, 0, pytest.fail)


def test_waiting_for_a_key_twice_fails_with_the_conditions():
    with pytest.raises(AssertionError, match="<Waiter for web at 1, web at 2>"):
        Purgatory(ManualClock()).watch([("web", 1), ("web", 2)], deadline_ms=0, done=pytest.fail)


def test_group_of_each_type_prints_its_type_and_id():
    classic = ClassicGroup("billing", SETTINGS, str, StoredTime(), 0)
    consumer = ConsumerGroup("billing", SETTINGS, new_member_id=str, image=IMAGE)
    share = ShareGroup("billing", SETTINGS.share, IMAGE)

    assert repr(classic).startswith("<ClassicGroup 'billing' Empty")
    assert repr(consumer).startswith("<ConsumerGroup 'billing' Empty, 0 members")
    assert repr(share) == "<ShareGroup 'billing', 0 members>"


async def test_hosted_shard_prints_its_partition_and_state():
    world = GroupWorld()
    await world.start()
    await world.create_offsets_topic()
    printed = repr(await world.led())
    await world.stop()

    assert printed == "<HostedShard <GroupLog __consumer_offsets-0 in epoch 0> leading>"


async def test_progress_of_a_follower_prints_its_partition_and_broker(leading):
    progress = SendProgress(
        leading.partition("orders"),
        FollowPartition(),
        IsrMember(OTHER, 1),
        changes=None,
        updates=None,
        sent_rounds=None,
    )

    assert repr(progress).startswith(f"<SendProgress of orders-0 to broker {OTHER}: sent to 0")


async def test_segment_prints_its_offsets_and_size(world):
    sent = batch(b"a", b"b")
    await world.appended(sent)

    printed = repr(world.partition().log.segments.active)

    assert printed == f"<Segment [0,2) {len(sent)} bytes in web-0>"


def test_file_whose_descriptor_was_closed_prints_its_path():
    files = OpenFiles(SimulatedDisk(seed=1), descriptors_max=1)
    files.make_directory(Path("/data"))
    first, _ = (files.open(Path("/data", name), create=True) for name in ("first", "second"))

    assert repr(first) == "OpenFile(/data/first, no descriptor)"
