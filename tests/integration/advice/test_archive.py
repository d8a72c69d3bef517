"""Advice on a damaged archive works, with real brokers."""

import json
import random
import time

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.advice.user import DEADLINE_S, eventually
from tests.integration.archive.test_archiving import ARCHIVED, chunks_in, cluster_in, local_bytes
from tests.support.lost_chunks import lose_chunks

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]


def archive(cluster, numbers):
    with Producer(cluster.bootstrap) as producer:
        for number in numbers:
            producer.send("events", b"%d" % number)
    eventually(lambda: local_bytes(cluster) == 0)


def read(cluster, last):
    """Return the numbers up to ``last``, or the first error."""
    found, deadline_s = [], time.monotonic() + DEADLINE_S
    options = {"auto_offset_reset": "earliest", "request_timeout_ms": 3_000}
    with Consumer("events", bootstrap_servers=cluster.bootstrap, **options) as consumer:
        while last not in found and time.monotonic() < deadline_s:
            try:
                batches = consumer.getmany(timeout_ms=500).values()
            except OttlaError as error:
                return str(error)
            found += [int(each.value) for records in batches for each in records]
    return found


def test_lost_objects_are_rebuilt_taken_from_a_backup_or_given_up(user, tmp_path):
    store, backups = tmp_path / "store", tmp_path / "my backups"
    with cluster_in(tmp_path / "data", store) as cluster, Admin(cluster.bootstrap) as admin:
        user.connect_to(cluster.bootstrap)
        assert "no archived records" in user.run("archive", "verify")
        admin.create_topics([NewTopic("events", 1, 1, ARCHIVED)])
        archive(cluster, range(10))
        user.run("backup", "create", backups)
        archive(cluster, range(10, 20))
        archive(cluster, range(20, 30))
        assert "intact" in user.run("archive", "verify")
    lose_chunks(store, 0, 10)
    for lost in (*store.rglob("*.page"), *store.glob("*/identity")):
        lost.unlink()

    with cluster_in(tmp_path / "data", store) as cluster:
        user.connect_to(cluster.bootstrap)
        eventually(lambda: user.finding("offsets 0 to 19 of events-0"))
        archive(cluster, range(30, 40))
        user.run("archive", "repair", status=1)
        user.follow(
            "cluster/replicas/archive/objects.py", "archive repair", read(cluster, 39), status=1
        )
        damaged = user.run("archive", "verify", "--quick", status=1)
        advice = user.follow("cli/archive/run.py", "archive repair", damaged, status=1)

        command = user.copy("cli/archive/run.py", "archive repair --backup", advice, DIR=backups)
        preview = json.loads(user.run(*command, "--dry-run", "--json", status=1).splitlines()[0])
        assert [(it["end_offset"], it["source"]) for it in preview["faults"]] == [
            (10, "backup 1"),
            (20, ""),
        ]
        advice = user.run(*command, status=1)
        assert "offsets 0 to 9: repaired from backup 1" in advice

        command = user.copy("cli/archive/run.py", "archive repair --give-up", advice)
        assert "add --yes" in user.run(*command, status=1)
        assert "offsets 10 to 19: given up" in user.run(*command, "--yes")

        assert read(cluster, 39) == [*range(10), *range(20, 40)]
        assert "intact" in user.run("archive", "verify")
        assert user.finding("archived offsets") is None


def test_lost_chunk_is_repaired_without_a_loss(user, tmp_path):
    store, backups = tmp_path / "store", tmp_path / "backups"
    with cluster_in(tmp_path / "data", store) as cluster, Admin(cluster.bootstrap) as admin:
        user.connect_to(cluster.bootstrap)
        admin.create_topics([NewTopic("events", 1, 1, ARCHIVED)])
        archive(cluster, range(10))
        held = user.holdings()
        user.run("backup", "create", backups)
    lose_chunks(store, 0)

    with cluster_in(tmp_path / "data", store) as cluster:
        user.connect_to(cluster.bootstrap)
        assert "events-0" in read(cluster, 9)
        with user.resolving(
            "tools/health/archive_checks.py:check_reads", "archive repair", "of events-0", held=held
        ) as advice:
            assert "--backup" in advice.follow(status=1)
            assert "repaired from backup" in advice.follow("--backup", backups)


def test_chunk_that_only_followers_have_is_taken_from_one(user, tmp_path):
    store = tmp_path / "store"
    settings = {"remote.storage.enable": "true", "segment.bytes": str(MIB)}
    with (
        ClusterProcesses(settings={"archive.location": str(store)}) as cluster,
        Admin(cluster.bootstrap) as admin,
        Producer(cluster.bootstrap) as producer,
    ):
        user.connect_to(cluster.bootstrap)
        admin.create_topics([NewTopic("events", 1, 3, settings)])
        for _ in range(2):
            producer.send("events", random.Random(1).randbytes(700_000))
            producer.flush()
        eventually(lambda: "intact" in user.run("archive", "verify"))
        leader = admin.describe_topics(["events"])[0].partitions[0].leader
        for path in (min(cluster.directory_of(leader).glob("events-0/*.log")), *chunks_in(store)):
            with path.open("r+b") as file:
                file.seek(1_000)
                file.write(b"damage")

        assert "offsets 0 to 0: repaired from broker" in user.run("archive", "repair")
        assert "intact" in user.run("archive", "verify")
