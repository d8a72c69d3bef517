"""An erasure that cannot finish is reported, with commands that show its state or let it go on."""

import asyncio

import pytest

from ottla.client import Admin as AsyncAdmin
from ottla.client import NewTopic, OffsetRange
from ottla.client.blocking import Admin, Producer
from ottla.controller.requests import ReportCopy
from ottla.model.errors import PolicyViolationError
from ottla.model.external_copies import COPY_TOPICS_MAX, TOPICS_PER_COPY_MAX
from ottla.model.replacing import replace
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.tools.health.erasure_checks import STUCK_MS
from tests.controller.metadata import Metadata
from tests.integration.access.test_external_copies import LOADER, catch_up
from tests.integration.advice.test_archive import archive, read
from tests.integration.advice.user import eventually
from tests.integration.archive.test_archiving import ARCHIVED, cluster_in
from tests.support.lost_chunks import lose_chunks

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]


def requested_long_ago(facts):
    earlier = (replace(it, requested_at_ms=facts.now_ms - 2 * STUCK_MS) for it in facts.erasures)
    return replace(facts, erasures=tuple(earlier))


def test_erasure_is_reported_until_the_broker_that_was_down_has_confirmed_it(user):
    with ClusterProcesses() as cluster:
        user.connect_to(cluster.bootstrap)
        user.run("topic", "create", "people", "--partitions", "1")
        with Producer(cluster.bootstrap) as producer:
            producer.send_and_wait("people", b"born 1990", key=b"ann")
        user.holdings()
        cluster.brokers[2].stop()

        started = user.run("erase", "people", "--key", "ann", "--yes")

        assert "broker 2" in user.follow("cli/erase/run.py", "erase status", started, status=1)
        assert user.findings("is not confirmed") == []
        with user.resolving(
            "tools/health/erasure_checks.py:check_stuck",
            "erase status",
            "is not confirmed",
            change=requested_long_ago,
        ) as finding:
            assert "unavailable broker 2" in finding.problem
            assert "not done" in finding.follow(status=1)
            cluster.brokers[2].start()
        user.run("erase", "status", "--wait", "1m")


def test_erasure_that_waits_for_a_lost_chunk_is_done_after_its_repair(user, tmp_path):
    store, backups = tmp_path / "store", tmp_path / "backups"
    with cluster_in(tmp_path / "data", store) as cluster, Admin(cluster.bootstrap) as admin:
        user.connect_to(cluster.bootstrap)
        admin.create_topics([NewTopic("events", 1, 1, ARCHIVED)])
        archive(cluster, range(10))
        user.run("backup", "create", backups)
    lose_chunks(store, 0)

    with cluster_in(tmp_path / "data", store) as cluster, Admin(cluster.bootstrap) as admin:
        user.connect_to(cluster.bootstrap)
        admin.erase(["events"], offsets=[OffsetRange(partition=0, start_offset=2, end_offset=5)])
        eventually(lambda: "archive repair" in user.run("erase", "status", status=1))
        status = user.run("erase", "status", status=1)

        user.follow(
            "cluster/replicas/archive/erasing.py", "archive repair", status, "--backup", backups
        )

        user.run("erase", "status", "--wait", "1m")
        assert read(cluster, 9) == [0, 1, *range(5, 10)]


def rejection_of_too_many_copies():
    metadata, topics = Metadata(), tuple(map(str, range(TOPICS_PER_COPY_MAX)))
    copies = [
        replace(LOADER, copy_id=f"{number:016}", topics=topics)
        for number in range(COPY_TOPICS_MAX // TOPICS_PER_COPY_MAX + 1)
    ]
    for copy in copies[:-1]:
        metadata.submit(ReportCopy(copy=copy))
    with pytest.raises(PolicyViolationError) as rejected:
        metadata.submit(ReportCopy(copy=copies[-1]))
    return str(rejected.value)


def test_erasure_is_done_when_the_retired_loader_is_forgotten(user):
    async def report(address):
        async with AsyncAdmin(address) as admin:
            await catch_up(admin, replace(LOADER, name="old load", topics=("people",)))

    with ClusterProcesses(size=1) as cluster:
        user.connect_to(cluster.bootstrap)
        user.run("topic", "create", "people")
        asyncio.run(report(cluster.bootstrap))
        user.run("erase", "people", "--key", "ann", "--yes")
        status = user.run("erase", "status", status=1)
        assert "the loader old load" in status

        user.follow("cli/erase/status.py", "erase forget", status, "--yes")

        user.run("erase", "status", "--wait", "1m")
    too_many = rejection_of_too_many_copies()
    assert user.copy("controller/external_copies.py", "erase forget", too_many)


def test_erasure_is_done_when_the_status_is_given_the_moved_backups(user, tmp_path):
    with ClusterProcesses(size=1) as cluster:
        user.connect_to(cluster.bootstrap)
        user.run("topic", "create", "people")
        user.run("backup", "create", tmp_path / "backups")
        moved = (tmp_path / "backups").rename(tmp_path / "moved")
        user.run("erase", "people", "--key", "ann", "--yes")
        status = user.run("erase", "status", status=1)

        user.follow(
            "cli/erase/status.py", "erase status --backups", status, "--wait", "1m", DIR=moved
        )
