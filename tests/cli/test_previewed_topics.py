"""A command that waits for an answer notices what was deleted or recreated meanwhile."""

import os
import subprocess
import sys
from contextlib import contextmanager

import pytest

from ottla.client.blocking import Admin, Producer

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]


@contextmanager
def confirmed_afterwards(broker, *arguments):
    """Run a command up to its question, and answer that after the block.

    Yields a list, which then gets the command's exit status and what it went on to say.
    """
    keyboard, terminal = os.openpty()
    command = [sys.executable, "-m", "ottla", *arguments, "--bootstrap", broker.grpc]
    with (
        subprocess.Popen(command, stdin=terminal, stderr=subprocess.PIPE) as process,
        os.fdopen(keyboard, "wb", buffering=0) as keys,
        os.fdopen(terminal, "rb"),
    ):
        asked, outcome = b"", []
        while b"[y/N]" not in asked:
            asked += (more := process.stderr.read1())
            assert more, asked
        yield outcome
        keys.write(b"y\n")
        said = process.stderr.read().decode()
        outcome += [process.wait(), said]


def filled(broker, topic):
    with Producer(broker.grpc) as producer:
        producer.send_and_wait(topic, b"x")
    return topic


@pytest.mark.parametrize("command", ["empty", "delete", "alter --config retention.ms=1"])
def test_command_changes_nothing_of_a_new_topic_of_the_same_name(ottla_shared_broker, command):
    broker = ottla_shared_broker
    topic = filled(broker, broker.topic())
    with Admin(broker.grpc) as admin:
        with confirmed_afterwards(broker, "topic", *command.split(), topic) as outcome:
            admin.delete_topics([topic])
            filled(broker, broker.topic(topic))

        assert "was deleted and created again" in outcome[1]
        assert admin.describe_topics([topic])[0].partitions[0].log_start_offset == 0


def test_if_exists_accepts_a_queue_that_is_deleted_during_the_question(ottla_shared_broker):
    broker = ottla_shared_broker
    queue = broker.topic()
    with Admin(broker.grpc) as admin:
        admin.create_queue(queue)
        filled(broker, queue)
        with confirmed_afterwards(broker, "queue", "delete", queue, "--if-exists") as outcome:
            admin.delete_queue(queue)

    assert outcome == [0, f"queue {queue} does not exist\n"]
