"""Real brokers move old records to a directory, and delete from it only what they may."""

import re
import shutil
from functools import partial

import pytest

from ottla.client import EARLIEST, Admin, NewTopic, Producer, TopicPartition
from ottla.cluster.replicas.archive.collector import ROUNDS_PER_DELAY
from ottla.common.config.brokers.settings import canonical_pair
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.model.errors import InvalidConfigError
from ottla.model.limits import MIB
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support import polling

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

EVENTS = TopicPartition("events", 0)
ARCHIVED = {
    "remote.storage.enable": "true",
    "local.retention.ms": "500",
    "segment.bytes": str(MIB),
    "file.delete.delay.ms": "0",
}
RECORDS = 4_000


def cluster_in(directory, store, *, size=1):
    settings = {
        "archive.location": str(store),
        "archive.delete.delay.ms": "1000",
        "log.retention.check.interval.ms": "500",
        "broker.session.timeout.ms": "2000",
    }
    return ClusterProcesses(size=size, data_directory=directory, settings=settings)


until = partial(polling.until, timeout_s=40, interval_s=0.05)


def local_bytes(cluster):
    try:
        return sum(each.stat().st_size for each in cluster.data_directory.glob("*/events-0/*.log"))
    except FileNotFoundError:
        return local_bytes(cluster)


def chunks_in(store):
    """A starved upload is repeated with the same offset, version and epoch. The last one counts."""
    try:
        uploads = sorted(store.glob("*/*/*/*/*.log"), key=lambda each: each.stat().st_mtime_ns)
    except FileNotFoundError:
        return chunks_in(store)
    latest = {(each.parent, *each.name.split("-")[:3]): each for each in uploads}
    return sorted(latest.values(), key=lambda each: each.name)


def archived_numbers(store):
    batches = (batch for each in chunks_in(store) for batch in split_batches(each.read_bytes()))
    return [int(record.value) for batch in batches for record in iterate_records(batch)]


async def fill(cluster):
    async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
        await admin.create_topics([NewTopic("events", 1, cluster.size, ARCHIVED)])
        for number in range(RECORDS):
            await producer.send("events", b"%01000d" % number)
        await producer.flush()


async def wait_for_renewal(store):
    """Wait until there is a new claim, which a collector writes once per round."""
    before = set(store.glob("*/claims/*"))
    await until(lambda: set(store.glob("*/claims/*")) - before)


async def test_records_move_to_the_store_and_leave_it_when_they_are_deleted(tmp_path):
    store = tmp_path / "store"
    with cluster_in(tmp_path / "data", store, size=3) as cluster:
        await fill(cluster)
        await until(lambda: local_bytes(cluster) == 0)
        assert archived_numbers(store) == list(range(RECORDS))
        committed = chunks_in(store)  # What a starved upload left may stay until the daily sweep.

        async with Admin(cluster.bootstrap) as admin:
            assert (await admin.list_offsets({EVENTS: EARLIEST}))[EVENTS].offset == 0
            assert await admin.delete_records({EVENTS: RECORDS}) == {EVENTS: RECORDS}
            await until(lambda: not any(each.exists() for each in committed))


async def test_objects_of_a_deleted_topic_leave_the_store(tmp_path):
    store = tmp_path / "store"
    with cluster_in(tmp_path / "data", store) as cluster:
        await fill(cluster)
        await until(lambda: local_bytes(cluster) == 0)
        async with Admin(cluster.bootstrap) as admin:
            await admin.delete_topics(["events"])

        remaining = {"claims", "description", "description-copy", "identity"}
        await until(lambda: {each.name for each in store.glob("*/*")} == remaining)


async def test_copy_of_a_stopped_cluster_deletes_nothing_until_the_other_claim_is_removed(tmp_path):
    store = tmp_path / "store"
    with cluster_in(tmp_path / "source", store, size=3) as source:
        await fill(source)
        await until(lambda: local_bytes(source) == 0 and any(store.glob("*/claims/*")))
        source.stop()
    shutil.copytree(tmp_path / "source", tmp_path / "copy")

    with cluster_in(tmp_path / "copy", store, size=3) as copy:
        async with Admin(copy.bootstrap) as admin:
            await admin.delete_topics(["events"])
        warning = "another cluster uses this archive"
        await until(lambda: all(warning in each.stderr() for each in copy.brokers))
        assert archived_numbers(store) == list(range(RECORDS))

        claim_of_source = store / re.findall(rf"{warning}: (\S+)", copy.brokers[0].stderr())[-1]
        # If the deletion preceded a broker's first listing, the topic is marked as possibly newer.
        for each in (claim_of_source, *store.glob("*/*/kept")):
            each.unlink(missing_ok=True)
        await until(lambda: not chunks_in(store))


async def test_running_cluster_and_its_copy_both_stop_deleting(tmp_path):
    store = tmp_path / "store"
    with cluster_in(tmp_path / "source", store) as source:
        await fill(source)
        await until(lambda: local_bytes(source) == 0)
        source.stop()
        shutil.copytree(tmp_path / "source", tmp_path / "copy")
        source.start()

        with cluster_in(tmp_path / "copy", store) as copy:
            both = (*source.brokers, *copy.brokers)
            await until(lambda: all("another cluster uses" in each.stderr() for each in both))

        # The copy's claim remains, and each new one is now the source's.
        async with Admin(source.bootstrap) as admin:
            await admin.delete_records({EVENTS: RECORDS})
        for _ in range(4 * ROUNDS_PER_DELAY):
            await wait_for_renewal(store)

    assert archived_numbers(store) == list(range(RECORDS))


def test_key_in_the_location_is_rejected_without_being_shown():
    with pytest.raises(InvalidConfigError) as rejected:
        canonical_pair("archive.location", "s3://user:hunter2@bucket/path")

    assert "hunter2" not in str(rejected.value)


@pytest.mark.parametrize(
    ("other", "cause"),
    [("other", "is not this cluster's archive"), ("", "has no archive.location")],
)
async def test_broker_without_the_store_writes_nothing_and_keeps_its_segments(
    tmp_path, other, cause
):
    with cluster_in(tmp_path / "data", tmp_path / "store") as cluster:
        await fill(cluster)
        await until(lambda: local_bytes(cluster) == 0)
        cluster.stop()

    with cluster_in(tmp_path / "data", other and tmp_path / other) as cluster:
        async with Producer(cluster.bootstrap) as producer:
            await producer.send("events", b"new")
        await until(lambda: "archive.upload_failed" in cluster.brokers[0].stderr())

        assert cause in cluster.brokers[0].stderr()
        assert local_bytes(cluster) > 0
        assert not (tmp_path / "other").exists()
