"""`ottla://` stores Celery's results, and chords survive the death of workers and brokers."""

import ast
import asyncio
import inspect
import json
import os
import pickle
import signal
import textwrap
import threading
import time
from contextlib import ExitStack
from datetime import timedelta
from uuid import uuid4

import pytest
from celery import Celery, chord, exceptions, group

from ottla.celery._internal.chords import Chord
from ottla.celery._internal.options import producer_options, result_connection
from ottla.celery._internal.results import ResultBackend
from ottla.client import ABSENT, EARLIEST, ConfigResource, TopicPartition
from ottla.client.blocking import Admin
from ottla.client.result_sweep import sweep
from ottla.client.results import Progress, ResultStore
from ottla.model.errors import MessageTooLargeError, OttlaError
from ottla.testing.cluster_processes import ClusterProcesses
from tests.celery.celery_site import Site, relay_of
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

DAY_S = 86_400


@pytest.fixture
def site(ottla_shared_broker, tmp_path):
    with Site(ottla_shared_broker.grpc, tmp_path) as site:
        site.url = site.app.conf.result_backend = f"ottla://{site.address}/{site.queue}"
        site.topic = f"{site.queue}--celery---states"
        yield site


def test_no_password_is_shown_of_any_url():
    app = Celery(backend="ottla://u:one@a:1/v;ottla://b:2;ottla://u:t;w@o@c", set_as_current=False)

    assert app.backend.as_uri() == "ottla://u:**@a:1/v;ottla://b:2;ottla://u:**@c"


def test_backend_has_the_options_of_the_broker_unless_it_has_its_own():
    app = Celery(
        broker="ottla://a",
        broker_use_ssl={"ca_certs": "ca.pem"},
        broker_transport_options={"username": "other", "client_id": "x", "max_block_ms": 7},
        result_backend_transport_options={"client_id": "y"},
        set_as_current=False,
    )

    options = producer_options(result_connection("ottla://u:p@b:1;ottla://c", app.conf))

    names = ("bootstrap_servers", "username", "ssl_ca_location", "client_id", "max_block_ms")
    assert [options[name] for name in names] == ["b:1,c:7092", "u", "ca.pem", "y", 7]


@pytest.mark.extended
def test_state_never_goes_back_and_the_first_success_is_final(site):
    backend, seen = site.app.backend, []
    states = ["STARTED", "RETRY", "FAILURE", "STARTED", "SUCCESS", "FAILURE", "SUCCESS"]
    for number, state in enumerate(states):
        backend.store_result("id", None, state, traceback=number)
        seen.append(backend.get_traceback("id"))

    assert seen == [0, 1, 2, 2, 4, 4, 4]


def test_expired_result_is_pending_and_can_be_replaced(site):
    site.app.conf.update(result_expires=0.001, result_failure_expires=DAY_S)
    site.app.backend.mark_as_done("id", 1)
    wait_until(lambda: site.app.AsyncResult("id").state == "PENDING")
    site.app.backend.mark_as_failure("id", KeyError())

    assert site.app.AsyncResult("id").state == "FAILURE"


def test_progress_reports_begin_after_a_forgotten_result(site):
    backend, seen = site.app.backend, []
    backend.mark_as_done("id", "old")
    backend.forget("id")
    backend.store_result("id", "half", "PROGRESS")
    backend.mark_as_done("id", "new")

    assert site.app.AsyncResult("id").get(60, on_message=seen.append) == "new"
    assert [each["result"] for each in seen] == ["half", "new"]


def retention_ms(site):
    resource = ConfigResource.topic(site.topic)
    with Admin(site.address) as admin:
        return int(admin.describe_configs([resource], keys=["retention.ms"])[resource][0].value)


def backend_with(site, expires):
    app = Celery(backend=site.url, set_as_current=False)
    app.conf.result_expires = expires
    return app.backend


@pytest.mark.extended
def test_retention_grows_with_the_expiry_and_never_shrinks(site):
    seen = []
    for expires in (60, 30 * DAY_S, 8 * DAY_S, None, 9 * DAY_S):
        backend_with(site, expires).mark_as_done("id", 1)
        seen.append(retention_ms(site) // 3_600_000)

    assert seen == [1, 30 * 24, 30 * 24, -1, -1]


def test_chord_extends_the_retention_to_a_week(site):
    backend_with(site, 60).set_chord_size("group", 2)

    assert retention_ms(site) == 7 * DAY_S * 1000


def test_reader_neither_creates_the_topic_nor_changes_its_retention(site):
    reader = backend_with(site, None)
    assert reader.get_state("id") == "PENDING"
    backend_with(site, DAY_S).mark_as_done("id", 1)

    assert reader.wait_for("id", 60)["result"] == 1
    assert retention_ms(site) == DAY_S * 1000


def test_pending_resets_a_failure_but_not_a_success(site):
    backend = site.app.backend
    backend.mark_as_failure("failed", KeyError())
    backend.mark_as_done("done", 1)
    for each in ("failed", "done"):
        backend.store_result(each, None, "PENDING")

    assert list(map(backend.get_state, ("failed", "done"))) == ["PENDING", "SUCCESS"]


def test_expire_shortens_and_extends_a_lifetime(site):
    backend = site.app.backend
    backend.mark_as_done("id", 1)
    key = backend.get_key_for_task("id")

    assert backend.expire(key, timedelta(days=20))
    assert retention_ms(site) == 20 * DAY_S * 1000
    assert backend.expire(key, 0)
    assert backend.get_state("id") == "PENDING"
    assert not backend.expire(key, 60)


def test_only_optional_hooks_of_celerys_backend_are_left_empty():
    def is_empty(function):
        (definition,) = ast.parse(textwrap.dedent(inspect.getsource(function))).body
        code = definition.body[bool(ast.get_docstring(definition)) :]
        return not code or ast.unparse(code[0]).startswith(("pass", "return None", "raise NotImpl"))

    methods = inspect.getmembers(ResultBackend, inspect.isfunction)

    hooks = {"ensure_chords_allowed", "on_backend_retryable_error", "process_cleanup"}
    assert {name for name, function in methods if is_empty(function)} <= hooks


def test_counter_counts_from_one(site):
    assert [site.app.backend.incr("visits") for _ in range(3)] == [1, 2, 3]


def test_progress_reports_and_the_result_after_them_are_appended_without_a_read():
    keys = CountingKeys()
    store = StoreOn(keys)
    for progress in (Progress.UNFINISHED, Progress.UNFINISHED, Progress.SUCCEEDED):
        store.advance(b"id", b"state", progress, 60)

    assert keys.calls == ["put"] * 3


class CountingKeys:
    def __init__(self):
        self.calls, self.offset = [], ABSENT

    async def put(self, *_, if_offset, **__):
        self.calls.append("put")
        assert if_offset == self.offset
        self.offset += 1
        return self


class StoreOn(ResultStore):
    def __init__(self, keys):
        super().__init__("results", {}, 60)
        self.keys = keys

    def _write(self, work, _lifetime_s):
        return asyncio.run(work(self.keys))


@pytest.mark.extended
def test_sender_gets_a_result_that_expired_before_it_asked(site):
    site.app.conf.result_expires = 0.001
    result = site.send("echo")
    site.app.backend.mark_as_done(result.id, 1)
    wait_until(lambda: site.app.backend.get_state(result.id) == "PENDING")

    assert result.get(0) == 1


def test_sender_does_not_get_the_expired_result_of_an_earlier_task_with_its_id(site):
    site.app.conf.result_expires = 0.001
    site.app.backend.mark_as_done("id", 1)
    wait_until(lambda: site.app.backend.get_state("id") == "PENDING")

    with pytest.raises(exceptions.TimeoutError):
        site.send("echo", task_id="id").get(0)


def test_sweep_deletes_expired_results_up_to_an_open_chord(site):
    backend, log = backend_with(site, 0.001), TopicPartition(site.topic, 0)
    backend.mark_as_done("first", 1)
    backend.set_chord_size("group", 1)
    backend.mark_as_done("second", 1)
    with Admin(site.address) as admin:

        def start_after_sweep():
            sweep(backend.store, backend.is_needed, grace_s=-1)
            return admin.list_offsets({log: EARLIEST})[log].offset

        assert start_after_sweep() == 1
        Chord(backend.store, backend.get_key_for_chord("group")).close()
        assert start_after_sweep() == 4


def test_sweep_keeps_the_results_of_an_application_with_a_longer_expiry(site):
    backend, lasting = backend_with(site, 0.001), [backend_with(site, it) for it in (None, 60)]
    for number, each in enumerate(lasting):
        each.mark_as_done(f"kept {number}", 1)
        backend.mark_as_done(f"brief {number}", 1)
    sweep(backend.store, backend.is_needed, grace_s=-1)
    assert backend.get_state("kept 0") == "SUCCESS"

    backend.forget("kept 0")
    sweep(backend.store, backend.is_needed, grace_s=-1)
    assert backend.get_state("kept 1") == "SUCCESS"


@pytest.mark.slow
def test_sender_that_waits_for_a_slow_task_keeps_the_result_of_a_quick_one(site):
    site.app.conf.result_expires = 0.001
    slow, quick = site.send("echo"), site.send("echo")
    site.app.backend.mark_as_done(quick.id, 1)
    with pytest.raises(exceptions.TimeoutError):
        slow.get(16)
    sweep(site.app.backend.store, grace_s=0)

    assert quick.get(0) == 1


@pytest.mark.slow
def test_exception_that_is_too_large_is_stored_shortened(site):
    site.app.backend.mark_as_failure("id", KeyError("x" * 17_000_000))

    with pytest.raises(exceptions.TaskError, match=r"^KeyError: 'xxx"):
        site.app.AsyncResult("id").get(0)


@pytest.mark.slow
def test_deleted_topic_is_created_again(site):
    site.app.backend.mark_as_done("id", 1)
    with Admin(site.address) as admin:
        admin.delete_topics([site.topic])
    site.app.backend.mark_as_started("id")
    site.app.backend.mark_as_done("id", 2)

    assert pickle.loads(pickle.dumps(site.app.AsyncResult("id"))).get(0) == 2


@pytest.mark.slow
def test_topic_that_may_not_be_created_is_described(site):
    site.app.conf.result_backend_transport_options = {"allow_auto_create_topics": False}

    with pytest.raises(OttlaError, match=r"create it with one partition and key\.index=true"):
        site.app.AsyncResult("id").ready()


@pytest.mark.slow
@pytest.mark.parametrize("way", ["get", "join", "join_native", "parent"])
def test_waiting_ends_with_the_result_and_not_with_an_interval(site, way):
    result = site.app.AsyncResult("id")
    child, whole = site.app.AsyncResult("child", parent=result), site.app.GroupResult("g", [result])
    wait = {"get": result.get, "parent": child.get}.get(way) or getattr(whole, way)
    writer = threading.Timer(1, site.app.backend.mark_as_failure, ["id", KeyError()])
    began_s = time.monotonic()
    writer.start()

    with pytest.raises(KeyError):
        wait(timeout=100, interval=100)
    writer.join()
    assert time.monotonic() - began_s < 10


@pytest.mark.slow
def test_finished_group_that_needs_many_responses_is_read_without_a_timeout(site):
    ids = [uuid4().hex for _ in range(8)]
    for each in ids:
        site.app.backend.mark_as_done(each, each * 20_000)
    whole = site.app.GroupResult("g", list(map(site.app.AsyncResult, ids)))

    assert whole.get(timeout=0) == [each * 20_000 for each in ids]


@pytest.mark.slow
def test_failure_is_found_behind_more_unfinished_tasks_than_one_wait_covers(site):
    site.app.backend.mark_as_failure("task 1499", KeyError())
    whole = site.app.GroupResult("g", [site.app.AsyncResult(f"task {it}") for it in range(1500)])

    with pytest.raises(KeyError):
        whole.get(timeout=60, on_interval=lambda: None)


@pytest.mark.slow
def test_group_at_the_end_of_a_failed_chain_raises_instead_of_waiting(site):
    echo = site.app.signature("echo")
    workflow = site.app.signature("fail", ["key"]) | group(echo, echo.clone(), app=site.app)

    with site.worker(BACKEND=site.url), pytest.raises(KeyError):
        workflow.delay().get(60)


@pytest.mark.slow
def test_result_that_is_too_large_fails_its_task_with_the_size(site):
    with site.worker(BACKEND=site.url):
        assert len(site.send("text", [16_000_000]).get(60)) == 16_000_000
        for size in (17_000_000, 120_000_000):
            with pytest.raises(MessageTooLargeError, match=f"result of {size // 1000:,},"):
                site.send("text", [size]).get(60)


@pytest.mark.slow
@pytest.mark.parametrize("deduplicates", [False, True])
@pytest.mark.parametrize("victim", ["process", "worker"])
def test_body_runs_although_its_sender_is_killed_just_before_sending(site, victim, deduplicates):
    settings = json.dumps({"worker_deduplicate_successful_tasks": deduplicates})
    header = [site.app.signature("echo", [each]) for each in range(3)]
    result = chord(header, app=site.app)(site.app.signature("echo"))
    with ExitStack() as stack:
        first = stack.enter_context(site.worker(BACKEND=site.url, SETTINGS=settings, KILL=victim))
        first.wait_for("killed before sending")
        if victim == "worker":
            stack.enter_context(site.worker(BACKEND=site.url, SETTINGS=settings))

        assert result.get(60) == [0, 1, 2]


@pytest.mark.slow
@pytest.mark.parametrize("is_new", [True, False])
def test_large_results_are_passed_on_in_a_new_queue_and_an_existing_one(site, is_new):
    if not is_new:
        site.create_queue()
    text, length = site.app.signature("text", [15_000_000]), site.app.signature("length")
    with site.worker(BACKEND=site.url):
        assert (text | length.clone().set(countdown=0.5)).delay().get(60) == 15_000_000
        assert chord([text.clone(), text.clone()], app=site.app)(length.clone()).get(60) == 2


def kill_worker(worker):
    os.killpg(worker.process.pid, signal.SIGKILL)


def kill_container(worker):
    os.kill(relay := relay_of(worker), signal.SIGSTOP)
    kill_worker(worker)
    os.kill(relay, signal.SIGKILL)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kill", "pool"),
    [
        (kill_worker, "prefork"),
        (kill_worker, "solo"),
        (kill_worker, "threads"),
        (kill_container, "prefork"),
    ],
)
def test_task_without_acks_late_is_a_failed_dead_letter_when_its_worker_is_killed(site, kill, pool):
    options = {"BACKEND": site.url, "SETTINGS": json.dumps({"task_acks_late": False})}
    replaced, result, prefetched = site.send("ignore"), site.send("hold"), site.send("echo", ["a"])
    with site.worker("-P", pool, **options) as worker, Admin(site.address) as admin:
        worker.wait_for("holding")
        wait_until(lambda: admin.describe_queue(site.queue).unfinished == 2)
        site.send("echo", ["later"])
        wait_until(lambda: admin.describe_queue(site.queue).locked == 3)
        kill(worker)

        with site.worker(**options) as second:
            assert prefetched.get(60) == "a"
            with pytest.raises(exceptions.WorkerLostError, match="must not run twice"):
                result.get(60)
            assert second.end() == 0
        assert [str(each.call) for each in admin.list_jobs(site.queue, "dead").jobs] == ["hold()"]
    assert second.output.read_text().count("holding") == 1
    assert replaced.state == "PENDING"


@pytest.mark.slow
def test_task_that_the_worker_cannot_decode_fails_with_its_chord(site):
    header = [site.app.signature("echo", [1], serializer="pickle"), site.app.signature("echo", [2])]
    result = chord(header, app=site.app)(site.app.signature("echo"))

    with site.worker(BACKEND=site.url):
        assert "ContentDisallowed" in str(result.get(60, propagate=False))


@pytest.mark.faults
@pytest.mark.parametrize("limit", ["time_limit", "soft_time_limit"])
def test_outage_longer_than_every_timeout_fails_no_task_and_breaks_no_chain(tmp_path, limit):
    options = {"socket_timeout": 1, "max_block_ms": 1000, "socket_connect_timeout": 1}
    settings = json.dumps({"broker_transport_options": options})
    with ExitStack() as stack:
        cluster = stack.enter_context(ClusterProcesses(size=1))
        site = stack.enter_context(Site(cluster.bootstrap, tmp_path))
        url = site.app.conf.result_backend = f"ottla://{site.address}"
        worker = stack.enter_context(site.worker("-c", "2", BACKEND=url, SETTINGS=settings))
        limited = site.send("hold", **{limit: 8})
        chained = (
            site.app.signature("hold") | site.app.signature("length", ["ab"], immutable=True)
        )()
        wait_until(lambda: worker.output.read_text().count("holding") == 2, timeout_s=60)
        cluster.brokers[0].kill()
        (tmp_path / "finish").touch()
        worker.wait_for("a task waits until", 2)
        time.sleep(9)  # longer than the time limit
        cluster.start()

        assert (limited.get(60), chained.get(60)) == (None, 2)


@pytest.mark.faults
@pytest.mark.timeout(400)
def test_chord_of_1000_tasks_completes_while_workers_and_a_broker_are_killed(tmp_path):
    with ExitStack() as stack:
        cluster = stack.enter_context(ClusterProcesses())
        site = stack.enter_context(Site(cluster.bootstrap.replace(",", ";ottla://"), tmp_path))
        url = site.app.conf.result_backend = f"ottla://{site.address}"
        header = [site.app.signature("echo", [each]) for each in range(1000)]
        result = chord(header, app=site.app)(site.app.signature("echo"))
        with Admin(cluster.bootstrap) as admin:
            (topic,) = admin.describe_topics(["celery---states"])

        def start():
            options = ("-c", "2", "-n", uuid4().hex, "--without-mingle")
            return stack.enter_context(site.worker(*options, BACKEND=url))

        def wait_for_runs(count):
            output = workers[0].output
            wait_until(lambda: output.read_text().count("\necho ") >= count, timeout_s=120)
            assert "echo [" not in output.read_text(), "the chord ended before its faults"

        workers = [start(), start()]
        for count in (150, 300, 450, 600, 800):
            wait_for_runs(count)
            if count == 450:
                cluster.brokers[topic.partitions[0].leader].kill()
            else:
                os.killpg(workers.pop(0).process.pid, signal.SIGKILL)
                workers.append(start())

        assert result.get(180) == result.parent.get(60) == list(range(1000))
