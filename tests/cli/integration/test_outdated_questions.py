"""A command does what it showed before its question, whatever happens while the user thinks."""

import os
import subprocess
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from ottla.client.blocking import Admin, Producer, Worker
from tests.support.commands import OTTLA
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


@pytest.fixture
def broker(ottla_shared_broker):
    return ottla_shared_broker


@pytest.fixture
def admin(broker):
    with Admin(broker.grpc) as admin:
        yield admin


@contextmanager
def asked(broker, *arguments):
    """Run the block while a command waits at its question, and then agree."""
    keyboard, terminal = os.openpty()
    outcome, command = SimpleNamespace(), [*OTTLA, *arguments]
    environment = os.environ | {"OTTLA_BOOTSTRAP": broker.grpc}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(command, stdin=terminal, env=environment, **pipes) as process:
        shown = b""
        while b"[y/N]" not in shown:
            piece = process.stdout.read1()
            assert piece, shown
            shown += piece
        try:
            yield outcome
        finally:
            os.write(keyboard, b"y\n")
        outcome.text = (shown + process.stdout.read()).decode()
    outcome.status = process.returncode
    os.close(keyboard)
    os.close(terminal)


def fail_all(broker, queue, dead):
    with Worker(queue.name, lambda _, job: job.reject("no"), bootstrap_servers=broker.grpc):
        wait_until(lambda: queue.describe().dead == dead)


@pytest.mark.parametrize(
    "words", ["reset-offsets {} --shift-by 1", "delete {}", "delete-offsets {0} --topic {0}"]
)
def test_group_that_has_moved_is_not_changed(broker, admin, words):
    topic = broker.topic()
    with Producer(broker.grpc) as producer:
        for _ in range(9):
            producer.send(topic, b"x")
    admin.alter_group_offsets(topic, {(topic, 0): 0})

    with asked(broker, "group", *words.format(topic).split()) as outcome:
        admin.alter_group_offsets(topic, {(topic, 0): 5})

    assert "nothing was changed" in outcome.text
    assert admin.group_offsets(topic)[topic, 0].offset == 5


def test_next_transaction_is_not_aborted(broker):
    topic = broker.topic()
    with Producer(broker.grpc, transactional_id=topic) as producer:
        producer.begin_transaction()
        producer.send_and_wait(topic, b"first")
        with asked(broker, "transaction", "abort", topic) as outcome:
            producer.commit_transaction()
            producer.begin_transaction()
            producer.send_and_wait(topic, b"second")
        producer.commit_transaction()

    assert (outcome.status, "nothing was aborted" in outcome.text) == (1, True)


@pytest.mark.parametrize(
    "words", ["purge {}", "cancel {0} {0}:0:0", "delete {}", "reset {} --to-latest"]
)
def test_recreated_queue_is_not_changed(broker, admin, words):
    queue = broker.queue()
    queue.send(b"old")

    with asked(broker, "queue", *words.format(queue.name).split()) as outcome:
        admin.delete_queue(queue.name)
        broker.queue(queue.name).send(b"new")

    assert outcome.status == 1
    assert queue.describe().waiting == 1


def test_purge_keeps_later_jobs(broker, admin):
    queue = broker.queue()
    queue.send(b"shown")

    with asked(broker, "queue", "purge", queue.name):
        queue.send(b"later")

    assert [job.value for job in admin.list_jobs(queue.name, "waiting").jobs] == [b"later"]


def test_resend_keeps_later_letters(broker, admin):
    queue = broker.queue()
    admin.alter_group_offsets(f"beside-{queue.name}", {(queue.name, 0): 0})
    queue.send(b"shown")
    fail_all(broker, queue, 1)

    with asked(broker, "queue", "resend", queue.name, "--all"):
        queue.send(b"later")
        fail_all(broker, queue, 2)

    assert [letter.value for letter in admin.dead_letters(queue.name)] == [b"later"]


@pytest.mark.parametrize(
    "words", ["list", "describe {}", "jobs {} --state waiting", "purge {} --yes"]
)
def test_queue_commands_name_the_transaction_that_blocks_jobs(broker, words):
    queue = broker.queue()
    command = [*OTTLA, "queue", *words.format(queue.name).split()]
    environment = os.environ | {"OTTLA_BOOTSTRAP": broker.grpc}
    with Producer(broker.grpc, transactional_id="till") as producer, producer.transaction():
        producer.send_and_wait(queue.name, b"undecided")
        queue.send(b"a", b"b")

        said = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)

    assert (
        f"2 jobs of queue {queue.name} are blocked by the open transaction of till" in said.stderr
    )
