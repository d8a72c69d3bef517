"""A full queue rejects an application's task, but loses no step of a running chain."""

import pytest
from celery import Celery
from celery.app.trace import build_tracer

from ottla.celery.publisher import close_publishers
from ottla.client import ConfigChange, ConfigResource, TopicFullError
from ottla.client.blocking import Admin
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


def do_nothing(*_):
    pass


@pytest.fixture
def admin(ottla_broker):
    with Admin(ottla_broker.grpc) as admin:
        admin.create_queue("full", partitions=1, configs={"max.topic.bytes": "0"})
        yield admin
        admin.delete_queue("full")


@pytest.fixture
def step(ottla_broker, admin):
    with Celery(broker=f"ottla://{ottla_broker.grpc}", set_as_current=False) as app:
        app.conf.task_default_queue = "full"
        yield app.task(name="step", shared=False)(do_nothing)
    close_publishers()


def test_application_gets_the_error_of_a_full_queue(step):
    with pytest.raises(TopicFullError, match="'full' is full"):
        step.delay()


def test_next_step_of_a_chain_waits_until_its_queue_has_space(admin, step):
    run_as_worker = build_tracer(step.name, step, app=step.app)

    run_as_worker("first", (), {}, {"id": "first", "chain": [step.s("next")]})

    assert admin.describe_queue("full").waiting == 0
    admin.alter_configs({ConfigResource.topic("full"): [ConfigChange("max.topic.bytes", "-1")]})
    wait_until(lambda: admin.describe_queue("full").waiting == 1)
