"""The README of an example begins with its program, and the programs without a drill run."""

import re
import subprocess
import sys
import time

import pytest

from ottla.client.blocking import Producer
from tests.support.repository import ROOT
from tests.support.worker_programs import dead_letters, running

EXAMPLES = ROOT / "examples"
PROGRAMS = (
    "activity/views.py",
    "archive/replay.py",
    "cdc/copy_table.py",
    "jobs/worker.py",
    "logs/search.py",
    "orders/shop.py",
    "warehouse/to_iceberg.py",
)


def blocks(folder):
    return re.findall(r"```\w+\n(.*?)```", (folder / "README.md").read_text(), re.DOTALL)


@pytest.mark.parametrize("name", PROGRAMS)
def test_readme_begins_with_the_program_without_its_docstring(name):
    program = EXAMPLES / name

    assert blocks(program.parent)[0] == program.read_text().partition('"""\n\n')[2]


@pytest.mark.integration
@pytest.mark.slow
def test_worker_runs_one_job_and_rejects_the_other(ottla_broker, tmp_path):
    with running(tmp_path, EXAMPLES / "jobs" / "worker.py", ottla_broker.grpc) as worker:
        with Producer(ottla_broker.grpc) as producer:
            producer.send("thumbnails", {"image": "dog.png", "width": 0})
            producer.send("thumbnails", {"image": "cat.png", "width": 200})
        worker.wait_for("scaled cat.png to 200 pixels")

        ((value, cause),) = dead_letters(ottla_broker.grpc, "thumbnails", 1)

    assert b"dog.png" in value
    assert "the width must be positive" in cause


@pytest.mark.integration
@pytest.mark.slow
def test_replay_prints_only_the_records_of_the_last_days(ottla_broker):
    topic = ottla_broker.topic(partitions=2)
    with Producer(ottla_broker.grpc) as producer:
        for partition, days in ((0, 3), (0, 1), (1, 3)):
            at_ms = int((time.time() - days * 86_400) * 1000)
            producer.send(topic, b"%d days" % days, partition=partition, timestamp_ms=at_ms)
    command = [sys.executable, EXAMPLES / "archive" / "replay.py", topic, "2", ottla_broker.grpc]

    assert subprocess.check_output(command, text=True, timeout=60) == "0 1 b'1 days'\n"


@pytest.mark.integration
@pytest.mark.slow
def test_use_of_the_shop_in_its_readme_can_be_repeated(ottla_broker):
    ottla_broker.topic("stock", key_index="true")
    program = blocks(EXAMPLES / "orders")[1].replace("127.0.0.1:7092", ottla_broker.grpc)

    for _ in range(2):
        command = [sys.executable, "-c", program]
        assert subprocess.check_output(command, cwd=EXAMPLES / "orders", timeout=60) == b"7\n"
