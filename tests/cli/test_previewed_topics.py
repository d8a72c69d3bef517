"""A command that waits for an answer does not change a topic that was recreated meanwhile."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from ottla.client.blocking import Admin, Producer

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]


@pytest.mark.parametrize("command", ["empty", "delete", "alter --config retention.ms=1"])
def test_command_changes_nothing_of_a_new_topic_of_the_same_name(ottla_shared_broker, command):
    broker = ottla_shared_broker

    def filled(topic):
        with Producer(broker.grpc) as producer:
            producer.send_and_wait(topic, b"x")
        return topic

    topic = filled(broker.topic())
    keyboard, terminal = os.openpty()
    arguments = ["topic", *command.split(), topic, "--bootstrap", broker.grpc]
    with (
        os.fdopen(keyboard, "wb", buffering=0) as keys,
        os.fdopen(terminal, "rb") as stdin,
        subprocess.Popen(
            [sys.executable, "-m", "ottla", *arguments], stdin=stdin, stderr=subprocess.PIPE
        ) as process,
        Admin(broker.grpc) as admin,
    ):
        asked = b""
        while b"[y/N]" not in asked:
            asked += (more := process.stderr.read1())
            assert more, asked
        admin.delete_topics([topic])
        filled(broker.topic(topic))
        keys.write(b"y\n")

        assert b"was deleted and created again" in process.stderr.read()
        assert admin.describe_topics([topic])[0].partitions[0].log_start_offset == 0
