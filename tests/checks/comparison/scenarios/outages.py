"""Tasks in every state while a leader fails. Undisturbed Redis shows what must come of them."""

import time

from tests.checks.comparison.stage import numbered, send


def sending(stage):
    app = stage.app()
    labels = numbered("task", 60)
    send(app, "note", *labels[:20])
    stage.disturb()
    send(app, "note", *labels[20:])
    stage.worker(app)
    stage.wait_for(*labels)
    stage.see("runs", stage.runs())


def early_acknowledgements(stage):
    """One task runs, four are prefetched, and the others wait. None may run twice."""
    app = stage.app()
    worker = stage.worker(app)
    send(app, "hold", "running")
    stage.wait_for("running")
    labels = numbered("task", 24)
    send(app, "note", *labels[:12])
    stage.wait_for_log(worker, "] received", 5)
    stage.runs()
    stage.disturb()
    send(app, "note", *labels[12:])
    stage.release()
    stage.wait_for(*labels)
    time.sleep(5)  # for redeliveries
    stage.see("runs", stage.runs())


def busy_workers(stage):
    """With late acknowledgements a task may run twice, but none may be lost."""
    app = stage.app(task_acks_late=True)
    workers = [stage.worker(app), stage.worker(app, "-P", "threads", name="two")]
    labels = numbered("task", 400)
    send(app, "note", *labels[:200])
    stage.disturb()
    send(app, "note", *labels[200:])
    stage.wait_for(*labels)
    stage.see("tasks", sorted(stage.runs()))
    stage.see("exit", stage.stop(*workers))
