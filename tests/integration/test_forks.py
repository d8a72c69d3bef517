"""A blocking client that was used before a fork works in the parent and in the child."""

from __future__ import annotations

import subprocess
import sys

import pytest

from ottla.testing.broker_process import BrokerProcess

pytestmark = [pytest.mark.integration, pytest.mark.timeout(60)]

PROGRAM = """
import os, sys
from ottla.client.blocking import Admin, Producer

def child(work):
    pid = os.fork()
    if pid == 0:
        print(work(), flush=True)
        sys.exit(0)  # runs what is registered for the exit, as a worker of a server does
    _, status = os.waitpid(pid, 0)
    assert status == 0, status

{program}
"""


def run(program: str, broker: BrokerProcess) -> list[str]:
    """Run a program of its own, for this one has servers and threads that a fork would hurt."""
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM.replace("{program}", program), broker.grpc_address],
        check=False,
        capture_output=True,
        text=True,
        timeout=30,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


def test_producer_sends_in_the_child_and_in_the_parent(shared_broker: BrokerProcess) -> None:
    offsets = run(
        """
producer = Producer(sys.argv[1])
print(producer.send("forks", b"parent").result(10).offset, flush=True)
for _ in range(2):
    child(lambda: producer.send("forks", b"child").result(10).offset)
print(producer.send("forks", b"parent").result(10).offset)
print(producer.statistics().records_acknowledged)
""",
        shared_broker,
    )

    assert offsets == ["0", "1", "2", "3", "2"]


@pytest.mark.slow
def test_what_was_sent_right_before_the_fork_arrives_once(shared_broker: BrokerProcess) -> None:
    offsets = run(
        """
producer = Producer(sys.argv[1], linger_ms=10_000)
handle = producer.send("once", b"parent")
child(lambda: handle.result(10).offset)
print(handle.result(10).offset, producer.send_and_wait("once", b"next").offset)
""",
        shared_broker,
    )

    assert offsets == ["0", "0", "1"]


@pytest.mark.slow
def test_producer_that_was_not_used_yet_is_made_for_the_child(shared_broker: BrokerProcess) -> None:
    assert run(
        """
producer = Producer(sys.argv[1])
child(lambda: producer.send("unused", b"child").result(10).offset)
""",
        shared_broker,
    ) == ["0"]


@pytest.mark.slow
def test_new_client_works_in_a_child_after_another_was_stopped(
    shared_broker: BrokerProcess,
) -> None:
    assert run(
        """
with Producer(sys.argv[1]) as producer:
    producer.send("stopped", b"parent")
child(lambda: Producer(sys.argv[1]).send("stopped", b"child").result(10).offset)
""",
        shared_broker,
    ) == ["1"]


@pytest.mark.slow
def test_admin_asks_in_the_child_and_in_the_parent(shared_broker: BrokerProcess) -> None:
    counts = run(
        """
admin = Admin(sys.argv[1])
print(len(admin.describe_cluster().brokers), flush=True)
child(lambda: len(admin.describe_cluster().brokers))
print(len(admin.describe_cluster().brokers))
""",
        shared_broker,
    )

    assert counts == ["1", "1", "1"]
