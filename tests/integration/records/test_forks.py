"""After a fork, clients work in the parent. In the child, they work or explain why they cannot."""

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


@pytest.mark.extended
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


CONNECTED = """
import asyncio, multiprocessing, signal, threading, time
from uuid import uuid4
from ottla import client
from ottla.client.blocking import Consumer, Worker

address, topic = sys.argv[1], uuid4().hex
producer = Producer(address)
for _ in range(3):
    producer.send_and_wait(topic, b"x")

def refusals(*uses):
    signal.alarm(20)
    for use in uses:
        try:
            result = use()
            if asyncio.iscoroutine(result):
                asyncio.run(result)
        except client.ClientClosedError as error:
            assert "was forked" in str(error), error
        else:
            raise AssertionError(use)
    return "refused"
"""


@pytest.mark.slow
def test_child_of_a_blocking_consumer_can_only_send_and_leaves_the_parent_unharmed(shared_broker):
    output = run(
        CONNECTED
        + """
options = {"bootstrap_servers": address, "auto_offset_reset": "earliest", "group_id": topic}
with Consumer(topic, **options) as consumer, Admin(address) as admin:
    consumer.getone()
    for _ in range(10):
        child(lambda: (
            time.sleep(0.05),
            refusals(consumer.getone, consumer.commit),
            admin.list_topics(),
            producer.send_and_wait(topic + "-child", b"x"),
            consumer.stop(),
        )[1])
    producer.send_and_wait(topic, b"x")
    print(*(consumer.getone().offset for _ in range(3)))
""",
        shared_broker,
    )

    assert output == ["refused"] * 10 + ["1", "2", "3"]


@pytest.mark.slow
def test_child_of_asyncio_clients_gets_errors_and_leaves_the_parent_unharmed(shared_broker):
    output = run(
        CONNECTED
        + """
async def nothing(_):
    pass

def use(clients):
    sender, consumer, admin, worker = clients
    refusals(lambda: sender.send(topic), consumer.getone, admin.list_topics, worker.run)
    for each in clients:
        asyncio.run(each.stop())

async def main():
    async with (
        client.Producer(address) as sender,
        client.Consumer(topic, bootstrap_servers=address) as consumer,
        client.Admin(address) as admin,
        client.Worker(topic, nothing, bootstrap_servers=address) as worker,
    ):
        for _ in range(5):
            clients = sender, consumer, admin, worker
            process = multiprocessing.get_context("fork").Process(target=use, args=[clients])
            process.start()
            process.join()
            await sender.send(topic, b"x")
            print(process.exitcode, (await consumer.getone()).offset, flush=True)

asyncio.run(main())
""",
        shared_broker,
    )

    assert output == [word for offset in "34567" for word in ("0", offset)]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["def", "async def"])
@pytest.mark.parametrize("limit_ms", [None, 60_000])
def test_fork_that_leaves_a_job_ends_with_its_status(shared_broker, kind, limit_ms):
    output = run(
        CONNECTED
        + f"""
{kind} job(_, job):
    if (pid := os.fork()) == 0:
        time.sleep(0.2)
        return [lambda: None, lambda: sys.exit(7), lambda: 1 / 0][job.record.offset]()
    print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), flush=True)
    if job.record.offset == 2:
        worker.request_stop()

worker = client.Worker(topic, job, bootstrap_servers=address, time_limit_ms={limit_ms})
asyncio.run(worker.run())
""",
        shared_broker,
    )

    assert output == ["0", "7", "1"]


@pytest.mark.slow
def test_child_does_not_keep_the_connections_of_its_parent_open(shared_broker):
    output = run(
        CONNECTED
        + """
from ottla.client.grpc_process import _peer_port

def is_connected():
    return int(address.rpartition(":")[2]) in map(_peer_port, range(3, 200))

with Consumer(topic, bootstrap_servers=address):
    child(is_connected)
    print(is_connected())
""",
        shared_broker,
    )

    assert output == ["False", "True"]


@pytest.mark.slow
def test_application_with_its_own_channel_still_sends_in_the_child(shared_broker):
    output = run(
        "import grpc"
        + CONNECTED
        + """
channel = grpc.insecure_channel(address)
child(lambda: producer.send_and_wait(topic, b"child").offset)
""",
        shared_broker,
    )

    assert output == ["3"]


@pytest.mark.slow
def test_threads_go_on_sending_while_another_one_forks(shared_broker):
    output = run(
        CONNECTED
        + """
from concurrent.futures import ThreadPoolExecutor

def send(_):
    time.sleep(0.01)
    return producer.send_and_wait(topic, b"x").offset

with ThreadPoolExecutor(3) as threads:
    offsets = threads.map(send, range(3, 90))
    for _ in range(15):
        if (pid := os.fork()) == 0:
            os._exit(0)
        os.waitpid(pid, 0)
    print(sorted(offsets) == list(range(3, 90)))
""",
        shared_broker,
    )

    assert output == ["True"]
