"""Whole brokers in virtual time: what they upload, keep and delete, one fact at a time."""

import pytest

from ottla.common.record.builder import BatchBuilder
from ottla.controller.requests import (
    AlterBrokerConfigs,
    AlterTopicConfigs,
    ConfigChanges,
    CreateTopics,
    NewTopic,
    Reassign,
    Reassignment,
)
from ottla.model.administration import ConfigChange
from ottla.model.errors import OutOfOrderSequenceError
from ottla.model.ids import TopicPartition
from simulation.machines.store import StoreFaults
from simulation.world import Violation
from tests.simulation.small_cluster import running_cluster
from tests.support.batches import batch

pytestmark = pytest.mark.slow

OLD = TopicPartition("old", 0)
ARCHIVED = {"remote.storage.enable": "true", "local.retention.ms": "500"}


class Archiving:
    def __init__(self, cluster):
        self.cluster, self.archives = cluster, cluster.machines[0].settings.archives
        self.store, self.wait = self.archives.store, cluster.wait

    def submit(self, request):
        self.cluster.machines[0].process.submit(request)
        self.wait(300)

    def create(self, **configs):
        configs = ARCHIVED | {key.replace("_", "."): value for key, value in configs.items()}
        self.submit(CreateTopics(topics=(NewTopic(OLD.topic, 1, 2, configs),)))

    def alter(self, **configs):
        changes = tuple(
            ConfigChange(key.replace("_", "."), value) for key, value in configs.items()
        )
        self.submit(AlterTopicConfigs(topics=(ConfigChanges(name=OLD.topic, changes=changes),)))

    def write(self, count=5):
        for _ in range(count):
            now_ms = self.leader.process.clock.wall_ms()
            results = self.cluster.produce(OLD, batch(b"v" * 600, timestamp_ms=now_ms))
            self.wait(50)
            assert not isinstance(results[0], Exception)

    def until(self, condition, within_ms=8_000):
        self.cluster.until(condition, within_ms)

    def write_and_archive(self):
        self.write()
        self.until(lambda: self.local_starts() == {self.partition.log.log_end_offset})

    def hand_over(self):
        """Make a new replica the only one."""
        replicas = self.cluster.image.partition(OLD).replicas
        (new,) = (each for each in self.cluster.machines if each.id not in replicas)
        self.submit(Reassign(partitions=(Reassignment(topic_partition=OLD, replicas=(new.id,)),)))
        self.until(lambda: self.leader is new)
        self.wait(500)

    @property
    def leader(self):
        return self.cluster.machines[self.cluster.image.partition(OLD).leader]

    @property
    def partition(self):
        return self.leader.process.partition(OLD)

    def local_starts(self):
        hosted = (machine.process.partition(OLD) for machine in self.cluster.machines)
        return {each.log.log_start_offset for each in hosted if each is not None}

    def backlog(self):
        return self.leader.process.broker.wired.archive.archiver.backlog(self.partition)

    def garbage(self):
        return self.archives.garbage(self.cluster.image)


@pytest.fixture
def old():
    with running_cluster(has_archive=True) as cluster:
        yield Archiving(cluster)


def test_store_stays_untouched_until_a_topic_is_archived(old):
    old.wait(2_000)

    assert old.store.objects == {}


def test_while_the_store_is_down_producers_continue_and_nothing_is_deleted(old):
    old.create(retention_ms="1000")
    old.store.is_down = True
    old.write()
    old.wait(4_000)

    assert old.local_starts() == {0}
    assert old.backlog().size_bytes > 3_000
    assert "is unavailable" in old.backlog().error

    old.store.is_down = False
    old.until(lambda: old.partition.start_offset == 5, 15_000)
    assert old.backlog() == (0, None, "")


def test_new_leader_rebuilds_a_missing_manifest_and_uploads(old):
    old.create()
    old.write_and_archive()
    root = old.partition.archive.manifest
    old.store.lose(next(each for each in old.store.objects if each.endswith(root.name)))
    old.hand_over()

    old.write_and_archive()

    assert old.partition.archive.manifest.records == 10


def test_nothing_is_uploaded_while_the_manifest_cannot_be_read_or_rebuilt(old):
    old.create()
    old.write_and_archive()
    old.store.denied |= {each for each in old.store.objects if each.endswith((".log", ".page"))}
    old.hand_over()
    before = set(old.store.objects)

    old.write()
    old.wait(3_000)

    assert "archived offsets 0 to 4 of old-0" in old.backlog().error
    assert not [each for each in set(old.store.objects) - before if each.endswith(".log")]
    old.store.denied.clear()
    old.until(lambda: old.partition.archive.end_offset == 10, 15_000)


def test_new_replica_copies_only_the_local_part(old):
    old.create()
    old.write_and_archive()
    old.alter(local_retention_ms="3600000")
    old.write(2)

    old.hand_over()

    assert (old.partition.start_offset, old.local_starts()) == (0, {5})


def test_new_replica_recognises_retries_of_archived_batches(old):
    def send(sequence):
        now_ms = old.leader.process.clock.wall_ms()
        sent = batch(timestamp_ms=now_ms, producer_id=7, producer_epoch=0, sequence=sequence)
        results = old.cluster.produce(OLD, sent)
        old.until(lambda: results)
        return results[0]

    old.create()
    for sequence in range(3):
        send(sequence)
    old.write_and_archive()
    old.hand_over()

    assert [send(sequence).base_offset for sequence in range(3)] == [0, 1, 2]
    assert isinstance(send(4), OutOfOrderSequenceError)
    assert send(3).base_offset == 8


def test_retention_bytes_counts_the_archive_and_the_log_together(old):
    old.create(retention_bytes="2500")
    old.write(10)

    old.until(lambda: old.partition.start_offset > 0 and old.partition.archive.end_offset == 10)
    old.wait(2_000)

    assert 2_500 <= old.partition.archive.size_bytes < 2_500 + old.archives.chunk_bytes + 700


@pytest.mark.parametrize(
    "switch", [{"remote_storage_enable": "false"}, {"remote_log_copy_disable": "true"}]
)
def test_switching_off_keeps_the_archive_and_the_newer_records_until_they_expire(old, switch):
    old.create()
    old.write_and_archive()
    old.alter(**switch)
    old.write()
    old.wait(3_000)
    assert (old.partition.start_offset, old.partition.archive.end_offset) == (0, 5)
    assert old.local_starts() == {5}

    old.alter(retention_ms="100")

    old.until(lambda: old.partition.start_offset == 10 and not old.garbage())


def test_delete_on_disable_deletes_only_what_the_leader_has_not_kept(old):
    old.create()
    old.write_and_archive()
    old.alter(local_retention_ms="3600000")
    old.write()
    old.until(lambda: old.partition.archive.end_offset > 5)

    old.alter(remote_storage_enable="false", remote_log_delete_on_disable="true")

    old.until(lambda: not any(name.endswith(".log") for name in old.store.objects))
    assert old.partition.start_offset == 5


def test_default_of_compaction_does_not_compact_a_topic_with_archived_records(old):
    old.create()
    old.write_and_archive()
    changes = (
        ConfigChange("log.cleanup.policy", "compact"),
        ConfigChange("log.cleaner.backoff.ms", "100"),
    )
    old.submit(AlterBrokerConfigs(brokers=(ConfigChanges(name="", changes=changes),)))

    for _ in range(5):
        builder = BatchBuilder()
        builder.append(
            key=b"same", value=b"v" * 600, timestamp_ms=old.leader.process.clock.wall_ms()
        )
        old.cluster.produce(OLD, builder.build())
        old.wait(500)

    assert old.partition.log.log_end_offset == 10
    assert (old.partition.start_offset, old.cluster.world.counts["compaction.finished"]) == (0, 0)


def test_objects_of_failed_uploads_are_deleted_within_three_delays(old):
    old.create()
    old.write_and_archive()
    old.wait(3 * old.archives.delete_delay_ms)

    def lose_responses(kind, name):
        is_chunk = kind == "put" and name.endswith(".log")
        old.store.faults = StoreFaults(loses_response=float(is_chunk))

    check, old.store.before_call = old.store.before_call, lose_responses
    old.write()
    old.until(lambda: old.backlog().error)
    old.store.before_call, old.store.faults = check, StoreFaults()
    old.until(lambda: old.partition.archive.end_offset == 10)

    old.until(lambda: not old.garbage(), 3 * old.archives.delete_delay_ms)


def test_simulation_fails_if_a_new_manifest_names_a_missing_chunk(old):
    old.create()
    old.write_and_archive()
    del old.store.objects[next(name for name in old.store.objects if name.endswith(".log"))]

    with pytest.raises(Violation, match=r"NamedObjectsExist: .* which is missing"):
        old.write_and_archive()


def test_log_in_a_violation_shows_the_archive_and_the_local_part(old):
    old.create()
    old.write_and_archive()
    log = old.partition.log

    assert repr(old.archives.whole(log)) == f"<archive from 0, and {log}>"


def test_unclean_leader_that_ends_before_the_archive_continues_at_its_end(old):
    old.create(unclean_leader_election_enable="true", min_insync_replicas="1")
    first, replicas = old.leader, old.cluster.image.partition(OLD).replicas
    (second,) = (old.cluster.machines[each] for each in replicas if each != first.id)
    second.kill(power=False)
    old.until(lambda: old.cluster.image.partition(OLD).in_sync_replicas == (first.id,), 15_000)
    old.write()
    old.until(lambda: old.partition.log.log_start_offset == 5)

    first.kill(power=False)
    second.start()
    old.until(lambda: old.cluster.image.partition(OLD).leader == second.id, 20_000)
    old.wait(1_000)

    assert (old.partition.log.log_start_offset, old.partition.log.log_end_offset) == (5, 5)
