"""Queues: their names, exchanges, virtual hosts, priorities, lengths and purging."""

import time

from kombu import Exchange, Queue, binding

from ottla.testing.broker_process import free_port
from tests.checks.comparison.stage import inspect, numbered, send

NAMES = ["a.b", "a_b", "A_B", "mail:high", "größe", "with space", "a/b", "..", "q" * 300]


def _workers_of(stage):
    stage.runs()
    found = {}
    for entry in stage.journal():
        found.setdefault(entry["label"], []).append(entry["worker"])
    return {label: sorted(workers) for label, workers in found.items()}


def length(app, queue="celery"):
    with app.connection_for_read() as connection:
        return connection.default_channel.queue_declare(queue, passive=True).message_count


def queue_names(stage):
    app = stage.app(worker_direct=True)
    for name in NAMES:
        send(app, "note", name, queue=name)
    stage.worker(app, "-Q", ",".join(NAMES[::2]))
    stage.worker(app, "-Q", ",".join(NAMES[1::2]), name="two")
    send(app, "note", "direct", exchange="C.dq2", routing_key="two@shop")
    stage.wait_for(*NAMES, "direct")
    stage.see("workers", _workers_of(stage))


def virtual_hosts(stage):
    apps = {
        "production": stage.app(),
        "staging": stage.app(broker_url=stage.url.replace("/0", "/2")),
        "prefixed": stage.app(broker_transport_options={"global_keyprefix": "test:"}),
    }
    for name, app in apps.items():
        send(app, "note", name)
        stage.worker(app, name=name)
    stage.wait_for(*apps)
    for name, app in apps.items():
        send(app, "note", f"{name} again")
        stage.see(f"ping in {name}", stage.until(app.control.inspect(timeout=2).ping, "a reply"))
    stage.wait_for(*(f"{name} again" for name in apps))
    stage.see("workers", _workers_of(stage))


def bindings_of_another_process(stage):
    events, work = Exchange("events", "topic"), Exchange("work", "direct")
    first = [Queue("orders", events, "order.*"), Queue("left", work, "both")]
    second = [Queue("audit", [binding(events, "#.paid"), binding(work, "both")])]
    stage.worker(stage.app(task_queues=first), "-Q", "orders,left")
    stage.worker(stage.app(task_queues=second), "-Q", "audit", name="two")
    app = stage.app()
    for key in ("order.new", "order.paid", "invoice.late.paid"):
        send(app, "note", key, exchange=events, routing_key=key, declare=[events])
    with app.producer_or_acquire() as producer:
        message = app.amqp.as_task_v2("1", "note", ["both"], {})
        producer.publish(message.body, "both", exchange=work, headers=message.headers)
    stage.wait_for("order.new", "invoice.late.paid", *["order.paid", "both"] * 2)
    unroutable = stage.error_of(send, app, "note", "lost", exchange=events, routing_key="nobody")
    stage.see("error of an unroutable task", unroutable)
    stage.see("workers", _workers_of(stage))


def retry_through_a_topic_exchange(stage):
    app = stage.app(
        task_queues=[Queue("default", routing_key="task.#"), Queue("feeds", routing_key="feed.#")],
        task_default_queue="default",
        task_default_exchange="tasks",
        task_default_exchange_type="topic",
        task_default_routing_key="task.default",
    )
    send(app, "flaky", "retried", queue="feeds", routing_key="feed.fetch")
    stage.worker(app)
    stage.wait_for("sent by retried")
    stage.see("runs", stage.runs())


def broadcast(stage):
    app = stage.app(broadcast_queue="everyone")
    everyone = {"queue": "everyone", "declare": [Exchange("everyone", "fanout")]}
    send(app, "note", "before any worker", **everyone)
    stage.worker(app, "-Q", "everyone")
    stage.worker(app, "-Q", "everyone", name="two")
    inspect(app, 2).ping()
    send(app, "note", "now", **everyone)
    send(app, "note", "later", countdown=1, **everyone)
    stage.wait_for(*["now", "later"] * 2)
    stage.see("workers", _workers_of(stage))


def priorities(stage):
    app = stage.app(task_acks_late=True, worker_prefetch_multiplier=1)
    levels = [9, 6, 3, 0] * 2
    labels = [f"{level} {number}" for number, level in enumerate(levels)]
    for label, level in zip(labels, levels, strict=True):
        send(app, "note", label, priority=level)
    stage.see("length", length(app))
    stage.worker(app)
    stage.wait_for(*labels)
    stage.see("order", [each["label"][0] for each in stage.journal()])


def length_and_purge(stage):
    app = stage.app()
    stage.see("error of an unknown queue", stage.error_of(length, app, "unknown"))
    send(app, "note", *numbered("purged", 7))
    send(app, "note", "of low priority", priority=9)
    send(app, "note", "elsewhere", queue="other")
    stage.see("lengths", [length(app), length(app, "other")])
    stage.see("purged", [app.control.purge(), app.control.purge()])
    stage.see("error of an empty queue", stage.error_of(length, app))
    send(app, "note", *numbered("purged by the command", 2))
    send(app, "note", "scheduled", countdown=600)
    stage.see("length with a scheduled task", length(app))
    stage.see("command", stage.command(app, "purge", "-f"))
    send(app, "note", "kept")
    stage.worker(app, "-Q", "celery,other")
    stage.wait_for("kept", "elsewhere")
    stage.see("runs", stage.runs())


def purge_beside_a_worker(stage):
    app = stage.app(task_acks_late=True, worker_prefetch_multiplier=1)
    stage.worker(app)
    send(app, "hold", "running")
    stage.wait_for("running")
    send(app, "note", *numbered("purged", 20))
    stage.see("length", length(app))
    stage.see("purged", app.control.purge())
    stage.release()
    send(app, "note", "kept")
    stage.wait_for("kept")
    stage.see("runs", stage.runs())


def kombu_alone(stage):
    with stage.app().connection_for_write() as connection:
        simple = connection.SimpleQueue("simple")
        simple.put({"to": "ada"}, headers={"tenant": "acme"}, correlation_id="7")
        stage.see("size", simple.qsize())
        message = simple.get(timeout=30)
        stage.see("got", [message.payload, message.headers, message.properties["correlation_id"]])
        message.requeue()
        message = simple.get(timeout=30)
        stage.see("requeued", [message.payload, message.delivery_info["redelivered"]])
        message.ack()
        stage.see("empty", stage.error_of(simple.get, timeout=0.5))
        simple.close()

        channel = connection.channel()
        exchange = Exchange("work", "direct")
        queue = Queue("polled", exchange, "key")(channel)
        queue.declare()
        stage.see("get from an empty queue", queue.get())
        for number in range(3):
            connection.Producer(channel).publish(number, "key", exchange=exchange)
        stage.see("get", queue.get(no_ack=True).payload in range(3))
        queue.delete(if_empty=True)
        stage.see("purged", queue.purge())
        connection.Producer(channel).publish("deleted", "key", exchange=exchange)
        queue.delete()
        queue.declare()
        stage.see("get after delete", queue.get())


def migration(stage):
    app, target = stage.app(), stage.url.replace("/0", "/2")
    labels = numbered("task", 3)
    send(app, "note", *labels)
    stage.see("bindings", stage.command(app, "list", "bindings"))
    options = ("--ack-messages", "--limit", "3")
    stage.see("exit", stage.command(app, "migrate", *options, stage.url, target)[0])
    stage.see("purged", app.control.purge())
    stage.worker(stage.app(broker_url=target))
    stage.wait_for(*labels)
    stage.see("runs", stage.runs())


def unused_queue(stage):
    with stage.app().connection_for_write() as connection:
        queue = Queue("temporary", Exchange("work"), "key", expires=1)(connection)
        connection.Producer().publish("old", "key", exchange="work", declare=[queue])
        time.sleep(2)
        stage.see("is kept", queue.get(no_ack=True) is not None)


def health_check(stage):
    scheme = stage.url.partition(":")[0]
    for name, url in (("up", stage.url), ("down", f"{scheme}://127.0.0.1:{free_port()}")):
        with stage.app(broker_url=url).connection_for_write() as connection:
            stage.see(name, stage.error_of(connection.ensure_connection, max_retries=0))
