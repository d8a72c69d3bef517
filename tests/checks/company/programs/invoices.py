"""A Celery application. Its results and errors quote its arguments."""

from celery import Celery

import ottla.celery  # noqa: F401 -- registers ottla://

QUEUE = "invoices"


def application(**options):
    made = Celery(QUEUE, broker="ottla://", backend="ottla://", set_as_current=False)
    made.conf.update(
        task_default_queue=QUEUE,
        task_acks_late=True,
        task_reject_on_worker_lost=True,
        result_extended=True,
        broker_transport_options={"priority_steps": [0], **options},
    )
    return made


app = application()


@app.task(name="bill", shared=False)
def bill(customer_id, note, fails):
    if fails:
        raise ValueError(f"the card of {note} has expired")
    return f"billed {note} to {customer_id}"
