"""This version migrates the data directories of every release, and nothing in them is missing."""

import asyncio
import base64
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import grpc
import pytest

from ottla.client import Admin, ConfigChange, ConfigOperation, ConfigResource, Producer, blocking
from ottla.client.addresses import parse_addresses
from ottla.client.rpc import call
from ottla.common.config.brokers.fill_settings import FILL_ENABLE
from ottla.model.errors import AuthenticationError, OttlaError, TopicAuthorizationError
from ottla.model.metadata_levels import LEVEL_MIN
from ottla.model.replacing import replace
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import transactions_pb2, transactions_pb2_grpc
from tests.checks.chaos.cluster import wait_healed
from tests.checks.upgrade.samples import JOURNALED_VALUES, Sample, as_saved, releases_with
from tests.checks.upgrade.states.raw_batches import ATTEMPTS_MAX, append
from tests.checks.upgrade.versions import NEW, differences, read, values_of, wait_in_sync
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

DAY_NS = 86_400 * 10**9
NAMES = ("one-stopped", "one-killed", "three-stopped", "three-killed")
SAMPLES = [(release, name) for name in NAMES for release in releases_with(name)]


@dataclass(frozen=True, slots=True)
class Opened:
    """A cluster of this version on data of a release."""

    cluster: ClusterProcesses
    level: int
    """The metadata level of the release."""
    before: dict[str, Any]
    after: dict[str, Any]
    noted: dict[str, Any]
    """What :mod:`write_state` noted."""
    was_killed: bool


def values(records: list[Any]) -> list[bytes]:
    return [bytes.fromhex(record[3]) for record in records]


@pytest.mark.smoke
@pytest.mark.parametrize("position", [0, -1], ids=["oldest", "latest"])
def test_data_of_a_killed_broker_opens_whole(position, tmp_path):
    sample = Sample.unpack(releases_with("one-killed")[position], "one-killed", tmp_path)

    with sample.cluster() as cluster:
        assert sample.lost_in(cluster) == {}
        assert values_of(cluster, "journaled") == JOURNALED_VALUES


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(each, marks=[pytest.mark.upgrade, pytest.mark.xdist_group("-".join(each))])
        for each in SAMPLES
    ],
    ids="-".join,
)
def opened(request, tmp_path_factory) -> Iterator[Opened]:
    release, name = request.param
    sample = Sample.unpack(release, name, tmp_path_factory.mktemp(name))
    with sample.cluster() as cluster:
        wait_in_sync(cluster, is_throttled=True)
        before, noted = sample.expected["state"], sample.expected["noted"]
        after = read(NEW, cluster, sample.level)
        yield Opened(cluster, sample.level, before, after, noted, name.endswith("killed"))
    shutil.rmtree(sample.folder)


def test_every_record_and_all_metadata_is_as_it_was(opened: Opened) -> None:
    assert differences(opened.before, as_saved(opened.after, opened.level)) == {}
    if opened.was_killed:
        assert values_of(opened.cluster, "journaled") == JOURNALED_VALUES


def test_older_cluster_is_migrated_to_the_lowest_level_and_no_further(opened: Opened) -> None:
    with blocking.Admin(opened.cluster.bootstrap) as admin:
        assert admin.describe_cluster().metadata_level == max(opened.level, LEVEL_MIN)


def test_cluster_that_never_filled_new_brokers_does_not_begin_to(opened: Opened) -> None:
    of_all_brokers = opened.after["settings"][str(ConfigResource.all_brokers())]

    assert of_all_brokers.get(FILL_ENABLE) == ("false" if opened.level < 3 else None)


def test_migrated_topics_may_have_quoted_keys(opened: Opened) -> None:
    settings = opened.after["settings"][str(ConfigResource.topic("idempotent"))]

    assert settings.get("quoted.keys") == ("true" if opened.level < 8 else None)


def test_no_file_is_taken_for_damaged(opened: Opened) -> None:
    found = [
        re.findall(
            r"broker\.logs_opened .*(offline=\d+) .*(damaged_checkpoints=\d+)", broker.stderr()
        )
        for broker in opened.cluster.brokers
    ]

    assert found == [[("offline=0", "damaged_checkpoints=0")]] * len(found)


def test_last_batches_of_an_idempotent_producer_are_recognised(opened: Opened) -> None:
    async def send_again(batch: str) -> int:
        async with Admin(opened.cluster.bootstrap) as admin:
            return await append(admin, "idempotent", base64.b64decode(batch))

    # A clean stop of the first release stored only the last batch.
    known = 1 if opened.level == 1 and not opened.was_killed else 5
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


@pytest.mark.not_for("0.1.0")
def test_compacted_topic_has_gaps_and_keeps_values_and_tombstones(opened: Opened) -> None:
    last = opened.after["compacted"]["last of each key"]

    assert opened.after["compacted"]["has gaps"]
    assert (last[b"kept-0".hex()][3], last[b"deleted-0".hex()][3]) == (b"once".hex(), None)


@pytest.mark.not_for("0.1.0")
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


@pytest.mark.not_for("0.1.0")
async def test_open_transactions_can_be_committed_and_aborted(opened: Opened) -> None:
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

    state = await asyncio.to_thread(read, NEW, opened.cluster, opened.level)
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


@pytest.mark.upgrade
@pytest.mark.parametrize("release", releases_with("backup"))  # those with queues
def test_waiting_job_runs_and_the_scheduled_record_arrives_on_the_next_day(release, tmp_path):
    sample = Sample.unpack(release, "one-stopped", tmp_path)
    run = []

    def work(text: str):
        run.append(text)
        if "new" in run:
            worker.request_stop()

    with replace(sample, age_ns=sample.age_ns - DAY_NS).cluster() as cluster:
        worker = blocking.Worker("jobs-0", work, bootstrap_servers=cluster.bootstrap)
        worker.run(handle_signals=False)
        wait_until(lambda: b"later" in values_of(cluster, "books-0"))

        assert {b"replaced", b"never"}.isdisjoint(values_of(cluster, "books-0"))
    assert {"done", "bad"}.isdisjoint(run)
