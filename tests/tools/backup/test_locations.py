"""A location keeps whole backups and foreign files, loses leftovers, and reports damage exactly."""

import errno
import os
import socket
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from ottla.common.runtime.directory_store import DirectoryStore
from ottla.common.runtime.objects import StoreUnavailableError
from ottla.storage.chunks.writer import NewFile
from ottla.tools.backup.ages import HOUR_MS, kept_backups
from ottla.tools.backup.attempt import Attempt
from ottla.tools.backup.chunks import PUT_THREADS, PUTS_AT_ONCE, BackupFiles
from ottla.tools.backup.errors import (
    BackupError,
    DamagedBackupError,
    MissingBackupError,
    WrongLocationError,
)
from ottla.tools.backup.lease import EXPIRY_MS, RENEWAL_MS, Holder
from ottla.tools.backup.maintenance import Pruner, verify
from ottla.tools.backup.repeating import Repetition
from ottla.tools.backup.store import FORMAT, FORMAT_FILE, BackupStore, open_backups
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import StoreFaults
from tests.support.virtual_time import Threads
from tests.tools.backup.test_buckets import Bucket, written
from tests.tools.backup.test_repeating import Repeated

BACKUPS = Path("/backups")


class Directory:
    """Takes the same backups as a :class:`Bucket`, and has these empty files at first."""

    back_up = Bucket.back_up

    def __init__(self, *names, disk=None):
        self.disk = disk or SimulatedDisk(seed=0)
        self.store = BackupStore(DirectoryStore(BACKUPS, self.disk))
        self.add(*names)

    def add(self, *names):
        for name in names:
            self.disk.make_directory((BACKUPS / name).parent)
            self.disk.replace(BACKUPS / name, b"")

    def attempt(self, *_):
        return Attempt(BackupStore(DirectoryStore(BACKUPS, self.disk)))

    def wall_ms(self):
        return 0


def problems_of(store):
    return verify(store, store.numbers(), lambda *_: None)


def names_of(*manifests):
    return {file.name for each in manifests for file in each.files()}


def before(bucket, kind, name, action):
    def once(*call):
        if call == (kind, name):
            bucket.before_call = lambda *_: None
            action()

    bucket.before_call = once


# --- Directories ---


def test_backup_removes_temporary_format_files_and_manifests_but_no_other_files():
    directory = Directory(f"{FORMAT_FILE}.ab-0.tmp")
    directory.back_up()
    foreign = ["000001.manifest.bak", "notes.tmp", f"{FORMAT_FILE}.txt"]
    directory.add("000002.manifest.ab-1.tmp", *foreign)

    directory.back_up()

    ours = {FORMAT_FILE, "000001.manifest", "000002.manifest", "data/"}
    assert set(directory.store.objects.children()) == {*ours, *foreign}


def test_backup_replaces_the_files_of_an_interrupted_one():
    directory = Directory()
    first = directory.back_up()
    directory.add("data/000002/000000.log", "data/000002/000009.log")

    second = directory.back_up()

    assert names_of(second) - names_of(first) == {"000002/000000.log", "000002/000001.log"}
    assert directory.store.sizes().keys() == names_of(first, second)
    assert problems_of(directory.store) == {1: [], 2: []}


def test_directory_of_a_newer_format_is_not_changed_and_its_format_is_quoted_briefly():
    directory = Directory()
    directory.store.objects.put(FORMAT_FILE, b"v" * 99)
    operations = directory.disk.operations

    with pytest.raises(WrongLocationError, match=r"contains 'v{40}', but this version"):
        directory.back_up()

    assert directory.disk.operations == operations


@pytest.mark.parametrize(
    "command", [Directory.back_up, lambda it: Pruner(it.store, keep=1).prune(0)]
)
def test_directory_is_locked_until_an_attempt_is_closed(command):
    directory = Directory()
    with closing(directory.attempt()) as attempt:
        attempt.begin("shop")
        with pytest.raises(BackupError, match="which creates or prunes a backup"):
            command(directory)

    command(directory)


def test_files_are_removed_if_their_manifest_cannot_be_written_to_a_directory():
    class Failing(SimulatedDisk):
        def rename(self, source, target):
            if target.suffix == ".manifest":
                self.fail("rename", errno.EIO)
            super().rename(source, target)

    directory = Directory(disk=Failing(seed=0))

    with pytest.raises(BackupError, match="Input/output error"):
        directory.back_up()

    assert directory.store.sizes() == {}


def test_failed_call_to_a_directory_is_not_retried(tmp_path):
    errors = [AssertionError("retried"), StoreUnavailableError("down")]

    def fail():
        raise errors.pop()

    with pytest.raises(BackupError, match="down"):
        open_backups(tmp_path).call(fail)


# --- Buckets ---


def test_directory_of_an_attempt_in_a_bucket_has_twelve_random_digits():
    class Highest(Random):
        def randrange(self, stop):
            return stop - 1

    attempt = Attempt(Bucket().backups(), random=Highest())
    attempt.begin("shop")

    assert written(attempt).name == f"000001{'9' * 12}/000000.log"


def test_attempt_that_was_overtaken_before_its_commit_creates_no_manifest():
    bucket = Bucket()
    first = bucket.back_up()
    (late := bucket.attempt("b")).begin("shop")
    bucket.now_ms += EXPIRY_MS
    bucket.back_up()
    bucket.calls.clear()

    with pytest.raises(BackupError, match="another command has created a backup"):
        late.commit(first)

    assert bucket.calls["create"] == 0


@pytest.mark.parametrize("others", [1, 2])
def test_attempt_that_is_overtaken_during_its_commit_fails(others):
    def overtake():
        bucket.now_ms += EXPIRY_MS
        for _ in range(others):
            bucket.back_up("b")
        bucket.prune()

    bucket = Bucket()
    before(bucket, "create", "000001.manifest", overtake)

    with pytest.raises(BackupError, match="another command has created a backup"):
        bucket.back_up()

    assert problems_of(bucket.backups()) == {others: []}


def test_files_are_kept_if_their_manifest_may_still_reach_the_bucket():
    class Late(Bucket):
        def create(self, name, content):
            self.faults = StoreFaults(completes_late=name.endswith(".manifest"))
            try:
                return super().create(name, content)
            finally:
                self.faults = StoreFaults()

    bucket = Late()
    with pytest.raises(BackupError, match="did not respond"):
        bucket.back_up()

    bucket.complete_late_writes()

    assert problems_of(bucket.backups()) == {1: []}


@pytest.mark.parametrize(
    ("fault", "kind"), [("is_down", BackupError), ("rejects", WrongLocationError)]
)
def test_only_a_store_that_rejects_a_call_is_a_wrong_location(fault, kind):
    setattr(bucket := Bucket(), fault, True)

    with pytest.raises(BackupError) as raised:
        bucket.backups().numbers()

    assert raised.type is kind


def test_expired_lease_is_removed_by_the_next_backup():
    bucket = Bucket()
    bucket.attempt("killed").begin("shop")
    bucket.now_ms += EXPIRY_MS

    bucket.back_up()

    assert bucket.list("locks") == []


def test_lease_is_not_renewed_before_its_interval_whatever_the_clock_shows():
    bucket = Bucket()
    bucket.now_ms = 5 * RENEWAL_MS
    (attempt := bucket.attempt()).begin("shop")
    locks = bucket.list("locks")
    bucket.now_ms += RENEWAL_MS - 1

    written(attempt)

    assert bucket.list("locks") == locks


def test_holder_of_a_lease_is_this_process_on_this_host():
    host = "".join(c if c.isascii() and c.isalnum() else "-" for c in socket.gethostname())

    assert Holder.this_process() == (host, os.getpid())


class Busy(Threads):
    """Starts no work until it is shut down, and then finishes what is not cancelled."""

    def __init__(self, size):
        super().__init__()
        self.size = size
        self.hold()

    def shutdown(self, *, cancel_futures=False):
        if not cancel_futures:
            self.release()


def test_one_thread_writes_the_files_of_a_backup_and_closing_cancels_what_has_not_begun():
    bucket, pools, begun = Bucket(), {}, []
    store = BackupStore(bucket, threads=lambda size, name: pools.setdefault(name, Busy(size)))
    (attempt := Attempt(store)).begin("shop")

    with closing(BackupFiles(attempt)) as files:
        files.finish(NewFile("log"))
        pools["ottla-backup"].submit(begun.append, "work")

    sizes = {name: pool.size for name, pool in pools.items()}
    assert (sizes, store.sizes(), begun) == ({"ottla-backup": 1, PUT_THREADS: PUTS_AT_ONCE}, {}, [])


# --- Damage ---


def test_changed_byte_is_detected_by_the_checksum_of_its_file():
    bucket = Bucket()
    file, store = bucket.back_up().metadata, bucket.backups()
    bucket.put(f"data/{file.name}", bytes(each ^ 1 for each in store.read(file)))
    bucket.put("000001.manifest", bucket.objects["000001.manifest"].replace(b"shop", b"ship"))

    assert store.problem_of(file).endswith("is damaged: it does not match its checksum")
    with pytest.raises(
        DamagedBackupError, match="manifest is damaged: it does not match its check"
    ):
        store.manifest(1)


@pytest.mark.parametrize(
    ("error_number", "kind"), [(errno.EIO, DamagedBackupError), (errno.EMFILE, BackupError)]
)
def test_unreadable_manifest_counts_as_damaged_only_after_an_io_error(error_number, kind):
    directory = Directory()
    directory.back_up()
    directory.disk.fail("read", error_number, name_suffix=".manifest")

    with pytest.raises(BackupError, match=os.strerror(error_number)) as raised:
        directory.store.manifest(1)

    assert raised.type is kind


def test_manifests_are_listed_newest_first_without_damaged_and_missing_ones():
    bucket = Bucket()
    for _ in range(4):
        bucket.back_up()
    bucket.put("000003.manifest", b"damaged")
    store = bucket.backups()

    assert [each.number for each in store.newest_first()] == [4, 2, 1]
    assert [each.number for each in store.newest_first([2, 3, 9])] == [2]


def test_missing_backup_of_an_empty_location_is_reported_as_such():
    (bucket := Bucket()).put(FORMAT_FILE, FORMAT)

    with pytest.raises(MissingBackupError, match="has no backup 1; it has none"):
        bucket.backups().manifest(1)


# --- Pruning ---


def test_pruning_keeps_the_files_of_a_first_backup_that_is_still_running():
    bucket = Bucket()
    (attempt := bucket.attempt()).begin("shop")
    file = written(attempt)

    assert (bucket.prune(), list(bucket.backups().sizes())) == ([], [file.name])


def test_pruning_removes_late_files_of_attempts_at_the_newest_backup_but_no_foreign_files():
    bucket = Bucket()
    needed = {f"data/{name}" for name in names_of(bucket.back_up())}
    foreign = {"data/README", "data/old/000000.log", "data/1/old/000000.log"}
    for name in (f"data/000001{'0' * 12}/000000.log", *foreign):
        bucket.put(name, b"")

    bucket.prune()

    assert {each.name for each in bucket.list("data")} == needed | foreign


@pytest.mark.parametrize("times_ms", [(0, 1, HOUR_MS + 1), (5, 5, 5)])
def test_thinning_keeps_every_backup_of_the_last_hour(times_ms):
    assert kept_backups(dict(enumerate(times_ms)), keep=1, since_ms=0, thins=True) == {0, 1, 2}


def test_failure_of_pruning_is_reported_until_pruning_succeeds():
    def forbid(kind, name):
        is_removal = kind == "delete" and name.endswith(".manifest")
        repeated.bucket.rejects = is_removal and not repeated.warnings

    repeated = Repeated(keep=1)
    repeated.bucket.before_call = forbid

    assert (repeated.run(150).store.numbers(), repeated.metric("is_pruning_failing")) == ([3], 0)
    (warning,) = repeated.warnings
    assert warning.startswith("pruning failed, and is retried after the next backup: s3://")


def test_backups_that_take_longer_than_the_interval_follow_each_other_at_once():
    repeated = Repeated()
    repeated.repetition = Repetition(repeated.store, 5_000, repeated.warnings.append)

    assert repeated.run(25).starts_s == [0, 10, 20]


def test_last_success_is_zero_in_a_location_without_a_complete_backup():
    repeated = Repeated()
    repeated.bucket.put(FORMAT_FILE, FORMAT)

    assert repeated.run(5).metric("last_success_timestamp_seconds") == 0
