"""This version opens whatever a release has written, and nothing of it is missing."""

from __future__ import annotations

import asyncio
import base64
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import grpc
import pytest

from ottla.client import Admin, ConfigChange, ConfigOperation, ConfigResource, NewTopic, Producer
from ottla.client.addresses import parse_addresses
from ottla.client.rpc import call
from ottla.model.errors import AuthenticationError, OttlaError, TopicAuthorizationError
from ottla.model.metadata_levels import ACCESS_CONTROL, TRANSACTIONS
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import transactions_pb2, transactions_pb2_grpc
from tests.chaos.cluster import wait_healed
from tests.upgrade.release import RELEASES, Release
from tests.upgrade.states.raw_batches import ATTEMPTS_MAX, append
from tests.upgrade.versions import NEW, Version, cluster_of, versions_in, wait_in_sync

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(900)]

LISTED_BY_COORDINATORS = {"groups", "transactions", "queues", "chores"}


@dataclass(frozen=True, slots=True)
class Left:
    """What brokers of a release left behind when they ended."""

    directory: Path
    state: dict[str, Any]
    """The output of :mod:`read_state` about them."""
    noted: dict[str, Any]
    """What :mod:`write_state` noted."""


@dataclass(frozen=True, slots=True)
class Opened:
    """A cluster of this version on data of a release."""

    cluster: ClusterProcesses
    before: dict[str, Any]
    after: dict[str, Any]
    noted: dict[str, Any]
    was_killed: bool


def read(version: Version, release: Release, cluster: ClusterProcesses) -> dict[str, Any]:
    """Read the state that a release can have, with the client of a version."""
    servers = cluster.bootstrap, cluster.kafka_bootstrap
    return version.run("read_state", *servers, release.metadata_level)


def read_with_release(
    release: Release, cluster: ClusterProcesses, before: dict[str, Any]
) -> dict[str, Any]:
    """Read a second time if a list is incomplete.

    Soon after a start, coordinators move back to their preferred brokers. Up to 0.5.0, lists then
    omit what such a coordinator holds.
    """
    version = Version.of(release)
    state = read(version, release, cluster)
    if any(before[part].keys() - state[part] for part in LISTED_BY_COORDINATORS & before.keys()):
        return read(version, release, cluster)
    return state


def write(
    release: Release, cluster: ClusterProcesses, *after: int
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Write with the client of a release; return the state after that, and the writer's notes."""
    old, servers = Version.of(release), (cluster.bootstrap, cluster.kafka_bootstrap)
    arguments = (*servers, release.metadata_level, len(cluster.brokers), *after)
    try:
        noted = old.run("write_state", *arguments)
        return read(old, release, cluster), noted
    except AssertionError as error:
        for broker_id, broker in enumerate(cluster.brokers):
            error.add_note(f"The end of the log of broker {broker_id}:\n{broker.stderr()[-4000:]}")
        raise


def differences(before: dict[str, Any], after: dict[str, Any]) -> dict[str, Any]:
    """Return the parts that differ; of a mapping, only the keys of the entries that differ."""

    def difference(was: Any, now: Any) -> Any:
        if not isinstance(was, dict):
            return was, now
        return sorted(key for key in {*was, *now} if was.get(key, ...) != now.get(key, ...))

    return {
        part: difference(was, after[part]) for part, was in before.items() if after[part] != was
    }


def values(records: list[Any]) -> list[bytes]:
    return [bytes.fromhex(record[3]) for record in records]


@pytest.mark.parametrize(
    "release",
    [
        pytest.param(each, marks=pytest.mark.smoke if each in (RELEASES[0], RELEASES[-1]) else ())
        for each in RELEASES
    ],
    ids=str,
    indirect=True,
)
def test_data_of_a_release_opens(release: Release, tmp_path: Path) -> None:
    """The gate tries the oldest release, and the newest, which writes the state of every level."""
    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        assert versions_in(cluster) == {release.version}
        before, _ = write(release, cluster)
        assert cluster.stop() == [0]

    with cluster_of(NEW, release, 1, tmp_path) as cluster:
        assert differences(before, read(NEW, release, cluster)) == {}


def test_release_serves_a_topic_with_settings_that_only_tune_kafka(release, tmp_path):
    """They are stored at every metadata level."""
    tuning = {
        "segment.jitter.ms": "60000",
        "compression.zstd.level": "9",
        "preallocate": "true",
        "segment.bytes": "1000",
        "confluent.tier.enable": "false",
    }

    async def create(cluster):
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topics([NewTopic("tuned", configs=tuning)])

    async def use(cluster):
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            change = ConfigChange("retention.ms", "1000000")
            await admin.alter_configs({ConfigResource.topic("tuned"): [change]})
            await admin.describe_configs([ConfigResource.topic("tuned")])
            return (await producer.send_and_wait("tuned", b"v")).offset

    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        cluster.stop()
    with cluster_of(NEW, release, 1, tmp_path) as cluster:
        asyncio.run(create(cluster))
        cluster.stop()

    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        assert asyncio.run(use(cluster)) == 0


@pytest.fixture(scope="module", params=[1, 3], ids=["one broker", "three brokers"])
def size(request: pytest.FixtureRequest) -> int:
    return request.param


@cache
def written(release: Release, size: int, folder: Path) -> dict[str, Left]:
    """Not a fixture: pytest interleaves the parameters, and would write the same data twice."""
    directory = folder / f"data-{release}-{size}"
    with cluster_of(Version.of(release), release, size, directory / "killed") as cluster:
        assert versions_in(cluster) == {release.version}
        stopped = Left(directory / "stopped", *write(release, cluster))
        cluster.stop()
        shutil.copytree(directory / "killed", stopped.directory)
        cluster.start()
        wait_in_sync(cluster, is_throttled=True)
        killed = Left(directory / "killed", *write(release, cluster, stopped.noted["next"]))
        cluster.kill()
    return {"stopped": stopped, "killed": killed}


@pytest.fixture(scope="module", params=["stopped", "killed"])
def opened(
    request: pytest.FixtureRequest,
    release: Release,
    size: int,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Opened]:
    left = written(release, size, tmp_path_factory.getbasetemp())[request.param]
    with cluster_of(NEW, release, size, left.directory) as cluster:
        wait_in_sync(cluster, is_throttled=True)
        state = read(NEW, release, cluster)
        yield Opened(cluster, left.state, state, left.noted, request.param == "killed")


def test_every_record_and_all_metadata_is_as_it_was(opened: Opened) -> None:
    assert differences(opened.before, opened.after) == {}


def test_opening_does_not_raise_the_metadata_level(release: Release, opened: Opened) -> None:
    async def level() -> int:
        async with Admin(opened.cluster.bootstrap) as admin:
            return (await admin.describe_cluster()).metadata_level

    assert asyncio.run(level()) == release.metadata_level


def test_no_file_is_taken_for_damaged(opened: Opened) -> None:
    found = [
        re.findall(
            r"broker\.logs_opened .*(offline=\d+) .*(damaged_checkpoints=\d+)", broker.stderr()
        )
        for broker in opened.cluster.brokers
    ]

    assert found == [[("offline=0", "damaged_checkpoints=0")]] * len(found)


def test_last_batches_of_an_idempotent_producer_are_recognised(
    release: Release, opened: Opened
) -> None:
    async def send_again(batch: str) -> int:
        async with Admin(opened.cluster.bootstrap) as admin:
            return await append(admin, "idempotent", base64.b64decode(batch))

    known = 5 if opened.was_killed else release.batches_kept_at_stop
    last = opened.noted["idempotent"][-known:]

    assert [asyncio.run(send_again(sent["batch"])) for sent in last] == (
        [sent["offset"] for sent in last]
    )


def test_reassignment_that_was_under_way_is_finished(opened: Opened) -> None:
    async def replicas() -> list[int]:
        unset = ConfigChange(
            "follower.replication.throttled.rate", operation=ConfigOperation.DELETE
        )
        async with Admin(opened.cluster.bootstrap) as admin:
            if len(opened.cluster.brokers) > 1:
                await admin.alter_configs({ConfigResource.all_brokers(): [unset]})
            await wait_healed(opened.cluster.bootstrap, "moving")
            async with asyncio.timeout(60):
                while True:
                    (topic,) = await admin.describe_topics(["moving"])
                    (part,) = topic.partitions
                    if not part.adding_replicas and not part.removing_replicas:
                        return list(part.replicas)
                    await asyncio.sleep(0.1)

    ((there, coming, going),) = opened.before["topics"]["moving"]["partitions"]

    assert asyncio.run(replicas()) == [r for r in there if r not in going]
    assert len(opened.cluster.brokers) == 1 or coming


@pytest.mark.from_level(2)
def test_compacted_topic_has_gaps_and_keeps_values_and_tombstones(opened: Opened) -> None:
    last = opened.after["compacted"]["last of each key"]

    assert opened.after["compacted"]["has gaps"]
    assert (last[b"kept-0".hex()][3], last[b"deleted-0".hex()][3]) == (b"once".hex(), None)


@pytest.mark.from_level(ACCESS_CONTROL)
async def test_users_log_in_and_rules_are_enforced(opened: Opened) -> None:
    async def send(user: str, password: str, topic: str) -> None:
        async with Producer(opened.cluster.bootstrap, username=user, password=password) as producer:
            await producer.send_and_wait(topic, b"v")

    await send("user-0", "secret", "codec-gzip")
    with pytest.raises(TopicAuthorizationError):
        await send("user-0", "secret", "codec-lz4")
    for user, password in [("user-0", "replaced"), ("removed", "secret")]:
        with pytest.raises(AuthenticationError):
            await send(user, password, "codec-gzip")


@pytest.mark.from_level(TRANSACTIONS)
async def test_open_transactions_can_be_committed_and_aborted(
    release: Release, opened: Opened
) -> None:
    """Of the last round, so that they are in the part of the log that a killed broker recovers."""
    servers = opened.cluster.bootstrap
    round_ = max(int(name.split("-")[1]) for name in opened.after["committed"])
    late, abandoned, ledger = f"late-{round_}", f"abandoned-{round_}", f"ledger-{round_}-0"
    assert values(opened.after["committed"][ledger]) == [b"first", b"second"]

    await commit(opened.cluster, late, *opened.after["transactions"][late]["producer"])
    async with Admin(servers) as admin, asyncio.timeout(60):
        await admin.abort_transaction(abandoned)
        while await admin.list_transactions(states=["PrepareCommit", "PrepareAbort"]):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        offsets = {name: await admin.group_offsets(name) for name in (late, abandoned)}

    state = await asyncio.to_thread(read, NEW, release, opened.cluster)
    assert values(state["committed"][ledger]) == [b"first", b"second", b"late"]
    assert {name: [at.offset for at in found.values()] for name, found in offsets.items()} == (
        {late: [1], abandoned: []}
    )


async def commit(cluster: ClusterProcesses, name: str, producer_id: int, epoch: int) -> None:
    """Commit a transaction as the producer that began it, even if its coordinator moves."""

    async def ask(broker_id, method, request):
        (address,) = parse_addresses(cluster.brokers[broker_id].grpc_address)
        async with grpc.aio.insecure_channel(str(address)) as channel:
            stub = transactions_pb2_grpc.TransactionsStub(channel)
            return await call(getattr(stub, method), request, address=address, timeout_ms=60_000)

    producer = {"producer_id": producer_id, "producer_epoch": epoch}
    find = transactions_pb2.FindTransactionCoordinatorRequest(transactional_id=name)
    end = transactions_pb2.EndTransactionRequest(
        transactional_id=name, producer=producer, commit=True
    )
    for attempts_left in reversed(range(ATTEMPTS_MAX)):
        try:
            await ask((await ask(0, "FindCoordinator", find)).broker_id, "End", end)
            break
        except OttlaError as error:
            if not (error.retriable and attempts_left):
                raise
        await asyncio.sleep(0.1)


def test_release_opens_what_this_version_wrote_before_the_upgrade_was_finished(
    release: Release, opened: Opened
) -> None:
    """The last one, for it leaves brokers of the release running."""
    cluster = opened.cluster
    before, _ = write(release, cluster, opened.noted["next"])
    cluster.kill() if opened.was_killed else cluster.stop()
    for broker in cluster.brokers:
        broker.launcher = release.launch
    cluster.start()
    wait_in_sync(cluster, is_throttled=True)
    after = read_with_release(release, cluster, before)

    assert versions_in(cluster) == {release.version}
    assert differences(before, after) == {}
