"""Remote control and events."""

import threading
from collections import defaultdict

from tests.checks.comparison.stage import PATIENCE_S, REPLY_TIMEOUT_S, inspect, numbered, send

WAITING = {"reply": True, "timeout": REPLY_TIMEOUT_S, "limit": 1}


def labels(replies):
    return {worker: sorted(each["args"] for each in tasks) for worker, tasks in replies.items()}


def inspection(stage):
    app = stage.app()
    stage.see("ping without workers", app.control.ping())
    stage.see("status without workers", stage.command(app, "status"))
    worker = stage.worker(app)
    stage.see("status", stage.command(app, "status"))  # a new process, and a timeout of 1 s
    send(app, "hold", "active")
    stage.wait_for("active")
    send(app, "note", *numbered("reserved", 2))
    stage.wait_for_log(worker, "] received", 3)
    stage.controlled_worker(app, "-Q", "other", name="two")
    both = inspect(app, 2)
    stage.see("ping", both.ping())
    stage.see("active", labels(both.active()))
    stage.see("reserved", labels(both.reserved()))
    stage.see("registered", both.registered())
    stage.see("queues", both.active_queues())
    stage.see("totals", {name: each["total"] for name, each in both.stats().items()})
    stage.see("one destination", inspect(app, destination=["two@shop"]).ping())
    stage.see("health check", stage.command(app, "inspect", "ping", "-d", "one@shop"))
    stage.see("of another worker", stage.command(app, "inspect", "ping", "-d", "three@shop"))


def commands(stage):
    app = stage.app()
    app.control.shutdown()  # before the worker starts, so it must not obey
    worker = stage.controlled_worker(app)
    control = app.control
    stage.see("rate limit", control.rate_limit("add", "5/s", **WAITING))
    stage.see("grow", control.pool_grow(1, **WAITING))
    stage.see("add consumer", control.add_consumer("extra", **WAITING))
    send(app, "note", "consumed", queue="extra")
    stage.wait_for("consumed")
    stage.see("cancel consumer", control.cancel_consumer("extra", **WAITING))
    stage.runs()
    send(app, "note", "not consumed", queue="extra")
    stage.disturb("celery---control")
    stage.see("ping", stage.until(inspect(app).ping, "a reply"))
    stage.see("runs", stage.runs())
    control.shutdown()
    stage.see("exit", worker.wait(PATIENCE_S))


def revocation(stage):
    app = stage.app()
    worker = stage.worker(app)
    (running,) = send(app, "hold", "terminated")
    stage.wait_for("terminated")
    revoked = send(app, "note", "prefetched")
    stage.wait_for_log(worker, "] received", 2)
    revoked += send(app, "note", "scheduled", countdown=8)
    revoked += send(app, "note", "waiting", queue="other")
    send(app, "note", "after the scheduled one", countdown=9)
    app.control.revoke([each.id for each in revoked], **WAITING)
    app.control.revoke(running.id, terminate=True, **WAITING)
    stage.see("revoked", len(inspect(app).revoked()["one@shop"]))
    stage.worker(app, "-Q", "other", name="two")  # it learns of them from the first one
    send(app, "note", "after the waiting one", queue="other")
    stage.wait_for("after the waiting one", "after the scheduled one")
    stage.see("runs", stage.runs())


def events(stage):
    app = stage.app(task_send_sent_event=True)
    seen = defaultdict(list)
    is_listening = threading.Event()

    def listen():
        def note(event):
            seen[event.get("uuid", event["hostname"])].append(event["type"])

        with app.connection_for_read() as connection:
            receiver = app.events.Receiver(connection, handlers={"*": note})
            receiver.on_iteration = is_listening.set
            receiver.capture(wakeup=False)

    def wait_for(subject, kind):
        stage.until(lambda: kind in seen[subject], f"{kind} of {subject}")

    threading.Thread(target=listen, daemon=True).start()
    assert is_listening.wait(PATIENCE_S)
    worker = stage.worker(app)
    wait_for("one@shop", "worker-heartbeat")
    send(app, "note", "unobserved", task_id="unobserved")
    stage.wait_for_log(worker, "succeeded")
    stage.see("enabled", app.control.enable_events(**WAITING))
    for task, last in (("note", "succeeded"), ("fail", "failed"), ("flaky", "succeeded")):
        send(app, task, task, task_id=task)
        wait_for(task, f"task-{last}")
    stage.stop(worker)
    wait_for("one@shop", "worker-offline")
    stage.see("worker", sorted(set(seen["one@shop"])))
    for task in ("unobserved", "note", "fail", "flaky"):
        stage.see(task, sorted(seen[task]))
