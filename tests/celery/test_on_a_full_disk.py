"""A Celery worker starts on a full disk, and runs the tasks that wait."""

import os
from functools import partial

import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.support.polling import wait_until
from tests.support.small_disk import SmallDisk
from tests.support.worker_programs import running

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
WITH_RESULTS = """
import time

app.conf.update(result_backend=os.environ["URL"], task_track_started=True)
app.conf.result_backend_transport_options = {"socket_timeout": 2}

@app.task
def answer():
    print("begun")
    while not os.path.exists("go"):
        time.sleep(0.05)
    return "answered"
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


def test_task_waits_while_the_reserve_has_no_space_for_its_result(disk, tmp_path):
    (tmp_path / "tasks.py").write_text(TASKS + WITH_RESULTS)
    other = disk.directory / "other.log"
    with BrokerProcess(data_directory=disk.directory / "data") as broker:
        run = partial(running, tmp_path, URL=f"ottla://{broker.grpc_address}")
        with (
            run("-m", "celery", "-A", "tasks", "worker", "-c1") as worker,
            run("-c", "import tasks; print(tasks.answer.delay().get())") as sender,
        ):
            worker.wait_for("begun")
            other.write_bytes(bytes(disk.free_bytes - FREE_BYTES // 2))
            wait_until(lambda: "is full" in broker.stderr())
            (tmp_path / "go").touch()
            worker.wait_for("waits until its result can be stored", count=4)

            other.unlink()

            sender.wait_for("answered")
            assert sender.output.read_text().count("begun") == 1
