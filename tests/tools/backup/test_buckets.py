"""In a bucket, no failure, paused writer or concurrent pruning spoils a complete backup.

These tests write backups without a cluster: each reuses its predecessor's first chunk, and replaces
the second. Where a test needs two commands at once, one runs inside a store call of the other.
"""

import itertools
import os
import subprocess
import threading
from contextlib import closing, suppress
from uuid import UUID

import pytest

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.threaded_store import DaemonThreads
from ottla.storage.chunks.chunk import Chunk
from ottla.tools.backup.ages import DAY_MS, HOUR_MS, kept_backups
from ottla.tools.backup.attempt import Attempt
from ottla.tools.backup.calls import RetriedCalls
from ottla.tools.backup.errors import BackupError, WrongLocationError
from ottla.tools.backup.lease import EXPIRY_MS, RENEWAL_MS, Holder
from ottla.tools.backup.maintenance import Pruner, verify
from ottla.tools.backup.manifest import Manifest, PartitionBackup, TopicBackup
from ottla.tools.backup.store import BackupStore
from simulation.machines.disk import SimulatedCrash
from simulation.machines.store import SimulatedStore, StoreFaults
from simulation.workloads.backups import AtOnce
from tests.tools.backup.world import unreported

CHUNK = {"records": 1, "max_timestamp_ms": 0, "has_transactions": False, "first_commit_ms": None}


class Bucket(SimulatedStore):
    """Is also the writers' clock."""

    class Clock:
        def __init__(self, bucket):
            self.now_ms, self.wall_ms = lambda: bucket.now_ms, bucket.wall_ms

    def backups(self, retries=0):
        return BackupStore(self, calls=RetriedCalls(AtOnce(1, ""), [0] * retries))

    def attempt(self, host="a", pid=1, retries=0):
        return Attempt(self.backups(retries), Holder(host, pid), self.Clock(self))

    def back_up(self, host="a", *, cluster_id="shop", **options):
        with closing(self.attempt(host, **options)) as attempt:
            previous = attempt.begin(cluster_id)
            first = previous and next(previous.topics[0].chunks()).file
            files = [first if first and attempt.has(first) else written(attempt), written(attempt)]
            chunks = tuple(
                Chunk(file=file, start_offset=n, end_offset=n + 1, **CHUNK)
                for n, file in enumerate(files)
            )
            partition = PartitionBackup(start_offset=0, end_offset=2, chunks=chunks)
            topic = TopicBackup(
                name="web", topic_id=UUID(int=1), is_compacted=False, partitions=(partition,)
            )
            manifest = Manifest(
                number=attempt.number,
                cluster_id=cluster_id,
                time_ms=self.wall_ms(),
                ottla_version="",
                metadata=written(attempt),
                topics=(topic,),
            )
            attempt.commit(manifest)
        return manifest

    def prune(self, retries=0):
        return Pruner(self.backups(retries), keep=1).prune(None)

    def at_call(self, number, action):
        """Run ``action`` before that call, counted from now; return a list that tells if it ran."""
        calls, ran = itertools.count(1), []

        def before(_kind, _name):
            if next(calls) == number:
                self.before_call = lambda _kind, _name: None
                ran.append(True)
                action()

        self.before_call = before
        return ran

    def assert_intact(self):
        self.before_call, self.faults, self.is_down = lambda *_: None, StoreFaults(), False
        self.complete_late_writes()
        store = self.backups()
        problems = verify(store, store.numbers(), unreported)
        assert problems
        assert not any(problems.values()), problems

    def assert_recovers(self):
        """The next backup and pruning leave exactly one backup."""
        self.assert_intact()
        self.now_ms += EXPIRY_MS
        manifest = self.back_up("last")
        self.prune()
        self.assert_intact()
        needed = {f"data/{file.name}" for file in manifest.files()}
        assert self.objects.keys() == {"ottla-backup", f"{manifest.number:06}.manifest", *needed}


def written(attempt):
    content = os.urandom(8)
    file = attempt.new_file("log", len(content), crc32c(content))
    attempt.put(file, content)
    return file


def at_every_call(command, action, *, backups=2):
    """Yield buckets in which ``action`` interrupted ``command`` at each call, and its result."""
    for number in itertools.count(1):
        bucket, result = Bucket(number), None
        for _ in range(backups):
            bucket.back_up()
        ran = bucket.at_call(number, lambda bucket=bucket: action(bucket))
        with suppress(BackupError, SimulatedCrash):
            result = command(bucket)
        if not ran:
            assert number > 5
            return
        yield bucket, result


def crash(bucket):
    bucket.is_down = True  # no cleanup reaches the store


def crash_during_a_write(bucket):
    bucket.faults = StoreFaults(completes_late=1)


def lose_responses(bucket):
    bucket.faults = StoreFaults(loses_response=1)


@pytest.mark.extended
@pytest.mark.parametrize("command", [Bucket.back_up, Bucket.prune])
@pytest.mark.parametrize("failure", [crash, crash_during_a_write, lose_responses])
def test_a_failure_at_any_call_leaves_only_whole_backups(command, failure):
    for bucket, _ in at_every_call(command, failure):
        bucket.assert_recovers()


def test_a_crash_at_any_call_of_the_first_backup_leaves_a_usable_bucket():
    for bucket, _ in at_every_call(Bucket.back_up, crash, backups=0):
        bucket.is_down = False
        bucket.back_up()
        bucket.assert_recovers()


@pytest.mark.extended
@pytest.mark.parametrize("others", [1, 2])
def test_a_writer_that_outlives_its_lease_harms_no_backup(others):
    def overtake(bucket):
        bucket.now_ms += EXPIRY_MS
        for _ in range(others):
            bucket.other = bucket.back_up("b")
            bucket.prune()

    outcomes = set()
    for bucket, manifest in at_every_call(Bucket.back_up, overtake):
        newest = next(bucket.backups().newest_first())
        assert newest == max(filter(None, (manifest, bucket.other)), key=lambda m: m.number)
        assert manifest is None or manifest.number != bucket.other.number
        outcomes.add(manifest is None)
        bucket.assert_recovers()
    assert outcomes == {True, False}


@pytest.mark.extended
def test_pruning_at_any_call_of_a_backup_lets_it_complete():
    for bucket, manifest in at_every_call(Bucket.back_up, Bucket.prune):
        assert manifest.number == 3
        bucket.assert_recovers()


@pytest.mark.extended
@pytest.mark.parametrize("prunes_too", [False, True])
def test_backups_at_any_call_of_pruning_stay_whole(prunes_too):
    def back_up(bucket):
        bucket.back_up()
        bucket.other = bucket.back_up()
        if prunes_too:
            bucket.prune()

    for bucket, _ in at_every_call(Bucket.prune, back_up):
        assert next(bucket.backups().newest_first()) == bucket.other
        bucket.assert_recovers()


def test_only_one_of_two_clusters_gets_a_location():
    def other_cluster(bucket):
        bucket.now_ms += EXPIRY_MS
        with suppress(WrongLocationError):
            bucket.back_up("b", cluster_id="bank")

    for bucket, _ in at_every_call(Bucket.back_up, other_cluster, backups=0):
        bucket.assert_intact()
        assert len({each.cluster_id for each in bucket.backups().newest_first()}) == 1


@pytest.mark.parametrize("seed", range(20))
def test_retries_outlast_a_faulty_store(seed):
    bucket = Bucket(seed)
    bucket.faults = StoreFaults(fails=0.1, loses_response=0.1, completes_late=0.1)
    for number in range(1, 6):
        assert bucket.back_up(retries=100).number == number
        bucket.prune(retries=100)
    bucket.before_call, bucket.faults = lambda *_: None, StoreFaults()
    bucket.complete_late_writes()
    assert verify(bucket.backups(), [5], unreported) == {5: []}
    bucket.prune()
    bucket.assert_recovers()


def test_a_renewed_lease_keeps_a_second_writer_out_until_it_expires():
    bucket = Bucket()
    (running := bucket.attempt("a", 7)).begin("shop")
    bucket.now_ms += RENEWAL_MS
    written(running)
    bucket.now_ms += EXPIRY_MS - 1

    with pytest.raises(BackupError, match=r"held by process 7 on a, .* retry in 1 s"):
        bucket.back_up("b")
    bucket.now_ms += 1
    assert bucket.back_up("b").number == 1
    assert len(bucket.list("data")) == 3


def test_the_lease_of_a_dead_process_on_this_machine_is_taken_over_at_once():
    bucket = Bucket()
    with subprocess.Popen(["true"]) as ended:
        bucket.attempt("a", ended.pid).begin("shop")
    assert bucket.back_up("a").number == 1


def test_a_store_that_ignores_conditions_is_rejected():
    class Careless(Bucket):
        def create(self, name, content):
            return self.put(name, content) is None

    with pytest.raises(WrongLocationError, match="ignores conditional writes"):
        Careless().back_up()


def test_a_bucket_with_other_objects_is_left_alone():
    bucket = Bucket()
    bucket.put("photos/1", b"")
    with pytest.raises(WrongLocationError, match="contains photos/"):
        bucket.back_up()
    assert list(bucket.objects) == ["photos/1"]


def test_nothing_is_pruned_while_the_newest_backup_lacks_a_file():
    bucket = Bucket()
    bucket.back_up()
    del bucket.objects[f"data/{bucket.back_up().metadata.name}"]
    with pytest.raises(BackupError, match=r"nothing was removed.* is missing"):
        bucket.prune()
    assert bucket.backups().numbers() == [1, 2]


def test_repeated_pruning_reads_no_chunks_and_only_the_newest_manifests():
    bucket = Bucket()
    pruner = Pruner(bucket.backups(), keep=20)
    for _ in range(25):
        bucket.back_up()
        read = []
        bucket.before_call = lambda kind, name, read=read: kind == "get" and read.append(name)
        pruner.prune(None)
    assert set(read) == {"ottla-backup", "000024.manifest", "000025.manifest"}
    bucket.assert_intact()


def test_repeated_pruning_notices_that_the_location_was_emptied():
    bucket = Bucket()
    pruner = Pruner(bucket.backups(), keep=5)
    for _ in range(2):
        bucket.objects.clear()
        bucket.back_up()
        bucket.back_up()
        pruner.prune(None)
    bucket.assert_intact()


def test_verifying_ignores_a_backup_that_is_pruned_meanwhile():
    def verified(bucket):
        return verify(bucket.backups(), [1, 2], unreported)

    for _, problems in at_every_call(verified, Bucket.prune):
        assert problems in ({2: []}, {1: [], 2: []})


def test_thinning_keeps_the_last_hour_then_each_hour_then_each_day():
    times, step_ms = {}, 10 * 60_000
    for number in range(10 * DAY_MS // step_ms + 1):
        times[number] = now_ms = number * step_ms
        kept = kept_backups(times, keep=1, since_ms=now_ms - 7 * DAY_MS, thins=True)
        times = {each: times[each] for each in kept}

    assert set(times.values()) == {
        *range(3 * DAY_MS, now_ms, DAY_MS),
        *range(9 * DAY_MS, now_ms, HOUR_MS),
        *range(now_ms - HOUR_MS, now_ms + 1, step_ms),
    }


@pytest.mark.slow
def test_an_interruption_ends_a_call_that_hangs():
    calls, never = RetriedCalls(DaemonThreads(1, "test")), threading.Event()

    def hang():
        calls.interrupt()
        never.wait()

    with pytest.raises(BackupError, match="interrupted"):
        BackupStore(SimulatedStore(), calls=calls).call(hang)
    never.set()
