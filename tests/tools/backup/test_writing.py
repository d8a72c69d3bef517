"""Writing a backup bounds what it puts at once, renews its lease, and stops when interrupted."""

import os
from concurrent.futures import Future
from contextlib import closing

import pytest

from ottla.common.runtime.objects import StoreUnavailableError
from ottla.storage.chunks.writer import NewFile
from ottla.tools.backup.calls import RetriedCalls
from ottla.tools.backup.chunks import PUT_BYTES_AT_ONCE, PUTS_AT_ONCE, BackupFiles
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.lease import EXPIRY_MS, RENEWAL_MS
from ottla.tools.backup.store import BackupStore, writer_of
from tests.support.virtual_time import Threads
from tests.tools.backup.test_buckets import Bucket, written
from tests.tools.backup.test_repeating import Repeated


class Lazy(Threads):
    """Does a piece of work only when its result is awaited."""

    def submit(self, fn, /, *args):
        class Awaited(Future):
            def result(self, *_):
                return fn(*args)

        return Awaited()


@pytest.mark.parametrize(("size_bytes", "count"), [(1, PUTS_AT_ONCE), (PUT_BYTES_AT_ONCE // 3, 3)])
def test_copying_waits_for_the_oldest_put_only_beyond_a_limit(size_bytes, count):
    bucket, pools, stored = Bucket(), [], []
    attempt = bucket.attempt()
    attempt.store = BackupStore(bucket, threads=lambda *_: pools.append(Lazy()) or pools[-1])
    attempt.begin("shop")

    with closing(BackupFiles(attempt)) as files:
        for _ in range(count + 1):
            new = NewFile("log")
            new.size_bytes = size_bytes
            files.finish(new)
            stored.append(len(attempt.store.sizes()))

    assert stored == [0] * count + [1]
    assert [each.is_shut_down for each in pools] == [True, True]


def test_lease_is_renewed_at_its_interval_and_its_holder_and_expiry_are_named():
    bucket = Bucket()
    (attempt := bucket.attempt("a", os.getpid())).begin("shop")
    for bucket.now_ms, seconds in ((RENEWAL_MS - 1, 51), (RENEWAL_MS, 61)):
        written(attempt)

        with pytest.raises(
            BackupError, match=f"process {os.getpid()} on a, .* retry in {seconds} s"
        ):
            bucket.back_up("a", pid=1)

    bucket.now_ms += EXPIRY_MS - 1
    with pytest.raises(BackupError, match="retry in 1 s"):
        bucket.back_up("b")


def test_files_name_the_backup_that_wrote_them_in_a_directory_and_in_a_bucket():
    names = "000007/0.log", "000007" + "1" * 12 + "/0.log", "1" * 12 + "/0.log"

    assert list(map(writer_of, names)) == [7, 7, int("1" * 12)]


def test_failure_in_a_block_stops_retries_until_the_next_backup():
    attempts, bucket = [], Bucket()
    store = BackupStore(bucket, calls=RetriedCalls(Threads(), [0, 0]))

    def count_attempts():
        def fail():
            attempts[-1] += 1
            raise StoreUnavailableError

        attempts.append(0)
        with pytest.raises(BackupError):
            store.call(fail)

    with store.interruptible():
        pass
    count_attempts()
    with pytest.raises(KeyError), store.interruptible():
        raise KeyError
    count_attempts()
    (attempt := bucket.attempt()).store = store
    attempt.begin("shop")
    count_attempts()

    assert attempts == [3, 1, 3]


def test_repetition_reports_its_interval_and_starts_each_series_of_failures_afresh():
    down = BackupError("down")
    repeated = Repeated([down, down, None, down], keep=1).run(80)

    assert repeated.starts_s == [0, 1, 3, 63, 64]
    assert (repeated.metric("interval_seconds"), repeated.metric("is_pruning_failing")) == (60, 0)
    assert Repeated([down] * 9).run(5).metric("last_success_timestamp_seconds") == 0


def test_attempt_that_ends_before_its_manifest_leaves_no_files_in_a_bucket():
    bucket = Bucket()
    with closing(bucket.attempt()) as attempt:
        attempt.begin("shop")
        name = f"data/{written(attempt).name}"
        assert name in bucket.objects

    assert name not in bucket.objects
