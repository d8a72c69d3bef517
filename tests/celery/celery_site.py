"""A Celery application in the test's process, and workers with the same broker and queue."""

from pathlib import Path
from uuid import uuid4

import pytest

from ottla.client.blocking import Admin
from tests.support.polling import wait_until
from tests.support.worker_programs import running


class Site:
    def __init__(self, address, directory):
        from celery import Celery  # noqa: PLC0415 -- not while `make test` collects

        import ottla.celery  # noqa: F401, PLC0415

        self.address, self.directory = address, directory
        self.queue = f"celery-{uuid4().hex[:8]}"
        self.app = Celery(broker=f"ottla://{address}", set_as_current=False)
        self.app.conf.task_default_queue = self.queue
        self.send = self.app.send_task

    def __enter__(self):
        return self

    def __exit__(self, *_):
        from ottla.celery.publisher import close_publishers  # noqa: PLC0415

        self.app.close()
        close_publishers()

    def create_queue(self, **configs):
        with Admin(self.address) as admin:
            settings = {f"share.{key.replace('_', '.')}": value for key, value in configs.items()}
            admin.create_queue(self.queue, configs=settings)

    def worker(self, *arguments, **environment):
        return running(
            self.directory,
            *("-m", "celery", "-A", "celery_app", "worker", "-c", "1", "-l", "info", *arguments),
            BROKER=f"ottla://{self.address}",
            QUEUE=self.queue,
            PYTHONPATH=str(Path(__file__).parent),
            **environment,
        )


def relay_of(worker):
    """Return the process id of a worker's relay."""

    def found():
        pid = worker.process.pid
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            if "ottla.celery.relay" in Path(f"/proc/{child}/cmdline").read_text():
                return int(child)
        return None

    if not Path("/proc/self/task").exists():
        pytest.skip("needs /proc")
    return wait_until(found)
