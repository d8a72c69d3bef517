"""A real Celery worker runs every task at least once, whatever is forked or killed."""

import json
import os
import signal
import time
from pathlib import Path

import pytest

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import TopicAuthorizationError
from ottla.testing.broker_process import free_port
from tests.celery.celery_site import Site, relay_of
from tests.integration.access.closed_broker import PASSWORD, closed_broker
from tests.support.polling import wait_until
from tests.support.worker_programs import dead_letters

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


@pytest.fixture
def site(ottla_shared_broker, tmp_path):
    with Site(ottla_shared_broker.grpc, tmp_path) as site:
        yield site


@pytest.mark.parametrize(
    "pool", [("--max-tasks-per-child", "1"), ("-P", "threads"), ("-P", "solo")]
)
def test_tasks_retry_and_send_tasks_also_from_pool_processes_forked_later(site, pool):
    site.send("flaky")
    with site.worker(*pool) as worker:
        worker.wait_for("echo after two retries")
        assert worker.end() == 0

    assert "Traceback" not in worker.output.read_text()


def test_countdown_waits_in_the_broker(site):
    began_s = time.time()
    site.send("echo", ["later"], countdown=1)
    site.send("echo", ["now"])
    with Consumer(site.queue, bootstrap_servers=site.address, auto_offset_reset="earliest") as log:
        last = max(log.getone().timestamp_ms for _ in range(2))

    assert last >= int(began_s * 1000) + 1000


def test_task_that_an_operator_runs_now_does_not_wait_for_its_eta_in_the_worker(site):
    site.send("echo", ["tomorrow"], countdown=86_400)
    with site.worker() as worker, Admin(site.address) as admin:
        (job,) = admin.list_jobs(site.queue, "scheduled").jobs
        assert str(job.call) == "echo('tomorrow')"
        admin.run_jobs_now(site.queue, [job.id])

        worker.wait_for("echo tomorrow")


def test_task_of_a_killed_worker_runs_again_although_its_pool_process_lives(site):
    site.send("hold")
    with site.worker() as first:
        first.wait_for("holding, redelivered=False")
        first.end(signal.SIGKILL)
        with site.worker() as second:
            second.wait_for("holding, redelivered=True")


EARLY = '{"task_acks_late": false}'


def test_without_acks_late_only_a_task_whose_process_dies_is_a_dead_letter(site):
    site.create_queue()
    with site.worker(SETTINGS=EARLY) as worker, Admin(site.address) as admin:
        revoked = site.send("hold")
        worker.wait_for("holding")
        site.app.control.revoke(revoked.id, terminate=True)
        site.send("hold", time_limit=1)
        for name in ("poison", "fail", "ignore", "flaky"):
            site.send(name)
        worker.wait_for("echo after two retries")
        wait_until(lambda: not admin.describe_queue(site.queue).unfinished)

        assert [str(each.call) for each in admin.list_jobs(site.queue, "dead").jobs] == ["poison()"]


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
def test_warm_shutdown_finishes_a_task_without_acks_late(site, pool):
    site.create_queue()
    site.send("hold")
    with site.worker("-P", pool, SETTINGS=EARLY) as worker, Admin(site.address) as admin:
        worker.wait_for("holding")
        worker.process.terminate()
        worker.wait_for("Warm shutdown")
        (site.directory / "finish").touch()
        assert worker.process.wait(30) == 0

        queue = admin.describe_queue(site.queue)
        assert (queue.unfinished, admin.list_jobs(site.queue, "dead").jobs) == (0, [])


def test_warm_shutdown_keeps_the_lock_acknowledges_and_returns_prefetched_tasks(site):
    site.create_queue(record_lock_duration_ms="1000", delivery_count_limit="1")
    site.send("hold")
    with site.worker() as worker:
        worker.wait_for("holding")
        site.send("echo", ["prefetched"])
        worker.wait_for("received", 2)
        worker.process.terminate()
        worker.wait_for("Warm shutdown")
        time.sleep(2)  # longer than the lock
        (site.directory / "finish").touch()
        assert worker.process.wait(30) == 0
    with site.worker() as worker:
        worker.wait_for("echo prefetched")
        assert worker.end() == 0  # a kill could precede the acknowledgement
    site.send("unknown")
    with site.worker():
        ((value, _),) = dead_letters(site.address, site.queue, 1)

    assert b'"unknown"' in value  # and not the held task, which had only one attempt


def test_poisonous_unknown_and_foreign_tasks_become_dead_letters(site):
    site.create_queue(delivery_count_limit="2", retry_backoff_ms="0")
    site.send("poison")
    site.send("unknown")
    with Producer(site.address) as producer:
        producer.send(site.queue, b"[]")
    with site.worker() as worker:
        causes = sorted(cause for _, cause in dead_letters(site.address, site.queue, 3))
        site.send("echo", ["alive"])
        worker.wait_for("echo alive")

    assert causes[0] == "Celery rejected the task"
    assert "WorkerLostError: Worker exited prematurely" in causes[1]
    assert causes[2].startswith("the record is not a kombu message")


@pytest.mark.parametrize(
    ("value", "cause"),
    [(b"[" * 500_000, "it is nested too deeply"), (b"{}", "it has no 'properties'")],
    ids=["nested", "empty"],
)
def test_dead_letter_says_why_a_record_is_not_a_message(site, value, cause):
    site.create_queue()
    with Producer(site.address) as producer:
        producer.send(site.queue, value)
    with site.worker():
        ((_, reason),) = dead_letters(site.address, site.queue, 1)

    assert reason == f"the record is not a kombu message: {cause}"


@pytest.mark.skipif(not Path("/proc/self/task").exists(), reason="needs /proc")
@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_dead_task_has_its_exception_and_traceback(site, pool):
    site.send("fail", ["missing"])
    with site.worker("-P", pool), Admin(site.address) as admin:
        (job,) = wait_until(lambda: admin.list_jobs(site.queue, "dead").jobs)

    assert job.error.startswith("KeyError: 'missing'\nTraceback")
    assert "return {}[key]" in job.error


def test_worker_with_disabled_prefetch_runs_tasks_after_it_reconnects(site):
    site.send("echo", ["first"])
    with site.worker(SETTINGS=json.dumps({"worker_disable_prefetch": True})) as worker:
        worker.wait_for("echo first")
        os.kill(relay_of(worker), signal.SIGKILL)
        site.send("echo", ["again"])
        worker.wait_for("echo again")

        assert worker.end() == 0


def test_worker_replaces_a_relay_that_died(site):
    with site.worker() as worker:
        os.kill(relay_of(worker), signal.SIGKILL)
        site.send("echo", ["again"])
        worker.wait_for("echo again")


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo", "gevent"])
def test_every_pool_replies_to_commands_and_returns_rpc_results(site, pool):
    if pool == "gevent":
        pytest.importorskip("gevent")
    site.app.conf.result_backend = "rpc://"
    with site.worker("-P", pool, BACKEND="rpc://") as worker:
        assert site.send("echo", ["first"]).get(timeout=30) == "first"
        polled = site.send("echo", ["polled"])  # while the consumer of the first is idle
        wait_until(polled.ready)
        site.send("flaky")
        worker.wait_for("echo after two retries")
        (reply,) = wait_until(lambda: site.app.control.ping(timeout=5, limit=1))
        assert worker.end() == 0

    assert (polled.result, *reply.values()) == ("polled", {"ok": "pong"})
    assert "Traceback" not in worker.output.read_text()


def test_new_worker_learns_revocations_and_does_not_repeat_old_commands(site):
    with site.worker("-n", "first") as first:
        first.wait_for("ready.")
        site.app.control.shutdown(destination=["celery@second"])
        site.app.control.revoke("unwanted", reply=True, limit=1, timeout=30)
        with site.worker("-n", "second") as second:
            second.wait_for("ready.", 2)
            asked = site.app.control.inspect(["celery@second"], timeout=30)

            assert asked.revoked() == {"celery@second": ["unwanted"]}


def test_revoked_task_leaves_the_schedule_and_tasks_with_equal_ids_do_not_replace_each_other(site):
    revoked = site.send("echo", ["revoked"], countdown=86_400)
    for _ in range(2):
        site.send("echo", ["twin"], countdown=86_400, task_id="twin")
    site.send("echo", ["now"])
    with site.worker() as worker, Admin(site.address) as admin:
        worker.wait_for("echo now")
        site.app.control.revoke(revoked.id)
        worker.wait_for("Discarding revoked task")

        wait_until(lambda: admin.count_scheduled(site.queue) == 2)


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
def test_prefetched_task_that_lost_its_lock_is_left_to_another_worker(ottla_broker, tmp_path, pool):
    with (
        Site(ottla_broker.grpc, tmp_path) as site,
        site.worker("-P", pool, "-n", "busy", SETTINGS='{"task_acks_late": false}') as busy,
    ):
        site.create_queue()
        site.send("hold")
        busy.wait_for("holding")
        site.send("echo", ["prefetched"])
        with Admin(site.address) as admin:
            wait_until(lambda: not admin.describe_queue(site.queue).waiting)
        ottla_broker.kill()
        os.kill(relay := relay_of(busy), signal.SIGSTOP)  # so that it cannot regain the lock
        ottla_broker.start()
        with site.worker("-n", "idle", "-c", "2") as idle:
            idle.wait_for("echo prefetched")
            os.kill(relay, signal.SIGCONT)
            busy.wait_for("lost its lock") if pool != "solo" else time.sleep(3)
            (tmp_path / "finish").touch()
            site.app.control.ping(["celery@busy"], timeout=30)
            assert (busy.end(), idle.end()) == (0, 0)

    assert busy.output.read_text().count("echo prefetched") == 1


@pytest.mark.parametrize("is_killed", [False, True])
def test_task_without_acks_late_runs_once_through_a_crash_of_the_broker(
    ottla_broker, tmp_path, is_killed
):
    with Site(ottla_broker.grpc, tmp_path) as site, site.worker(SETTINGS=EARLY) as worker:
        site.send("hold")
        worker.wait_for("holding")
        site.send("echo", ["prefetched"])
        with Admin(site.address) as admin:
            wait_until(lambda: admin.describe_queue(site.queue).locked == 2)
        time.sleep(0.2)  # longer than the broker may wait to store the task's start
        ottla_broker.kill()
        if is_killed:
            os.kill(relay_of(worker), signal.SIGKILL)
            os.killpg(worker.process.pid, signal.SIGKILL)
        (tmp_path / "finish").touch()
        ottla_broker.start()
        with site.worker(SETTINGS=EARLY), Admin(site.address) as admin:
            wait_until(lambda: not admin.describe_queue(site.queue).unfinished, timeout_s=60)
            dead = [str(each.call) for each in admin.list_jobs(site.queue, "dead").jobs]

    assert (worker.output.read_text().count("holding"), dead) == (1, ["hold()"] * is_killed)


def test_running_task_regains_its_lock_after_a_crash_of_the_broker(ottla_broker, tmp_path):
    with Site(ottla_broker.grpc, tmp_path) as site, site.worker("-c", "2") as worker:
        site.send("hold")
        worker.wait_for("holding")
        ottla_broker.kill()
        ottla_broker.start()
        with Admin(site.address) as admin:
            wait_until(lambda: admin.describe_queue(site.queue).locked)
            (tmp_path / "finish").touch()
            wait_until(lambda: not admin.describe_queue(site.queue).unfinished)
        assert worker.end() == 0

    assert worker.output.read_text().count("holding") == 1


def test_worker_with_only_the_permissions_for_its_queue_runs_tasks_and_warns(tmp_path):
    def allow(kind, operation):
        rule = Acl(
            kind, site.queue, PatternType.LITERAL, "User:bob", "*", operation, Permission.ALLOW
        )
        admin.create_acls([rule])

    with (
        closed_broker(tmp_path) as broker,
        Admin(**broker.options(username="ann", password=PASSWORD)) as admin,
        Site("", tmp_path) as site,
    ):
        options = broker.options(username="bob", password=PASSWORD)
        site.app.conf.broker_transport_options = options
        admin.set_password("bob", PASSWORD)
        admin.create_queue(site.queue)
        allow(ResourceType.TOPIC, Operation.READ)
        allow(ResourceType.TOPIC, Operation.WRITE)
        allow(ResourceType.GROUP, Operation.READ)
        allow(ResourceType.GROUP, Operation.DESCRIBE_CONFIGS)
        settings = json.dumps({"broker_transport_options": options}, default=str)
        with site.worker("-E", SETTINGS=settings) as worker:
            site.send("echo", ["without its priority"], priority=9)
            worker.wait_for("echo without its priority")
            worker.wait_for("runs without remote control")
            with pytest.raises(TopicAuthorizationError):
                site.app.control.shutdown()
            assert worker.end() == 0

    assert "Traceback" not in worker.output.read_text()


def test_unreachable_broker_is_celerys_operational_error_and_any_listed_broker_will_do(site):
    from kombu import Connection  # noqa: PLC0415
    from kombu.exceptions import OperationalError  # noqa: PLC0415

    nobody = f"ottla://127.0.0.1:{free_port()}"
    with Connection(nobody, connect_timeout=0.2) as connection, pytest.raises(OperationalError):
        connection.ensure_connection(max_retries=0)
    with Connection(f"{nobody};ottla://{site.address}") as connection:
        queue = connection.SimpleQueue(site.queue)
        queue.put({"to": "ada"})
        assert queue.get(timeout=30).payload == {"to": "ada"}
