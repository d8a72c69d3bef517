"""A retention limit that expires no job gets a warning, and no other does."""

from uuid import uuid4

import pytest

from ottla.cli.main import run
from ottla.client import NewTopic, blocking
from ottla.model.queues import KEEP_UNFINISHED
from tests.support.worker_programs import running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

CELERY = "import sys, celery, ottla.celery; app = celery.Celery(broker=sys.argv[1]); app."
SENDER = CELERY + "send_task('a', queue=sys.argv[2])"


@pytest.fixture
def address(ottla_shared_broker):
    return ottla_shared_broker.grpc


@pytest.fixture
def ottla(address, capfd):
    def messages(*words):
        assert run(["--bootstrap", address, *map(str, words)]) == 0
        return capfd.readouterr().err

    return messages


@pytest.mark.parametrize(
    ("configs", "warnings"),
    [
        ({"retention.ms": "60000"}, 1),
        ({"retention.bytes": "1000000"}, 1),
        ({"retention.ms": "-1"}, 0),
        ({"retention.ms": "60000", KEEP_UNFINISHED: "false"}, 0),
        ({"retention.ms": "60000", KEEP_UNFINISHED: "true"}, 0),
        ({}, 0),
    ],
)
def test_new_queue_warns_once_of_a_limit_that_expires_no_job(ottla, configs, warnings):
    command = ["queue", "create", uuid4().hex, *(f"--config={k}={v}" for k, v in configs.items())]

    assert (ottla(*command) + ottla(*command)).count("keeps unfinished jobs") == warnings


def test_program_that_makes_a_queue_of_a_topic_with_a_limit_is_warned(address, tmp_path):
    with blocking.Admin(address) as admin:
        admin.create_topics([NewTopic(name := uuid4().hex, configs={"retention.ms": "60000"})])

    with running(tmp_path, "-c", SENDER, f"ottla://{address}", name) as program:
        program.wait_for("keeps unfinished jobs beyond retention.ms=60000")


def test_altered_limit_warns_only_for_a_queue(ottla, ottla_queue, ottla_topic):
    assert "keeps unfinished" in ottla(
        "topic", "alter", ottla_queue.name, "--config=retention.ms=1h"
    )
    assert ottla("topic", "alter", ottla_topic, "--config=retention.ms=1h") == ""
