"""Celery sends a task with a virtual host and a priority, and it is listed as a job."""

from celery import Celery
from harness import broker

import ottla.celery
from ottla.client import TaskCall
from ottla.client.blocking import Admin

if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as admin:
        with Celery(broker=f"ottla://{ready['grpc']}/shop") as app:
            result = app.send_task("greet", ["Ada"], queue="mail", priority=3)
            (job,) = admin.list_jobs("shop--mail---p3", "waiting").jobs
            assert isinstance(job.call, TaskCall) and "Ada" in job.call.arguments
            assert (job.call.name, job.call.task_id) == ("greet", result.id)
    print("done")
