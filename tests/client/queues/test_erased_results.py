"""The results of an erased job leave their topic, also if the job is running, and no others do."""

import base64
import json
from types import SimpleNamespace

import pytest
from celery import chord

from ottla.client import OffsetRange, TopicSelection
from ottla.client.blocking import Admin, Consumer
from ottla.common.erasing.fields import fields_of, plain_content
from tests.celery.celery_site import Site
from tests.django.test_django import Project, framework
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

ERASED, KEPT = "ada-lovelace", "grace-hopper"


@pytest.fixture
def site(ottla_shared_broker, tmp_path):
    with Site(ottla_shared_broker.grpc, tmp_path) as site, Admin(site.address) as site.admin:
        prefix = {"global_keyprefix": site.queue}
        site.app.conf.update(result_backend=f"ottla://{site.address}", result_extended=True)
        site.app.conf.result_backend_transport_options = prefix
        settings = {"result_extended": True, "result_backend_transport_options": prefix}
        site.options = {"BACKEND": site.app.conf.result_backend, "SETTINGS": json.dumps(settings)}
        site.results = site.app.backend.store.topic
        yield site


def erase(admin, *topics, **conditions):
    erasure_id = admin.erase(topics, **conditions)
    wait_until(lambda: admin.describe_erasures([erasure_id])[0].is_done)


def erase_where(site, path):
    erase(site.admin, selections=[TopicSelection(topic=site.queue, path=path, values=(ERASED,))])


def names_in(address, topic):
    """Return the names that a topic has anywhere in its records."""
    with Consumer(topic, bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        text = ""
        while records := consumer.getmany(timeout_ms=1000):
            text += repr(records)
    return {name for name in (ERASED, KEPT) if name in text}


def test_task_is_selected_by_its_arguments_and_its_workflow(site):
    site.send("echo", [1], {"customer": {"id": 7}}, link=site.app.signature("next", [2]))

    with Consumer(site.queue, bootstrap_servers=site.address, auto_offset_reset="earliest") as log:
        fields = set(fields_of(plain_content(log.getone().value)))

    assert fields > {("args", "1"), ("kwargs.customer.id", "7"), ("callbacks.args", "2")}


def test_result_of_a_job_that_was_erased_meanwhile_is_not_stored(site):
    site.send("echo", [ERASED])
    site.send("echo", [KEPT])
    with site.app.connection() as connection:
        messages = [connection.default_channel.basic_get(site.queue) for _ in range(2)]
        site.admin.erase(
            [], selections=[TopicSelection(topic=site.queue, path="args", values=(ERASED,))]
        )

    states = {}
    for message in messages:
        task_id, (name,) = message.headers["id"], message.decode()[0]
        request = SimpleNamespace(properties=message.properties)
        site.app.backend.store_result(task_id, name, "SUCCESS", request=request)
        states[name] = site.app.AsyncResult(task_id).state

    assert states == {ERASED: "PENDING", KEPT: "SUCCESS"}


@pytest.mark.slow
def test_results_errors_and_chords_of_celery_are_erased_with_their_jobs(site):
    def task(name, text):
        return site.app.signature(name, [text], immutable=True)

    results = {
        name: [
            site.send("echo", [name]),
            site.send("echo", [name], priority=6),
            (task("fail", name) | task("echo", "never")).delay(),
            chord([task("fail", name), task("echo", "other")])(task("echo", name)),
        ]
        for name in (ERASED, KEPT)
    }
    with site.worker(**site.options):
        wait_until(lambda: all(each.ready() for its in results.values() for each in its))
        wait_until(lambda: len(site.admin.list_jobs(site.queue, "dead").jobs) == 4)
    cancelled = site.send("echo", [ERASED], link=task("echo", "never"))
    site.admin.purge_queue(site.queue)
    assert names_in(site.address, site.results) == {ERASED, KEPT}

    erase_where(site, "args")

    assert names_in(site.address, site.results) == {KEPT}
    assert {site.app.AsyncResult(it.id).state for it in (*results[ERASED], cancelled)} == {
        "PENDING"
    }
    assert all(site.app.AsyncResult(each.id).ready() for each in results[KEPT])


@pytest.mark.slow
def test_events_and_replies_of_celery_are_erased_with_their_jobs(ottla_shared_broker, tmp_path):
    def names(topic):
        options = {"bootstrap_servers": site.address, "auto_offset_reset": "earliest"}
        with Consumer(f"celery---{topic}", **options) as consumer:
            text = b""
            while records := consumer.getmany(timeout_ms=1000):
                bodies = (json.loads(x.value)["body"] for its in records.values() for x in its)
                text += b"".join(map(base64.b64decode, bodies))
        return {name for name in (ERASED, KEPT) if name.encode() in text}

    with Site(ottla_shared_broker.grpc, tmp_path) as site, Admin(site.address) as site.admin:
        site.app.conf.update(result_backend="rpc://", task_send_sent_event=True)
        with site.worker("--task-events", BACKEND="rpc://"):
            for name in (ERASED, KEPT):
                site.send("echo", [name]).get(timeout=60)
        assert names("events") == names("results") == {ERASED, KEPT}

        erase_where(site, "args")

    assert names("events") == names("results") == {KEPT}


@pytest.mark.slow
@pytest.mark.parametrize("has_results", [True, False])
def test_running_task_is_not_retried_after_its_erasure(site, has_results):
    site.send("hold_and_retry", kwargs={"name": ERASED})
    with site.worker(**site.options if has_results else {}) as worker:
        worker.wait_for("holding")
        site.send("hold_and_retry", kwargs={"name": KEPT})
        erase_where(site, "kwargs.name")
        (site.directory / "finish").touch()
        worker.wait_for(f"retried {KEPT}")

    assert f"retried {ERASED}" not in worker.output.read_text()
    assert not has_results or names_in(site.address, site.results) == {KEPT}


@pytest.mark.slow
@pytest.mark.parametrize("by", ["field", "offset"])
def test_states_of_django_are_erased_with_their_jobs(ottla_shared_broker, tmp_path, by):
    framework()
    project = Project(ottla_shared_broker, tmp_path)
    project.configure(store_results=True)
    queue = project.broker.queue(f"{project.prefix}default", partitions=1)
    project.run(f"echo.enqueue(name={ERASED!r}); echo.enqueue(name={KEPT!r})")
    project.drain(queue)

    with Admin(project.broker.grpc) as admin:
        if by == "field":
            selection = TopicSelection(topic=queue.name, path="kwargs.name", values=(ERASED,))
            erase(admin, selections=[selection])
        else:
            erase(admin, queue.name, offsets=[OffsetRange(partition=0, end_offset=1)])

    assert names_in(project.broker.grpc, f"{project.prefix}django---states") == {KEPT}
