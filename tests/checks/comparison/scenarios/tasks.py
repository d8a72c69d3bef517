"""Calling tasks: arguments, pools, times, acknowledgements and results."""

import signal
import threading
import time
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from multiprocessing import get_context
from uuid import UUID

from celery import chain, chord, group

from tests.checks.comparison import application
from tests.checks.comparison.stage import PATIENCE_S, inspect, numbered, send

VALUES = [2**70, 0.1, "Zoë \0", b"\xff", Decimal("1.10"), UUID(int=7), {"a": [None, True]}]


def arguments(stage):
    app = stage.app(accept_content=["json", "pickle"])
    calls = {
        "json": {"args": VALUES, "kwargs": {"at": datetime(2027, 1, 31, tzinfo=UTC)}},
        "pickle": {"args": [{1, 2}, (3,)], "serializer": "pickle"},
        "compressed": {"args": ["x" * 3_000_000], "compression": "zlib"},
        "header": {"args": [], "headers": {"tenant": "acme"}},
        "600 kB": {"args": ["x" * 600_000]},
    }
    for label, call in calls.items():
        app.send_task("describe", **{**call, "args": [label, *call["args"]]})
    stage.worker(app)
    stage.wait_for(*calls)
    for label in calls:
        (entry,) = stage.journal(label)
        stage.see(label, [entry["arguments"], entry["delivery"], entry["header"]])
    stage.see("error of 30 MB", stage.error_of(send, app, "note", "x" * 30_000_000, queue="large"))


def order(stage):
    app = stage.app()
    labels = numbered("task", 30)
    send(app, "note", *labels)
    stage.worker(app)
    stage.wait_for(*labels)
    stage.see("in order", [each["label"] for each in stage.journal()] == labels)


def pools(stage):
    app = stage.app()
    for pool in ("prefork", "threads", "solo", "gevent", "eventlet"):
        send(app, "flaky", pool)
        worker = stage.worker(app, "-P", pool, "--max-tasks-per-child", "1", name=pool)
        stage.wait_for(f"sent by {pool}")
        stage.see(f"{pool} retries", [each["retries"] for each in stage.journal(pool)])
        stage.see(f"{pool} ping", inspect(app).ping())
        stage.see(f"{pool} exit", [stage.stop(worker), "Traceback" in worker.log.read_text()])
    stage.see("runs", stage.runs())


def times(stage):
    app = stage.app()
    send(app, "note", "expired", expires=0.1)
    stage.worker(app)
    began_s = time.time()
    send(app, "note", "countdown", countdown=3)
    send(app, "note", "eta", eta=datetime.now(UTC) + timedelta(seconds=3))
    send(app, "note", "past", eta=datetime.now(UTC) - timedelta(days=1))
    send(app, "note", "expires first", countdown=3, expires=2)
    send(app, "note", "tomorrow", countdown=86_400)
    stage.disturb("__scheduled_records")
    stage.wait_for("countdown", "eta", "past")
    stage.see("runs", stage.runs())
    for label in ("countdown", "eta"):
        stage.see(f"{label} is early", stage.journal(label)[0]["time"] < began_s + 3)
    scheduled = stage.until(inspect(app).scheduled, "a reply")["one@shop"]
    stage.see("inspect scheduled", [each["request"]["args"] for each in scheduled])
    stage.see("error of 2 years", stage.error_of(send, app, "note", "far", countdown=730 * 86_400))


def beat(stage):
    app = stage.app(beat_schedule={"tick": {"task": "note", "args": ["tick"], "schedule": 0.5}})
    worker = stage.worker(app, "--beat")
    stage.wait_for("tick", "tick", "tick")
    stage.see("exit", stage.stop(worker))


def late_acknowledgements(stage):
    app = stage.app(task_acks_late=True, task_reject_on_worker_lost=True)
    stage.worker(app)
    send(app, "crash_once", "crashed")
    app.send_task("reject_once", ["requeued", True])
    app.send_task("reject_once", ["rejected", False])
    send(app, "unknown", "unknown")
    send(app, "fail", "failed")
    stage.wait_for("crashed", "crashed", "requeued", "requeued", "rejected")
    stage.see("runs", stage.runs())
    stage.see("kept", stage.call("count_finished_messages"))


def requeueing(stage):
    app = stage.app(task_acks_late=True, worker_prefetch_multiplier=1)
    app.send_task("reject_once", ["requeued", True])
    stage.worker(app)
    stage.wait_for("requeued", "requeued")
    first, second = stage.journal()
    stage.see("has waited", second["time"] - first["time"] > 0.9)


def long_task(stage):
    options = {
        "visibility_timeout": 1,
        "unacked_restore_interval": 1,
        "unacked_restore_throttle": 1,
    }
    app = stage.app(task_acks_late=True, broker_transport_options=options)
    stage.worker(app, "-c", "2")
    send(app, "hold", "long")
    stage.wait_for("long")
    time.sleep(3)
    stage.see("runs", stage.runs())


def unconfirmed_publication(stage):
    app = stage.app(broker_transport_options={"socket_timeout": 2})
    send(app, "note", "first")
    stage.call("freeze")
    threading.Timer(3.5, stage.call, ["thaw"]).start()
    stage.see("error", stage.error_of(send, app, "note", "unconfirmed"))
    stage.worker(app)
    stage.wait_for("first")
    stage.see("is repeated", stage.runs().get("unconfirmed", 0) > 1)


def started_task_of_a_killed_worker(stage):
    app = stage.app()
    first = stage.worker(app)
    send(app, "hold", "started")
    stage.wait_for("started")
    inspect(app).ping()  # the worker's event loop has sent the acknowledgement
    stage.runs()
    first.kill()
    stage.release()
    stage.worker(app, name="two")
    send(app, "note", "next")
    stage.wait_for("next")
    stage.see("runs", stage.runs())


def prefetched_task_of_a_killed_worker(stage):
    app = stage.app(task_acks_late=True)
    first = stage.worker(app)
    send(app, "hold", "started")
    stage.wait_for("started")
    send(app, "note", "prefetched")
    stage.wait_for_log(first, "] received", 2)
    first.kill()
    stage.worker(app, "-c", "2", name="two")
    send(app, "note", "next")
    stage.wait_for("next")
    time.sleep(5)  # a broker notices the closed connection in far less
    stage.see("runs", stage.runs())


def warm_shutdown(stage):
    app = stage.app()
    first = stage.worker(app)
    send(app, "hold", "started")
    stage.wait_for("started")
    labels = numbered("waiting", 10)
    send(app, "note", *labels)
    stage.wait_for_log(first, "] received", 4)
    first.terminate()
    stage.wait_for_log(first, "Warm shutdown")
    stage.release()
    stage.see("exit", first.wait(PATIENCE_S))
    stage.worker(app, name="two")
    stage.wait_for(*labels)
    stage.see("runs", stage.runs())


def cold_shutdown(stage):
    app = stage.app(task_acks_late=True, task_protocol=1)
    first = stage.worker(app)
    send(app, "hold", "started")
    stage.wait_for("started")
    send(app, "note", "prefetched")
    send(app, "note", "scheduled", countdown=3)
    stage.wait_for_log(first, "] received", 3)
    first.send_signal(signal.SIGQUIT)
    stage.see("exit", first.wait(PATIENCE_S))
    stage.release()
    stage.worker(app, name="two")
    stage.wait_for("prefetched", "scheduled")
    stage.see("runs", stage.runs())


def prefetch_limit(stage):
    app = stage.app(task_acks_late=True, worker_prefetch_multiplier=1)
    labels = numbered("task", 3)
    send(app, "hold", *labels[:2])
    send(app, "hold", labels[2], queue="other")
    first = stage.worker(app, "-Q", "celery,other")
    stage.until(stage.journal, "a task")
    stage.runs()
    stage.see("received by the first worker", first.log.read_text().count("] received"))
    stage.worker(app, "-Q", "celery,other", "-c", "2", name="two")
    stage.wait_for(*labels)
    stage.see("workers", sorted(each["worker"] for each in stage.journal()))


def disabled_prefetch(stage):
    app = stage.app(worker_disable_prefetch=True)
    send(app, "hold", "running")
    first = stage.worker(app)
    stage.wait_for("running")
    labels = numbered("task", 3)
    send(app, "note", *labels)
    stage.runs()
    stage.see("received while busy", first.log.read_text().count("] received"))
    stage.release()
    stage.wait_for(*labels)
    stage.see("is ignored", "Ignoring disable_prefetch" in first.log.read_text())


def canvas(stage):
    app = stage.app(result_backend="db+sqlite:///results.db")
    app.AsyncResult("creates the tables").ready()
    stage.worker(app)
    add, total, fail = (app.tasks[name] for name in ("add", "total", "fail"))
    sums = [add.s(each, each) for each in range(5)]
    stage.see("chain", chain(add.s(1, 2), add.s(3), add.s(4))().get(PATIENCE_S))
    stage.see("group", group(sums, app=app)().get(PATIENCE_S))
    stage.see("chord", chord(sums, app=app)(total.s()).get(PATIENCE_S))
    failed = chord([add.s(1, 1), fail.s()], app=app)(total.s())
    stage.see("failed chord", stage.error_of(failed.get, PATIENCE_S))
    fail.apply_async(link_error=app.signature("note", ["errback"], immutable=True))
    stage.wait_for("errback")


def unread_result(stage):
    app = stage.app(result_backend="rpc://")
    app.tasks["add"].delay(1, 2)
    stage.wait_for_log(stage.worker(app), "succeeded")
    with get_context("spawn").Pool(1) as other:
        stage.see("another process reads it", other.apply(has_message, [stage.url, app.thread_oid]))


def has_message(url, queue):
    with application.create({"broker_url": url}).connection_for_read() as connection:
        return connection.default_channel.basic_get(queue) is not None


def rpc_results(stage):
    app = stage.app(result_backend="rpc://")
    add, fail, hold = (app.tasks[name] for name in ("add", "fail", "hold"))
    early = add.delay(1, 2)
    stage.see("state without a worker", early.state)
    stage.see("timeout", stage.error_of(early.get, 0.5))
    stage.worker(app)
    stage.see("sent before the worker started", early.get(PATIENCE_S))
    stage.see("failure", stage.error_of(fail.delay().get, PATIENCE_S))
    results = [add.delay(each, each) for each in range(4)]
    stage.see("in reverse", [each.get(PATIENCE_S) for each in reversed(results)])
    stage.see("chain", chain(add.s(1, 2), add.s(3))().get(PATIENCE_S))
    stage.see("group", group([add.s(1, 1), add.s(2, 2)], app=app)().get(PATIENCE_S))
    polled = add.delay(2, 3)
    stage.until(polled.ready, "a result")
    stage.see("polled", [polled.state, polled.result])
    held = hold.delay("held")
    stage.wait_for("held")
    stage.disturb("celery---results")
    stage.release()
    stage.see("held", held.get(PATIENCE_S))
