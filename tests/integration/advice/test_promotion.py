"""A producer that a copy rejects is told how to make the topic writable."""

import subprocess

import pytest

from ottla.client.blocking import Producer
from ottla.model.errors import PolicyViolationError
from ottla.testing.broker_process import BrokerProcess
from tests.support.commands import OTTLA
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


def test_rejected_producer_is_accepted_after_the_recommended_promotion(user):
    with BrokerProcess() as old, BrokerProcess() as new:
        user.connect_to(old.grpc_address)
        user.run("topic", "create", "web")
        user.connect_to(new.grpc_address)
        with subprocess.Popen([*OTTLA, "mirror", "run", "--from", old.kafka_address]) as mirror:
            try:
                wait_until(lambda: "web" in user.run("topic", "list"), timeout_s=60)
            finally:
                mirror.terminate()
        with Producer(new.grpc_address) as producer, pytest.raises(PolicyViolationError) as caught:
            producer.send_and_wait("web", b"early")

        user.follow("common/config/mirroring.py", "mirror promote", str(caught.value))

        with Producer(new.grpc_address) as producer:
            producer.send_and_wait("web", b"accepted")
