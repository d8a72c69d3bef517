"""With a real broker and default settings, a worker loses no job, however it ends."""

import logging
import signal
import threading
from uuid import uuid4

import pytest

from ottla.client.blocking import Admin, Producer, Worker
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import GroupAuthorizationError
from tests.integration.access.closed_broker import PASSWORD, closed_broker
from tests.support.polling import wait_until
from tests.support.worker_programs import dead_letters, running

pytestmark = [pytest.mark.integration, pytest.mark.slow]

BLOCKING = """
import os, sys, time
from ottla.client.blocking import Worker

def run(name: str, job):
    print("started", name, job.attempt)
    while not os.path.exists("finish"):
        time.sleep(0.01)
    print("finished", name)

Worker(sys.argv[1], run, bootstrap_servers=sys.argv[2]).run()
"""
ASYNCIO = (
    BLOCKING.replace(".blocking", "")
    .replace("def run", "async def run")
    .replace("time.sleep", "await asyncio.sleep")
    .replace("sys, time", "sys, asyncio")
    .replace("\nWorker(", "\nasyncio.run(Worker(")
    .replace(".run()\n", ".run())\n")
)
PROGRAMS = pytest.mark.parametrize("program", [BLOCKING, ASYNCIO], ids=["blocking", "asyncio"])


@pytest.fixture
def address(ottla_shared_broker):
    return ottla_shared_broker.grpc


@pytest.fixture
def queue():
    return f"jobs-{uuid4().hex[:8]}"


def send(address, queue, *values, **options):
    with Producer(address, **options) as producer:
        for value in values:
            producer.send_and_wait(queue, value)


@PROGRAMS
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_lets_the_running_job_finish_and_leaves_the_next_untouched(
    address, queue, tmp_path, program, number
):
    send(address, queue, "first", "second")
    with running(tmp_path, "-c", program, queue, address) as worker:
        worker.wait_for("started first 1")
        worker.process.send_signal(number)
        send(address, queue, "third")  # takes longer than the signal
        (tmp_path / "finish").touch()
        assert worker.process.wait(30) == 0
        assert worker.output.read_text() == "started first 1\nfinished first\n"
    with running(tmp_path, "-c", program, queue, address) as worker:
        worker.wait_for("finished", 3)

    assert "started second 1" in worker.output.read_text()
    assert worker.output.read_text().count("first") == 2


@PROGRAMS
def test_second_signal_ends_at_once_and_the_job_runs_again(address, queue, tmp_path, program):
    send(address, queue, "first")
    with running(tmp_path, "-c", program, queue, address) as worker:
        worker.wait_for("started first 1")
        worker.process.send_signal(signal.SIGINT)
        assert worker.end(signal.SIGTERM) == 128 + signal.SIGTERM
    with running(tmp_path, "-c", program, queue, address) as worker:
        worker.wait_for("started first 2")


def test_failed_and_undecodable_jobs_become_dead_letters_with_their_causes(address, queue):
    def divide(number: int):
        return 1 / number

    with Admin(address) as admin:
        admin.create_queue(queue, configs={"share.retry.backoff.ms": "1"})
    send(address, queue, 0, b"not json", 1)
    with Worker(queue, divide, bootstrap_servers=address):
        causes = dict(dead_letters(address, queue, 2))

    assert causes[b"0"] == "ZeroDivisionError: division by zero"
    assert causes[b"not json"].startswith("the value cannot be decoded")


def test_job_that_outlasts_its_lock_runs_once(address, queue):
    attempts = []

    def run(value: str, job):
        attempts.append((value, job.attempt))
        if value == "long":
            threading.Event().wait(2.5)
            attempts.append("finished")

    with Admin(address) as admin:
        configs = {"share.record.lock.duration.ms": "1000", "share.retry.backoff.ms": "0"}
        admin.create_queue(queue, configs=configs)
    send(address, queue, "long")
    with (
        Worker(queue, run, bootstrap_servers=address),
        Worker(queue, run, bootstrap_servers=address),
    ):
        wait_until(lambda: "finished" in attempts)

    assert attempts == [("long", 1), "finished"]


def test_long_jobs_of_three_leaders_are_spread_over_all_idle_workers(ottla_shared_cluster, queue):
    address, together = ottla_shared_cluster.grpc, threading.Barrier(4)
    with Admin(address) as admin:
        admin.create_queue(queue, partitions=3)
    with Producer(address) as producer:
        for partition in range(3):
            producer.send(queue, b"job", partition=partition)
    first, second, third = (
        Worker(queue, lambda _: together.wait(30), bootstrap_servers=address) for _ in range(3)
    )
    with first, second, third:
        together.wait(30)

    assert not together.broken


def test_worker_with_tls_and_a_login_explains_each_missing_permission(tmp_path, caplog):
    def allow(kind, operation):
        rule = Acl(kind, "jobs", PatternType.LITERAL, "User:bob", "*", operation, Permission.ALLOW)
        admin.create_acls([rule])

    def worker():
        return Worker("jobs", seen.append, **broker.options(username="bob", password=PASSWORD))

    seen = []
    caplog.set_level(logging.WARNING)
    with (
        closed_broker(tmp_path) as broker,
        Admin(**(ann := broker.options(username="ann", password=PASSWORD))) as admin,
    ):
        admin.set_password("bob", PASSWORD)
        allow(ResourceType.TOPIC, Operation.READ)
        with pytest.raises(GroupAuthorizationError, match="may not check or complete"):
            worker().start()
        admin.create_queue("jobs")
        with pytest.raises(GroupAuthorizationError, match="grant DESCRIBE_CONFIGS"):
            worker().start()
        allow(ResourceType.GROUP, Operation.READ)
        allow(ResourceType.GROUP, Operation.DESCRIBE_CONFIGS)
        with worker(), Producer(**ann) as producer:
            producer.send("jobs", b"job")
            wait_until(lambda: seen)

    assert not caplog.text


TRACED = """
import sys
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from ottla.client.blocking import Producer, Worker

def show(_=None):
    span = trace.get_current_span()
    print(span.get_span_context().trace_id, span.name)

def run(_):
    show()
    worker.stop()

trace.set_tracer_provider(TracerProvider())
with Producer(sys.argv[2]) as producer, trace.get_tracer("t").start_as_current_span("request"):
    producer.send(sys.argv[1], b"job")
    show()
worker = Worker(sys.argv[1], run, bootstrap_servers=sys.argv[2])
worker.run()
"""


def test_job_runs_in_the_trace_that_sent_it(address, queue, tmp_path):
    with running(tmp_path, "-c", TRACED, queue, address) as program:
        assert program.process.wait(30) == 0, program.output.read_text()
    sent, ran = program.output.read_text().splitlines()

    assert ran == sent.replace("request", f"process {queue}")


HOLDING_THE_GIL = """
import ctypes, sys
from ottla.client.blocking import Worker

def run(_, job):
    print("started", job.attempt)
    ctypes.PyDLL(None).sleep(3)
    worker.stop()

queue, address, timeout_ms = sys.argv[1:]
worker = Worker(queue, run, bootstrap_servers=address, blocked_timeout_ms=int(timeout_ms))
worker.run()
"""


@pytest.mark.parametrize(("timeout_ms", "dead"), [("60000", 0), ("0", 1)])
def test_job_that_holds_the_gil_keeps_its_lock_for_the_blocked_timeout(
    address, queue, tmp_path, timeout_ms, dead
):
    with Admin(address) as admin:
        configs = {"share.record.lock.duration.ms": "1000", "share.delivery.count.limit": "1"}
        admin.create_queue(queue, configs=configs)
        send(address, queue, "solve")
        with running(tmp_path, "-c", HOLDING_THE_GIL, queue, address, timeout_ms) as worker:
            assert worker.process.wait(60) == 0

        assert len(admin.dead_letters(queue)) == dead
