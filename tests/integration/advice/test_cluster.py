"""Advice on replicas, leaders, voters and reassignments works in a cluster of real brokers."""

import os
import shutil
import signal

import pytest

from ottla.client.blocking import Admin, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.advice.user import eventually, page, read_until, running
from tests.integration.disks.test_wrong_copies import batch_positions
from tests.support.cluster_requests import QUICK

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]

SPARE = 3
"""The broker that is not a voter."""


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    settings = {**QUICK, "auto.leader.rebalance.enable": "false", "min.insync.replicas": "1"}
    directory = tmp_path_factory.mktemp("advice")
    with ClusterProcesses(size=4, data_directory=directory, settings=settings) as cluster:
        yield cluster


@pytest.fixture
def cluster(user, shared):
    """All brokers run, and there are no topics."""
    shared.start()
    user.connect_to(shared.bootstrap)
    with Admin(shared.bootstrap) as admin:
        eventually(lambda: not any(each.is_fenced for each in admin.describe_cluster().brokers))
        if topics := admin.list_topics():
            admin.delete_topics(topics)
    return shared


def place(user, *replicas):
    """Create the topic ``web`` with one partition on these brokers."""
    user.run("topic", "create", "web", "--partitions", "1", "--replication-factor", len(replicas))
    user.run(
        "topic", "reassign", "web", "--partition", 0, "--replicas", ",".join(map(str, replicas))
    )


def partition(cluster):
    with Admin(cluster.bootstrap) as admin:
        return admin.describe_topics(["web"])[0].partitions[0]


def stop(user, cluster, broker_id):
    cluster.brokers[broker_id].stop()
    return eventually(lambda: user.finding("is not serving"))


def interrupt(*arguments):
    with running(*arguments) as command:
        read_until(command, f"waiting because broker {SPARE} is down")
        command.send_signal(signal.SIGINT)
        return command.stdout.read()


def test_stuck_reassignment_is_shown_cancelled_and_continued(user, cluster):
    place(user, 0)
    stop(user, cluster, SPARE)
    move = ("topic", "reassign", "web", "--partition", 0, "--replicas", SPARE)
    assert f"broker {SPARE} is down" in user.run(*move, status=1)
    assert partition(cluster).replicas == (0,)
    started = user.run(*move, "--no-wait")
    eventually(lambda: "+3" in user.follow("cli/topic/reassign.py", "topic describe", started))

    drain = interrupt("cluster", "drain", "0", "--yes")
    user.follow("cli/cluster/reassignment_run.py", "cluster rebalance --cancel", drain)
    eventually(lambda: partition(cluster).replicas == (0,))
    drained = user.follow("cli/cluster/rebalance.py", "cluster drain", drain, "--yes")

    assert "ottla cluster undrain 0" in drain
    assert 0 not in partition(cluster).replicas
    assert "it is still a voter" in drained
    user.run("cluster", "undrain", "0")


def test_interrupted_change_of_the_replication_factor_is_continued(user, cluster):
    place(user, 0)
    with Producer(cluster.bootstrap) as producer:
        for _ in range(20):  # a throttle never divides a batch
            producer.send_and_wait("web", b"x" * 500_000)
    user.run("cluster", "config", "set", "follower.replication.throttled.rate=1")
    with running("topic", "alter", "web", "--replication-factor", 3) as command:
        read_until(command, "in progress: web-0")
        command.send_signal(signal.SIGINT)
        interrupted = command.stdout.read()
    assert "replication factor 3 for topic web" in user.run("cluster", "moves")
    user.run("cluster", "config", "unset", "follower.replication.throttled.rate")

    user.follow("cli/topic/reassign.py", "topic alter --replication-factor", interrupted)

    assert len(partition(cluster).in_sync_replicas) == 3


def test_drained_broker_is_undrained(user, cluster):
    place(user, 0, SPARE)
    drained = user.run("cluster", "drain", SPARE, "--yes")

    undrained = user.follow("cli/cluster/rebalance.py", "cluster undrain", drained)
    user.follow("cli/cluster/rebalance.py", "cluster rebalance", undrained, "--yes")

    assert "draining" not in user.run("cluster", "status")


def test_offline_partition_gets_a_leader_and_lost_records_are_dumped(user, cluster):
    place(user, SPARE, 0)
    stop(user, cluster, 0)
    with Producer(cluster.bootstrap) as producer:
        producer.send_and_wait("web", b"only on one broker")
    cluster.brokers[SPARE].stop()
    cluster.brokers[0].start()
    eventually(lambda: "copy\t" in user.run("cluster", "status", status=None))
    waiting = user.run("cluster", "elect-leaders", status=1)
    assert "web-0" in user.follow("controller/leaders.py", "cluster status", waiting, status=1)

    shown = user.at_terminal("cluster", "status")
    user.follow("cli/cluster/status_output.py", "cluster elect-leaders --unclean", shown, "--yes")
    eventually(lambda: partition(cluster).leader == 0)

    cluster.brokers[SPARE].start()
    eventually(lambda: user.finding("keeps records"))
    (directory,) = cluster.directory_of(SPARE).glob("web-0.*-truncated")
    shown = user.at_terminal("cluster", "status")
    dumped = user.follow(
        "cli/cluster/status_output.py", "log dump --records", shown, DIRECTORY=directory
    )
    assert "only on one" in dumped


def test_follower_with_committed_records_that_the_leader_lost_is_elected(user, cluster):
    place(user, SPARE, 0)
    with Producer(cluster.bootstrap) as producer:
        for value in (b"first", b"second", b"third"):
            producer.send_and_wait("web", value)
    stop(user, cluster, 0)
    cluster.brokers[SPARE].stop()
    # Like a restored disk snapshot: nothing tells the leader that it once had more.
    (log,) = cluster.directory_of(SPARE).glob("web-0/*.log")
    os.truncate(log, batch_positions(log)[1])
    for checkpoint in cluster.directory_of(SPARE).glob("*-offset-checkpoint"):
        checkpoint.unlink()
    cluster.brokers[SPARE].start()  # alone, or the controller elects the more complete replica
    eventually(lambda: partition(cluster).leader == SPARE)
    follower = cluster.brokers[0].start()
    logged = eventually(lambda: "committed_differs" in (text := follower.stderr()) and text)

    user.follow(
        "cluster/replicas/partitions/follower.py",
        "cluster elect-leaders --unclean --topic --leader",
        logged,
        "--yes",
        ID=0,
    )

    eventually(lambda: sorted(partition(cluster).in_sync_replicas) == [0, SPARE])
    assert "third" in user.run("consume", "web", "--from-beginning", "--max", 3)


def wipe(cluster, broker_id):
    """Launch a broker with an empty data directory."""
    broker = cluster.brokers[broker_id]
    broker.kill()
    shutil.rmtree(cluster.directory_of(broker_id))
    broker.launch()
    return broker


def test_voter_that_lost_its_directory_is_readmitted(user, cluster):
    wiped = wipe(cluster, 2)

    found = eventually(lambda: user.finding("lost its data"))
    command = user.copy("tools/health/cluster_checks.py", "cluster readmit-voter", found)
    brokers = eventually(
        lambda: "readmit" in (text := page(cluster.brokers[0], "/brokers")) and text
    )
    assert command == user.copy(
        "tools/console/templates/brokers.html", "cluster readmit-voter", brokers
    )
    logs = "\n".join(broker.stderr() for broker in cluster.brokers)
    assert command == user.copy("cluster/quorum/raft/handshake.py", "cluster readmit-voter", logs)
    assert "its votes are in" not in logs  # the controller's rejection, which has no command
    user.run(*command, "--yes")

    wiped.wait_ready()


def test_status_shows_when_a_readmitted_voter_connects(user, cluster):
    def connected_voters(text):
        shown = user.follow("cli/cluster/admin.py", "cluster status", text, status=None)
        return next(row for row in shown.splitlines() if row.startswith("quorum")).split()[-1]

    user.connect_to(cluster.brokers[0].grpc_address)
    wiped = wipe(cluster, 2)
    eventually(lambda: user.finding("lost its data"))
    wiped.kill()
    readmitted = user.run("cluster", "readmit-voter", 2, "--yes")
    assert connected_voters(readmitted) == "0,1"

    wiped.start()

    eventually(lambda: connected_voters(readmitted) == "0,1,2")


def test_drained_broker_is_removed(user, cluster):
    place(user, SPARE)
    drained = user.run("cluster", "drain", SPARE, "--yes")
    stop(user, cluster, SPARE)

    user.follow("cli/cluster/rebalance.py", "cluster remove", drained)

    eventually(lambda: user.finding("is not serving") is None)
