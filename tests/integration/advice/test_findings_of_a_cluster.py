"""The advice of ``ottla doctor`` on brokers, voters, replicas and leaders ends each finding."""

import shutil

import pytest

from ottla.client import TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.advice.holdings import BYSTANDERS
from tests.integration.advice.test_cluster import partition, place, stop, wipe
from tests.integration.advice.user import eventually
from tests.support.cluster_requests import QUICK

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    settings = {
        **QUICK,
        "auto.leader.rebalance.enable": "false",
        "offsets.topic.num.partitions": "1",
    }
    directory = tmp_path_factory.mktemp("findings")
    with ClusterProcesses(data_directory=directory, settings=settings) as cluster:
        yield cluster


@pytest.fixture
def cluster(user, shared):
    """All three brokers run and are in sync, and only the bystanders have topics."""
    shared.start()
    user.connect_to(shared.bootstrap)
    with Admin(shared.bootstrap) as admin:
        eventually(lambda: not any(each.is_fenced for each in admin.describe_cluster().brokers))
        if topics := set(admin.list_topics()) - BYSTANDERS:
            admin.delete_topics(sorted(topics))
    eventually(lambda: user.findings("under-replicated") == [])
    return shared


def place_record(user, cluster, *replicas):
    place(user, *replicas)
    with Producer(cluster.bootstrap) as producer:
        producer.send_and_wait("web", b"first")


def test_stopped_broker_is_shown_and_started(user, cluster):
    place_record(user, cluster, 2)
    held = user.holdings()
    cluster.brokers[2].stop()

    with (
        user.resolving(
            "tools/health/cluster_checks.py:_silent_broker",
            "cluster status",
            "is not serving",
            held=held,
        ) as broker,
        user.resolving(
            "tools/health/cluster_checks.py:check_quorum", "cluster status", "be reached", held=held
        ) as voter,
        user.resolving(
            "tools/health/cluster_checks.py:check_partitions",
            "cluster status",
            "offline",
            held=held,
        ) as offline,
        user.resolving(
            "tools/health/cluster_checks.py:check_partitions",
            "cluster status",
            "under-replicated",
            held=held,
        ) as lacking,
    ):
        assert "fenced" in broker.follow(status=1)
        assert "quorum" in voter.follow(status=1)
        assert "web-0" in offline.follow(status=1)
        assert "bystander-ledger-0" in lacking.follow(status=1)
        cluster.start()


def test_voters_without_a_majority_are_shown_and_started(user, cluster):
    held = user.holdings()
    user.connect_to(cluster.brokers[0].grpc_address)
    for broker in cluster.brokers[1:]:
        broker.kill()

    with user.resolving(
        "tools/health/cluster_checks.py:check_quorum", "cluster status", "no controller", held=held
    ) as advice:
        assert "quorum" in advice.follow(status=1)
        cluster.start()


def test_voter_that_lost_its_directory_is_readmitted(user, cluster):
    held = user.holdings()
    wiped = wipe(cluster, 2)

    with user.resolving(
        "tools/health/cluster_checks.py:check_quorum",
        "cluster readmit-voter",
        "lost its data",
        held=held,
    ) as advice:
        advice.follow("--yes")
        wiped.wait_ready()


def test_single_replica_gets_more(user, cluster):
    place_record(user, cluster, 0)

    with user.resolving(
        "tools/health/cluster_checks.py:_more_replicas",
        "topic alter --replication-factor",
        "with one replica",
    ) as advice:
        advice.follow()


def test_two_replicas_that_must_both_be_in_sync_get_a_third(user, cluster):
    place_record(user, cluster, 0, 1)
    user.run("topic", "alter", "web", "--config", "min.insync.replicas=2")

    with user.resolving(
        "tools/health/cluster_checks.py:_more_replicas",
        "topic alter --replication-factor",
        "min.insync.replicas is 2",
    ) as advice:
        advice.follow()


def test_min_insync_replicas_is_lowered_with_its_risk_stated(user, cluster):
    place_record(user, cluster, 0, 1, 2)
    user.run("topic", "alter", "web", "--config", "min.insync.replicas=3")

    with user.resolving(
        "tools/health/cluster_checks.py:check_replication",
        "topic alter --config",
        "min.insync.replicas is 3",
    ) as advice:
        assert "on only 2 brokers" in advice.remedy
        advice.follow("--yes")


def test_uneven_leaders_are_elected_and_spread(user, cluster):
    user.run("topic", "create", "web", "--partitions", "12")
    with Admin(cluster.bootstrap) as admin:
        admin.reassign({TopicPartition("web", number): [0, 1, 2] for number in range(12)})
    with Producer(cluster.bootstrap) as producer:
        for number in range(12):
            producer.send("web", b"x", partition=number)

    with user.resolving(
        "tools/health/cluster_checks.py:check_partitions",
        "cluster elect-leaders",
        "not led by their preferred",
    ) as advice:
        advice.follow()
    with user.resolving(
        "tools/health/cluster_checks.py:check_placement", "cluster rebalance", "its share"
    ) as advice:
        advice.follow("--yes")


def test_kept_records_are_dumped_and_removed(user, cluster):
    place_record(user, cluster, 2, 0)
    user.run("topic", "alter", "web", "--config", "min.insync.replicas=1", "--yes")
    stop(user, cluster, 0)
    with Producer(cluster.bootstrap) as producer:
        producer.send_and_wait("web", b"only on one broker")
    cluster.brokers[2].kill()
    cluster.brokers[0].start()
    elect = ("cluster", "elect-leaders", "--unclean", "--topic", "web", "--yes")
    eventually(lambda: user.run(*elect, status=None) and partition(cluster).leader == 0)
    cluster.brokers[2].start()

    with user.resolving(
        "tools/health/cluster_checks.py:check_kept_records", "log dump --records", "keeps records"
    ) as advice:
        assert "only on one" in advice.follow()
        shutil.rmtree(advice.arguments()[-1])


def test_stray_of_a_deleted_topic_is_removed_and_another_is_dumped_first(user, cluster, tmp_path):
    place_record(user, cluster, 2)
    directory = cluster.directory_of(2)
    segment = directory / "web-0" / f"{0:020}.log"
    eventually(lambda: b"first" in segment.read_bytes())  # at first only the journal has it
    shutil.copytree(directory / "web-0", tmp_path / "web-0")
    user.run("topic", "delete", "web", "--yes")
    stop(user, cluster, 2)
    deleted, unknown = (directory / f"web-0.{number:032x}-stray" for number in (1, 2))
    for stray in (deleted, unknown):
        shutil.copytree(tmp_path / "web-0", stray)
    (unknown / "partition.metadata").write_text(f"version: 0\ntopic_id: {'Q' * 22}")
    cluster.brokers[2].start()
    eventually(lambda: not deleted.exists())

    with user.resolving(
        "tools/health/cluster_checks.py:check_stray_directories",
        "log dump --records",
        "1 stray log",
    ) as advice:
        assert "first" in advice.follow()
        shutil.rmtree(advice.arguments()[-1])
