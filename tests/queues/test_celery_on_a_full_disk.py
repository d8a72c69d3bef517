"""A Celery worker starts on a full disk, and runs the tasks that wait."""

import os

import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.integration.small_disk import SmallDisk
from tests.polling import wait_until
from tests.queues.programs import running

pytestmark = [
    pytest.mark.faults,
    pytest.mark.integration,
    pytest.mark.timeout(120),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a disk of a chosen size"),
]

TASKS = """
import os
from celery import Celery
import ottla.celery

app = Celery("tasks", broker=os.environ["URL"])

@app.task
def greet():
    print("greeted")
"""
FREE_BYTES = 5 << 20
"""Of a reserve of 6.4 MiB."""


@pytest.fixture
def disk(tmp_path):
    disk = SmallDisk(tmp_path / "disk")
    disk.grow()
    yield disk
    disk.unmount()


def test_first_worker_starts_on_a_full_disk_and_runs_the_backlog(disk, tmp_path):
    (tmp_path / "tasks.py").write_text(TASKS)
    with BrokerProcess(data_directory=disk.directory / "data") as broker:
        url = f"ottla://{broker.grpc_address}"
        with running(tmp_path, "-c", "import tasks; tasks.greet.delay()", URL=url) as sender:
            assert sender.process.wait(60) == 0
        (disk.directory / "other.log").write_bytes(bytes(disk.free_bytes - FREE_BYTES))
        wait_until(lambda: "is full" in broker.stderr())

        with running(tmp_path, "-m", "celery", "-A", "tasks", "worker", "-c1", URL=url) as worker:
            worker.wait_for("greeted")
