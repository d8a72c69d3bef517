"""A Celery worker runs a task, a delayed one and a retry; a rejected task is a dead letter."""

import queue

from celery import Celery
from celery.contrib.testing.worker import start_worker
from celery.exceptions import Reject
from harness import broker, until

import ottla.celery
from ottla.client.blocking import Admin

if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as admin:
        app, results = Celery("tasks", broker=f"ottla://{ready['grpc']}"), queue.Queue()
        app.conf.update(task_acks_late=True)

        @app.task(bind=True)
        def work(task, name):
            if name == "rejected":
                raise Reject(name, requeue=False)
            if name == "retried" and not task.request.retries:
                raise task.retry(countdown=0.1)
            results.put(name)

        with start_worker(app, pool="threads", perform_ping_check=False, shutdown_timeout=60):
            for name in ("plain", "retried", "rejected"):
                work.delay(name)
            work.apply_async(["delayed"], countdown=0.3)
            assert {results.get(timeout=60) for _ in range(3)} == {"plain", "retried", "delayed"}
            until(lambda: admin.describe_queue("celery").dead == 1)
    print("done")
