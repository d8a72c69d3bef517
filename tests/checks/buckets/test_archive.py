"""Real brokers use real stores, outlast an outage, and explain a wrong location."""

import asyncio
import json
import subprocess
import time
from contextlib import contextmanager

import pytest

from ottla.client import Admin as AsyncAdmin
from ottla.client import NewTopic
from ottla.client.admin.sizes import with_sizes
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.limits import MIB
from ottla.testing.broker_process import BrokerDidNotStartError, BrokerProcess, free_port
from tests.integration.advice.conftest import user  # noqa: F401
from tests.integration.advice.user import eventually, page
from tests.support.commands import OTTLA

# ruff: noqa: F811

pytestmark = [pytest.mark.buckets, pytest.mark.integration, pytest.mark.timeout(240)]

SMALL = {"local.retention.bytes": "1", "segment.bytes": str(MIB)}
FREE_PORTS = [f"--{kind}-port=0" for kind in ("grpc", "kafka", "http", "schema-registry")]
WRONG_KEY = "a-wrong-secret"
RECORDS = 4_000


@pytest.fixture(params=["key", "bucket", "endpoint"])
def mistake(request, seaweedfs, monkeypatch):
    """A location that does not work, and the words that explain why."""
    if request.param == "key":
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", WRONG_KEY)
        return seaweedfs.url(), "the credentials are wrong"
    if request.param == "bucket":
        return seaweedfs.url(bucket="mistyped"), "the bucket mistyped does not exist"
    return f"s3://ottla?endpoint=http://127.0.0.1:{free_port()}", "the connection was refused"


def test_up_rejects_a_wrong_location(mistake, tmp_path):
    url, cause = mistake
    command = [*OTTLA, "up", "--data", tmp_path, "--archive", url, *FREE_PORTS]

    ended = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)

    assert ended.returncode == 1
    assert cause in ended.stderr
    assert WRONG_KEY not in ended.stderr + ended.stdout


def broker_with(url, directory):
    arguments = ("--set", f"archive.location={url}")
    return BrokerProcess(data_directory=directory, subcommand=("broker",), arguments=arguments)


def test_broker_starts_with_a_wrong_location_and_reports_it_without_its_keys(
    mistake, seaweedfs, user, tmp_path
):
    url, cause = mistake
    with broker_with(url, tmp_path) as broker:
        eventually(lambda: cause in broker.stderr())
        user.connect_to(broker.grpc_address)
        with Admin(broker.grpc_address) as admin:
            configs = {**SMALL, "remote.storage.enable": "true"}
            admin.create_topics([NewTopic("events", 1, 1, configs)])
        write(broker.grpc_address, range(RECORDS))
        shown = eventually(lambda: cause in (text := user.run("doctor", status=None)) and text)
        shown += user.run("topic", "describe", "events") + broker.stderr()
        shown += "".join(page(broker, path) for path in ("/", "/metrics"))

    for secret in (WRONG_KEY, *seaweedfs.environment.values()):
        assert secret not in shown


def test_broker_without_keys_does_not_start(seaweedfs, monkeypatch, tmp_path):
    # Half a key pair: even without Ottla's check, obstore would not look for other credentials.
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    with pytest.raises(BrokerDidNotStartError, match="no credentials for s3://ottla"):
        broker_with(seaweedfs.url(), tmp_path).start()


def write(bootstrap, numbers):
    with Producer(bootstrap) as producer:
        for handle in [producer.send("events", b"%01000d" % number) for number in numbers]:
            handle.result()


def read(bootstrap, count):
    with Consumer("events", bootstrap_servers=bootstrap, auto_offset_reset="earliest") as consumer:
        return [int(consumer.getone().value) for _ in range(count)]


def archive_of(bootstrap):
    async def described():
        async with AsyncAdmin(bootstrap) as admin:
            return await with_sizes(admin, await admin.describe_topics(["events"]))

    return asyncio.run(described())[0].partitions[0].archive


def wait_for_local_start(bootstrap, offset):
    deadline_s = time.monotonic() + 90
    while not ((archive := archive_of(bootstrap)) and archive.local_start_offset >= offset):
        assert time.monotonic() < deadline_s, archive
        time.sleep(0.3)


@contextmanager
def up(directory, *arguments):
    often = "--set=log.retention.check.interval.ms=500"
    command = [*OTTLA, "up", "--json", "--data", directory, often, *FREE_PORTS, *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield json.loads(process.stdout.readline())["bootstrap"]
        finally:
            process.terminate()
        assert process.wait(60) == 0


def test_forked_brokers_of_up_archive_through_an_outage_and_a_restart(seaweedfs, tmp_path):
    with up(tmp_path, "--archive", seaweedfs.url(tmp_path.name)) as bootstrap:
        with Admin(bootstrap) as admin:
            admin.create_topics([NewTopic("events", 1, 3, SMALL)])
        write(bootstrap, range(RECORDS))
        wait_for_local_start(bootstrap, RECORDS // 2)

        seaweedfs.kill()
        try:
            write(bootstrap, range(RECORDS, 2 * RECORDS))
            eventually(lambda: "connection was refused" in archive_of(bootstrap).upload_error)
            assert archive_of(bootstrap).local_start_offset <= RECORDS
        finally:
            seaweedfs.start()
        wait_for_local_start(bootstrap, RECORDS * 3 // 2)

    with up(tmp_path) as bootstrap:
        assert read(bootstrap, 2 * RECORDS) == list(range(2 * RECORDS))


def test_backup_commands_work_with_a_real_store(server, user, tmp_path):
    url = server.url(tmp_path.name)
    with BrokerProcess() as source:
        user.connect_to(source.grpc_address)
        user.run("topic", "create", "events", "--partitions=1")
        for start in (0, 10_000):
            write(source.grpc_address, range(start, start + 10_000))
            user.run("backup", "create", url)
    assert "Removed backup 1." in user.run("backup", "prune", url, "--keep=1", "--yes")
    assert user.run("backup", "verify", url) == "Backup 2 is intact.\n"

    user.run("restore", url, "--data", tmp_path / "restored")

    with BrokerProcess(data_directory=tmp_path / "restored") as restored:
        assert read(restored.grpc_address, 20_000) == list(range(20_000))
