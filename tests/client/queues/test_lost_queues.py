"""A worker that outlives its queue neither recreates it unasked nor joins a plain share group."""

import pytest

from ottla.client.blocking import Admin, Producer, Worker
from tests.support.polling import wait_until

SHORT_SESSIONS = {
    "group.share.heartbeat.interval.ms": "200",
    "group.share.session.timeout.ms": "1500",
}

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.ottla(settings=SHORT_SESSIONS)]


def reject(_, job):
    job.reject("no address")


@pytest.mark.parametrize("may_create", [True, False])
def test_job_sent_after_the_queue_was_lost_ends_as_a_dead_letter(ottla_broker, may_create, caplog):
    broker = ottla_broker
    queue = broker.queue("jobs")
    with (
        Admin(broker.direct_grpc) as admin,
        Worker("jobs", reject, bootstrap_servers=broker.grpc, allow_auto_create_topics=may_create),
    ):
        broker.cut()
        broker.drop_connections()
        wait_until(lambda: not queue.describe().members)
        admin.delete_queue("jobs")
        with Producer(broker.direct_grpc) as producer:
            producer.send_and_wait("jobs", b"new")
        broker.heal()
        if not may_create:
            wait_until(lambda: "has lost its settings" in caplog.text)
            admin.create_queue("jobs")
        wait_until(lambda: "jobs" in admin.list_queues())

        assert [each.value for each in queue.wait(timeout_s=30)] == [b"new"]


def test_deleted_queue_returns_only_when_a_job_is_sent(ottla_broker, caplog):
    broker = ottla_broker
    queue = broker.queue("jobs")
    with Admin(broker.direct_grpc) as admin, Worker("jobs", reject, bootstrap_servers=broker.grpc):
        broker.cut()
        broker.drop_connections()
        wait_until(lambda: not queue.describe().members)
        admin.delete_queue("jobs")
        broker.heal()
        wait_until(lambda: "queue jobs was deleted" in caplog.text)
        assert admin.list_topics() == []

        with Producer(broker.direct_grpc) as producer:
            producer.send_and_wait("jobs", b"new")
        wait_until(lambda: "jobs" in admin.list_queues())

        assert [each.value for each in queue.wait(timeout_s=30)] == [b"new"]
