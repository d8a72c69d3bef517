"""A user of ``ottla up`` who follows the messages gets from one broker to three."""

import json
import re
import signal

import pytest

from ottla.client.blocking import Producer
from tests.integration.advice.user import read_until, running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(300)]

THROTTLE = "follower.replication.throttled.rate"


def connect(user, up):
    """Wait until the brokers are ready; return their summary and an address."""
    summary = read_until(up, "Stop ")
    address = re.search(r"gRPC  (\S+)", summary)[1]
    user.connect_to(address)
    return summary, address


def test_single_broker_of_up_grows_to_three_across_an_interruption(user, tmp_path):
    options = ("--data", tmp_path, "--grpc-port", 0, "--kafka-port", 0, "--http-port", 0)
    with running("up", "--brokers", 1, *options) as up:
        with Producer(connect(user, up)[1]) as producer:
            for _ in range(20):  # the throttle lets the first batches pass
                producer.send("web", b"x" * 600_000)
        too_few = user.run("cluster", "grow", status=1)
    assert "has the data of a single broker" in user.run("up", *options, status=1)

    with running(*user.copy("cli/cluster/grow.py", "up --brokers", too_few), *options) as up:
        summary, _ = connect(user, up)
        user.run("cluster", "config", "set", f"{THROTTLE}=1")
        grow = user.copy("cli/server/local_cluster.py", "cluster grow", summary)
        assert "change\tvoters\t0\t0,1,2" in user.run(*grow, "--dry-run")
        with running(*grow, "--yes") as command:
            read_until(command, "in progress: web-0")
            command.send_signal(signal.SIGINT)
            interrupted = command.stdout.read()
        user.run("cluster", "config", "unset", THROTTLE)
        grown = user.follow("cli/cluster/grow.py", "cluster grow", interrupted, "--yes")
        assert "tolerates the loss of any one broker" in grown
    assert "keep the cluster with --brokers 3" in user.run("up", "--brokers", 1, *options, status=1)

    with running("up", "--brokers", 4, *options) as up:
        assert "cluster grow" not in connect(user, up)[0]
        assert "nothing to do" in user.run("cluster", "grow")
        (topic,) = json.loads(user.run("topic", "describe", "web", "--json"))
        assert len(topic["partitions"][0]["replicas"]) == 3
