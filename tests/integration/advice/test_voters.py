"""Real brokers join a single one, replace it as voters, and move; the advice on the way works."""

import json
import shutil
from contextlib import ExitStack

import pytest

from ottla.common.security.broker_secret import create_secret_file
from ottla.testing.broker_process import BrokerProcess, free_port
from tests.integration.advice.user import eventually

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]


@pytest.fixture
def brokers(tmp_path):
    """Broker 0 has no quorum settings, and each other one names its predecessor. None runs."""
    create_secret_file(tmp_path / "secret")
    made = []
    with ExitStack() as stack:
        for broker_id in range(4):
            broker = BrokerProcess(data_directory=tmp_path, subcommand=("broker",))
            configure(broker, "node.id", broker_id)
            configure(broker, "log.ephemeral", "true")
            configure(broker, "inter.broker.secret.location", tmp_path / "secret")
            configure(broker, "authorizer.enable", "true")
            configure(broker, "super.users", "User:ANONYMOUS")
            if made:
                configure(broker, "controller.quorum.bootstrap.servers", made[-1].grpc_address)
            stack.callback(broker.leave)
            made.append(broker)
        yield made


def configure(broker, key, value):
    broker.arguments = [*broker.arguments, "--set", f"{key}={value}"]


def start(*brokers):
    for broker in brokers:
        broker.launch()
    for broker in brokers:
        broker.wait_ready()


def test_founder_is_replaced_and_removed_and_the_cluster_moves(user, brokers):
    founder, *others = brokers
    start(*brokers)
    user.connect_to(",".join(broker.grpc_address for broker in others))
    assert "two voters" in user.run("cluster", "voters", "set", "0,1,2")

    founder.stop()
    eventually(lambda: "is a voter" in user.run("cluster", "remove", 0, status=1))
    rejection = user.run("cluster", "remove", 0, status=1)
    command = user.copy("controller/brokers.py", "cluster voters set", rejection)
    assert "no running majority" in user.run("cluster", "voters", "set", "0,1", "--yes", status=1)
    user.run(*command, "1,2,3")
    user.run("cluster", "remove", 0)

    for broker in others:
        broker.kill()
    start(*others)  # the bootstrap server of broker 1 is gone

    for broker in others:
        broker.kill()
        broker.grpc_port = free_port()
    moved = ",".join(f"{i}@{broker.grpc_address}" for i, broker in enumerate(others, 1))
    for broker in others:
        configure(broker, "controller.quorum.voters", moved)
    start(*others)
    user.connect_to(others[0].grpc_address)
    listed = json.loads(user.run("cluster", "voters", "list", "--json"))
    assert [voter["broker_id"] for voter in listed] == [1, 2, 3]


def test_added_voter_that_lost_its_directory_is_readmitted(user, brokers, tmp_path):
    start(*brokers[:3])
    user.connect_to(brokers[0].grpc_address)
    user.run("cluster", "voters", "set", "0,1,2")
    brokers[2].kill()
    shutil.rmtree(tmp_path / "broker-2")

    brokers[2].launch()

    eventually(lambda: "lost its data" in user.run("cluster", "voters", "list"))
    user.run("cluster", "readmit-voter", 2, "--yes")
    brokers[2].wait_ready()


def test_drained_voter_is_replaced_and_removed(user, brokers):
    start(*brokers[:3])
    user.connect_to(brokers[1].grpc_address)
    user.run("cluster", "voters", "set", "0,1,2")
    assert "no other broker can take its place" in user.run("cluster", "drain", 0, "--yes")
    start(brokers[3])
    eventually(lambda: "cluster voters set 1,2,3" in user.run("cluster", "drain", 0, "--yes"))
    drained = user.run("cluster", "drain", 0, "--yes")

    user.follow("cli/cluster/rebalance.py", "cluster voters set", drained)
    brokers[0].stop()

    remove = user.copy("cli/cluster/rebalance.py", "cluster remove", drained)
    eventually(lambda: "removed broker 0" in user.run(*remove, status=None))


def test_founder_that_is_configured_with_other_voters_changes_them_by_command(user, brokers):
    founder = brokers[0]
    start(*brokers[:3])
    founder.stop()
    voters = ",".join(f"{i}@{broker.grpc_address}" for i, broker in enumerate(brokers[:3]))
    before = founder.arguments
    configure(founder, "controller.quorum.voters", voters)
    founder.launch()
    assert founder.wait_stopped() != 0
    command = user.copy(
        "storage/directory/quorum_voters.py", "cluster voters set", founder.stderr()
    )

    founder.arguments = before
    start(founder)
    user.connect_to(founder.grpc_address)

    eventually(lambda: "are now 0,1,2" in user.run(*command, "0,1,2", status=None))
