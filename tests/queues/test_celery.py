"""A real Celery worker runs every task at least once, whatever is forked or killed."""

import os
import signal
import time
from pathlib import Path
from uuid import uuid4

import pytest

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.errors import InvalidRequestError
from ottla.testing.broker_process import free_port
from tests.queues.programs import dead_letters, running, wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


class Site:
    """An application in this process, and workers with the same broker and queue."""

    def __init__(self, address, directory):
        from celery import Celery  # noqa: PLC0415 -- not while `make test` collects

        import ottla.celery  # noqa: F401, PLC0415

        self.address, self.directory = address, directory
        self.queue = f"celery-{uuid4().hex[:8]}"
        self.app = Celery(broker=f"ottla://{address}", set_as_current=False)
        self.app.conf.task_default_queue = self.queue
        self.send = self.app.send_task

    def create_queue(self, **configs):
        with Admin(self.address) as admin:
            settings = {f"share.{key.replace('_', '.')}": value for key, value in configs.items()}
            admin.create_queue(self.queue, configs=settings)

    def worker(self, *arguments):
        return running(
            self.directory,
            *("-m", "celery", "-A", "celery_app", "worker", "-c", "1", "-l", "info", *arguments),
            BROKER=f"ottla://{self.address}",
            QUEUE=self.queue,
            PYTHONPATH=str(Path(__file__).parent),
        )


@pytest.fixture
def site(ottla_shared_broker, tmp_path):
    from ottla.celery.publisher import close_publishers  # noqa: PLC0415

    site = Site(ottla_shared_broker.grpc, tmp_path)
    yield site
    site.app.close()
    close_publishers()


@pytest.mark.parametrize(
    "pool", [("--max-tasks-per-child", "1"), ("-P", "threads"), ("-P", "solo")]
)
def test_tasks_retry_and_send_tasks_also_from_pool_processes_forked_later(site, pool):
    site.send("flaky")
    with site.worker(*pool) as worker:
        worker.wait_for("echo after two retries")
        assert worker.end() == 0

    assert "Traceback" not in worker.output.read_text()


def test_countdown_waits_in_the_broker(site):
    began_s = time.time()
    site.send("echo", ["later"], countdown=1)
    site.send("echo", ["now"])
    with Consumer(site.queue, bootstrap_servers=site.address, auto_offset_reset="earliest") as log:
        last = max(log.getone().timestamp_ms for _ in range(2))

    assert last >= int(began_s * 1000) + 1000


def test_task_of_a_killed_worker_runs_again_although_its_pool_process_lives(site):
    site.send("hold")
    with site.worker() as first:
        first.wait_for("holding, redelivered=False")
        first.end(signal.SIGKILL)
        with site.worker() as second:
            second.wait_for("holding, redelivered=True")


def test_warm_shutdown_keeps_the_lock_acknowledges_and_returns_prefetched_tasks(site):
    site.create_queue(record_lock_duration_ms="1000", delivery_count_limit="1")
    site.send("hold")
    with site.worker() as worker:
        worker.wait_for("holding")
        site.send("echo", ["prefetched"])
        worker.wait_for("received", 2)
        worker.process.terminate()
        time.sleep(2)  # longer than the lock
        (site.directory / "finish").touch()
        assert worker.process.wait(30) == 0
    with site.worker() as worker:
        worker.wait_for("echo prefetched")
        assert worker.end() == 0  # a kill could precede the acknowledgement
    site.send("unknown")
    with site.worker():
        ((value, _),) = dead_letters(site.address, site.queue, 1)

    assert b'"unknown"' in value  # and not the held task, which had only one attempt


def test_poisonous_unknown_and_foreign_tasks_become_dead_letters(site):
    site.create_queue(delivery_count_limit="2", retry_backoff_ms="0")
    site.send("poison")
    site.send("unknown")
    with Producer(site.address) as producer:
        producer.send(site.queue, b"[]")
    with site.worker() as worker:
        causes = sorted(cause for _, cause in dead_letters(site.address, site.queue, 3))
        site.send("echo", ["alive"])
        worker.wait_for("echo alive")

    assert causes[:2] == ["Celery rejected the task", "Celery requeued the task"]
    assert causes[2].startswith("the record is not a kombu message")


@pytest.mark.skipif(not Path("/proc/self/task").exists(), reason="needs /proc")
def test_worker_replaces_a_relay_that_died(site):
    def relay():
        pid = worker.process.pid
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            if "ottla.celery.relay" in Path(f"/proc/{child}/cmdline").read_text():
                return int(child)
        return None

    with site.worker() as worker:
        os.kill(wait_until(relay), signal.SIGKILL)
        site.send("echo", ["again"])
        worker.wait_for("echo again")


def test_what_is_unsupported_raises_instead_of_losing_messages(site):
    with pytest.raises(InvalidRequestError, match="remote control"):
        site.app.control.revoke("some-id")
    with pytest.raises(InvalidRequestError, match="cannot purge"):
        site.app.control.purge()
    with pytest.raises(InvalidRequestError, match="would be lost"):
        site.send("echo", exchange="elsewhere", routing_key="nowhere")
    with pytest.raises(InvalidRequestError, match="rpc://"):
        type(site.app)(broker=site.app.conf.broker_url, backend="rpc://").send_task("echo")


def test_unreachable_broker_is_celerys_operational_error_and_any_listed_broker_will_do(site):
    from kombu import Connection  # noqa: PLC0415
    from kombu.exceptions import OperationalError  # noqa: PLC0415

    nobody = f"ottla://127.0.0.1:{free_port()}"
    with Connection(nobody, connect_timeout=0.2) as connection, pytest.raises(OperationalError):
        connection.ensure_connection(max_retries=0)
    with Connection(f"{nobody};ottla://{site.address}") as connection:
        queue = connection.SimpleQueue(site.queue)
        queue.put({"to": "ada"})
        assert queue.get(timeout=30).payload == {"to": "ada"}
