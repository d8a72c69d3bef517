"""`--every` keeps its interval, outlasts outages, prunes, and stops cleanly."""

import asyncio
import json
import signal
from contextlib import suppress
from urllib.request import ProxyHandler, build_opener

import pytest

from ottla.model.replacing import replace
from ottla.testing.broker_process import BrokerProcess, free_port
from ottla.tools.backup.errors import BackupError, WrongLocationError
from ottla.tools.backup.lease import Holder, Lease
from ottla.tools.backup.maintenance import Pruner
from ottla.tools.backup.repeating import Repetition
from ottla.tools.backup.store import BackupStore
from simulation.loop import now_ms, run_in_virtual_time
from simulation.workloads.backups import AtOnce
from tests.common.runtime.stores.conftest import bucket  # noqa: F401
from tests.integration.advice.conftest import user  # noqa: F401
from tests.integration.advice.user import eventually, read_until, running
from tests.tools.backup.scripted import WEB
from tests.tools.backup.test_buckets import Bucket
from tests.tools.backup.test_capture import with_records

# ruff: noqa: F811


class Repeated:
    """Backups every minute in virtual time, each of which takes ten seconds."""

    def __init__(self, errors=(), keep=None):
        self.bucket, self.starts_s, self.warnings = Bucket(), [], []
        self.store = BackupStore(self.bucket, threads=AtOnce)
        self.repetition = Repetition(self.store, 60_000, self.warnings.append)
        self._errors, self._pruner = iter(errors), keep and Pruner(self.store, keep=keep)

    async def _create(self):
        self.starts_s.append(now_ms() // 1000)
        if error := next(self._errors, None):
            raise error
        self.bucket.now_ms = now_ms()
        await asyncio.sleep(10)
        return self.bucket.back_up()

    def run(self, seconds):
        running = self.repetition.run(self._create, self._pruner)
        with pytest.raises(TimeoutError):
            run_in_virtual_time(asyncio.wait_for(running, seconds))
        return self

    def metric(self, name):
        return self.repetition.registry.get_sample_value(f"ottla_backup_{name}")


def test_intervals_count_from_start_to_start():
    repeated = Repeated().run(150)

    assert repeated.starts_s == [0, 60, 120]
    assert repeated.metric("last_success_timestamp_seconds") == repeated.bucket.wall_ms() / 1000
    assert repeated.metric("duration_seconds") == 10


def test_failures_are_retried_with_a_delay_that_grows_up_to_the_interval():
    repeated = Repeated([BackupError("down")] * 8).run(260)

    assert repeated.starts_s == [0, 1, 3, 7, 15, 31, 63, 123, 183, 243]
    assert repeated.metric("failures_total") == len(repeated.warnings) == 8


def test_wrong_location_ends_the_command_only_before_the_first_success():
    with pytest.raises(WrongLocationError):
        Repeated([WrongLocationError()]).run(100)
    assert Repeated([None, WrongLocationError()]).run(100).store.numbers() == [1, 2]


def test_key_that_may_not_write_ends_the_command():
    repeated = Repeated()
    repeated.bucket.before_call = lambda kind, _: setattr(repeated.bucket, "rejects", kind == "put")

    with pytest.raises(BackupError, match="rejected the credentials"):
        repeated.run(100)


def test_last_success_is_read_from_the_store_after_a_restart():
    repeated = Repeated([BackupError("down")] * 9)
    time_ms = repeated.bucket.back_up().time_ms

    assert repeated.run(5).metric("last_success_timestamp_seconds") == time_ms / 1000


@pytest.mark.parametrize("errors", [[], [BackupError("down")]], ids=["running", "restarted"])
def test_incomplete_backup_is_no_success_in_the_metrics(errors):
    async def create():
        cluster.unreadable[WEB], cluster.time_ms = {0}, 2_000
        return await cluster.back_up(full=True)

    async def fail():
        raise errors[0]

    async def run():
        await cluster.back_up()
        if errors:
            await create()
        await asyncio.wait_for(repetition.run(fail if errors else create), 30)

    cluster = with_records(0)
    repetition = Repetition(cluster.store, 60_000, print)
    with pytest.raises(TimeoutError):
        run_in_virtual_time(run())

    names = ("last_success_timestamp_seconds", "newest_timestamp_seconds", "incomplete_partitions")
    assert [repetition.registry.get_sample_value(f"ottla_backup_{n}") for n in names] == [1, 2, 1]


def test_backups_continue_while_pruning_fails():
    repeated = Repeated(keep=1)

    def forbid(kind, name):
        repeated.bucket.rejects = kind == "delete" and name.endswith(".manifest")

    repeated.bucket.before_call = forbid

    assert repeated.run(150).store.numbers() == [1, 2, 3]
    assert repeated.metric("is_pruning_failing") == 1


class Sharing:
    """Commands on several machines that share a bucket, with a backup every minute."""

    def __init__(self, duration_s):
        self.bucket, self.created, self.warnings, self.metrics = Bucket(), [], [], {}
        self._duration_s = duration_s

    async def command(self, host, *, from_s, until_s):
        async def create():
            self.bucket.now_ms = now_ms()
            lease = Lease(store, Holder(host, 1), Bucket.Clock(self.bucket))
            try:
                lease.acquire()
                for _ in range(self._duration_s):
                    await asyncio.sleep(1)
                    self.bucket.now_ms = now_ms()
                    lease.renew()
                manifest = self.bucket.back_up(host)
            finally:
                lease.release()
            self.created.append(host)
            return manifest

        await asyncio.sleep(from_s)
        store = BackupStore(self.bucket, threads=AtOnce)
        repetition = Repetition(store, 60_000, self.warnings.append, is_shared=True)
        self.metrics[host] = repetition.registry.get_sample_value
        with suppress(TimeoutError):
            await asyncio.wait_for(repetition.run(create), until_s - from_s)

    def run(self, **lives_s):
        async def run():
            self.bucket.back_up()
            await asyncio.gather(
                *(self.command(host, from_s=a, until_s=b) for host, (a, b) in lives_s.items())
            )

        run_in_virtual_time(run())
        return self


@pytest.mark.parametrize("start_s", [0, 5, 30, 59])
def test_commands_that_share_a_location_create_one_backup_per_interval(start_s):
    sharing = Sharing(10).run(a=(0, 1_200), b=(start_s, 1_200), c=(start_s, 1_200))

    assert 20 <= len(sharing.created) <= 22  # each may begin with a backup
    assert sharing.warnings == []


def test_another_command_takes_over_when_the_active_one_ends():
    assert Sharing(10).run(a=(0, 200), b=(5, 400)).created == [*"aaaa", *"bbb"]


def test_long_backup_of_another_command_is_not_a_failure():
    sharing = Sharing(500).run(a=(0, 590), b=(5, 590))

    assert (sharing.created, sharing.warnings) == (["a"], [])


def test_waiting_command_has_the_time_of_the_newest_backup_in_its_metrics():
    sharing = Sharing(10).run(a=(0, 300), b=(5, 300))

    times = [
        each("ottla_backup_last_success_timestamp_seconds") for each in sharing.metrics.values()
    ]
    assert set(sharing.created) == {"a"}
    assert times[0] == times[1] > 0


@pytest.mark.integration
@pytest.mark.slow
def test_doctor_warns_when_reported_backups_are_too_old(bucket, user, tmp_path):
    def later(facts):
        return replace(facts, now_ms=facts.now_ms + 3_600_000)

    command = ("backup", "create", bucket.url("shop"), "--every=1s", "--keep=1", "--report")
    with BrokerProcess(data_directory=tmp_path / "data", grpc_port=(port := free_port())):
        user.connect_to(f"127.0.0.1:{port}")
        assert user.findings("backup", later) == []
        bucket.rule = lambda request: request.path.endswith(".manifest") and (400, "BadDigest")
        with running(*command):
            eventually(lambda: user.findings("none is complete yet", later), "no finding")
        bucket.rule = lambda _: None
        with running(*command) as process:
            read_until(process, "Created backup")

        assert user.findings("backup") == []
        assert user.findings("The newest complete backup is ", later)
        user.run("topic", "delete", "_ottla_backups", "--yes")
        assert user.findings("backup", later) == []


@pytest.mark.integration
@pytest.mark.slow
@pytest.mark.timeout(180)
@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGTERM])
def test_command_outlasts_outages_of_store_and_cluster_and_stops_cleanly(
    bucket, user, tmp_path, how
):
    metrics, port, url = f"127.0.0.1:{free_port()}", free_port(), bucket.url("shop")
    options = ("--every=1s", "--keep=2", "--metrics-listen", metrics)
    user.connect_to(f"127.0.0.1:{port}")
    bucket.failure = (503, "SlowDown")
    with running("backup", "create", url, *options) as process:
        read_until(process, "the store is unavailable")
        bucket.failure = None
        read_until(process, "the backup failed")
        with BrokerProcess(data_directory=tmp_path / "data", grpc_port=port):
            read_until(process, "Created backup 3")
            bucket.failure = (403, "ExpiredToken")
            read_until(process, "ExpiredToken")
            bucket.failure = None
            read_until(process, "Created backup")
        read_until(process, "the backup failed")
        with BrokerProcess(data_directory=tmp_path / "data", grpc_port=port):
            read_until(process, "Created backup")
            with build_opener(ProxyHandler({})).open(f"http://{metrics}/metrics") as response:
                assert b"ottla_backup_last_success_timestamp_seconds 1." in response.read()
            process.send_signal(how)
            assert process.wait(15) == 0
        assert "Traceback" not in process.stdout.read()

    assert len(json.loads(user.run("backup", "list", url, "--json"))) in (2, 3)
    assert "is intact" in user.run("backup", "verify", url)
    assert not [name for name in bucket.objects if "locks" in name]
