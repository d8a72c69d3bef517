"""A group skips no records of partitions that appear during a failover, or of a recreated topic."""

from uuid import uuid4

import pytest

from ottla.controller.requests import CreateTopics, NewTopic
from ottla.controller.topics import TopicDefaults, create_topics
from ottla.coordinator.new_partitions import REPEATED_CHECKS_MAX, SEEN_KEY, SIGHTINGS_MAX
from ottla.coordinator.requests import CommitOffsets, OffsetToCommit
from ottla.model.errors import UnknownTopicOrPartitionError
from ottla.model.ids import TopicPartition
from tests.controller.metadata import Metadata
from tests.coordinator.share_shell import ShareShell
from tests.coordinator.shell import Member, stable
from tests.coordinator.test_new_partitions import begins, join_by_heartbeat


class Cluster(ShareShell):
    """A shard whose images come from a controller."""

    def __init__(self):
        super().__init__()
        self.metadata = Metadata(brokers=1)
        self.create("t")
        self.notify()

    def create(self, name):
        self.wait(1)
        self.metadata.create(name, partitions=1, replication_factor=1)

    def notify(self):
        self.image = self.metadata.machine.state.image
        self.change_image()
        self.wait(1)

    def fail_over(self):
        self.image = self.metadata.machine.state.image
        self.reload()


@pytest.fixture
def cluster():
    return Cluster()


def classic(cluster):
    stable(Member(cluster))


def consumer(cluster):
    join_by_heartbeat(cluster, "t")


def by_pattern(cluster):
    join_by_heartbeat(cluster, expression="t.*")


def stopped(cluster):
    cluster.commit("g", "t", 7)


GROUPS = pytest.mark.parametrize("start", [classic, consumer, by_pattern, stopped])


@GROUPS
def test_partition_added_without_a_coordinator_is_read_from_its_first_record(cluster, start):
    start(cluster)
    cluster.metadata.grow("t", 2)

    cluster.fail_over()

    assert begins(cluster, "t", 1) == 0


@GROUPS
@pytest.mark.parametrize("is_shortened", [False, True])
def test_partition_older_than_the_group_keeps_the_reset_policy(cluster, start, is_shortened):
    cluster.metadata.grow("t", 2)
    cluster.notify()
    start(cluster)
    if is_shortened:
        cluster.log = [(each.key, each.value, 0) for each in cluster.shard.live_records()]

    cluster.fail_over()

    assert begins(cluster, "t", 1) == -1


@pytest.mark.parametrize("start", [classic, by_pattern])
def test_topic_created_without_a_coordinator_is_read_from_its_first_record(cluster, start):
    start(cluster)
    cluster.create("t2")

    cluster.fail_over()

    assert begins(cluster, "t2") == 0


@pytest.mark.parametrize("later_topics", [0, SIGHTINGS_MAX])
def test_classic_members_may_find_a_new_topic_after_a_failover(cluster, later_topics):
    classic(cluster)
    cluster.wait(1_000)
    for number in range(1 + later_topics):
        cluster.create(f"t{number}")
        cluster.notify()
    cluster.commit("other", "t", 1)

    cluster.fail_over()

    assert (begins(cluster, "t"), begins(cluster, "t0")) == (-1, 0)


def test_share_group_starts_only_the_missed_partition_and_only_once(cluster):
    cluster.join(topics=("t",))
    cluster.metadata.grow("t", 2)
    added = TopicPartition("t", 1)

    cluster.fail_over()
    assert cluster.starts() == {added: 0}

    cluster.heartbeat("a", -1)
    cluster.reset(5, added)
    cluster.fail_over()
    assert cluster.starts() == {added: 5}


def test_topic_that_no_group_reads_causes_no_write(cluster):
    classic(cluster)
    before = list(cluster.log)

    cluster.create("other")
    cluster.notify()

    assert cluster.log == before


def test_idle_shard_with_many_groups_spares_its_successor_many_new_topics(cluster):
    for number in range(100):
        cluster.commit(f"g{number}", "t", 1)
    count = len(cluster.log)

    for number in range(REPEATED_CHECKS_MAX // 100 + 1):
        cluster.create(f"other{number}")
    cluster.notify()

    assert [key for key, _, _ in cluster.log[count:]] == [SEEN_KEY]


def test_each_topic_of_a_request_has_its_own_number(cluster):
    state = cluster.metadata.machine.state
    request = CreateTopics(topics=(NewTopic(name="a"), NewTopic(name="b")))

    decision = create_topics(state, request, defaults=TopicDefaults(), new_topic_id=uuid4)

    assert len({each.partition_changed.creation_number for each in decision.records} - {0}) == 2


def test_commit_of_a_member_for_a_deleted_topic_does_not_apply_to_its_successor(cluster):
    member = Member(cluster)
    stable(member)
    cluster.metadata.delete("t")
    cluster.notify()
    member.commit("t", 7)

    cluster.create("t")
    cluster.notify()

    assert begins(cluster, "t") == 0


def test_offset_imported_before_a_topic_is_recreated_applies_to_it(cluster):
    cluster.metadata.delete("t")
    cluster.notify()
    cluster.commit("g", "t", 7)

    cluster.create("t")
    cluster.notify()

    assert begins(cluster, "t") == 7


def test_member_that_still_has_the_deleted_topic_cannot_commit_for_its_successor(cluster):
    epoch = join_by_heartbeat(cluster, "t").member_epoch
    cluster.metadata.delete("t")
    cluster.create("t")
    cluster.notify()
    sender = {"member_id": "m", "generation_or_member_epoch": epoch}

    with pytest.raises(UnknownTopicOrPartitionError, match="was deleted and created again"):
        cluster.commit("g", "t", 7, understands_stale_epochs=True, **sender)

    assert begins(cluster, "t") == 0


def test_late_commit_with_the_old_topic_id_leaves_the_new_offset(cluster):
    late = OffsetToCommit(
        topic_partition=TopicPartition("t", 0), topic_id=cluster.topic_id("t"), offset=7
    )
    cluster.metadata.delete("t")
    cluster.create("t")
    cluster.notify()
    cluster.commit("g", "t", 2)

    cluster.answered(CommitOffsets(group_id="g", offsets=[late]))

    assert begins(cluster, "t") == 2
