"""Alerts about queues and scheduled records fire when these are in trouble."""

import time

import pytest

from ottla.client import ConfigChange, ConfigResource, NewTopic, TopicPartition
from ottla.client.blocking import Admin, Producer, Worker
from tests.checks.monitoring.brokers import broker_of

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(120)]


@pytest.fixture(scope="module")
def job(jobs):
    return jobs["queues"]


@pytest.fixture(scope="module")
def address(job, tmp_path_factory):
    with broker_of(job, tmp_path_factory.mktemp("queues")) as started:
        yield started.grpc_address


@pytest.fixture
def admin(address):
    with Admin(address) as admin:
        yield admin


@pytest.fixture
def producer(address):
    with Producer(address) as producer:
        yield producer


def test_old_job_without_a_worker_is_reported(job, address, producer):
    with Worker("old", lambda _: None, bootstrap_servers=address):
        job.wait_for('ottla_share_records{job="$job", group="old"}')

    with job.causing("OttlaQueueBehind", 'group="old"'):
        producer.send_and_wait("old", b"x", timestamp_ms=int(time.time() - 3600) * 1000)


def test_dead_letters_are_reported_when_written_and_when_stuck(job, address, admin, producer):
    with Worker("bad", lambda _, attempt: attempt.reject(), bootstrap_servers=address):
        job.wait_for('ottla_share_dead_letters_total{job="$job", group="bad"}')
        with job.causing("OttlaDeadLetters", 'group="bad"'):
            producer.send_and_wait("bad", b"x")

        with job.causing("OttlaDeadLettersStuck", 'group="bad"'):
            admin.delete_topics(["dlq.bad"])
            producer.send_and_wait("bad", b"x")


def test_first_dead_letter_of_an_application_is_reported(job, producer):
    with job.causing("OttlaApplicationDeadLetters", 'group="stats"'):
        producer.send_and_wait("dlq.stats", b"x")


def test_records_that_a_group_has_missed_are_reported(job, admin, producer):
    producer.send_and_wait("brief", b"x")
    admin.alter_group_offsets("absent", {TopicPartition("brief", 0): 0})

    with job.causing("OttlaGroupMissedRecords", 'group="absent"'):
        admin.delete_records({TopicPartition("brief", 0): 1})


def test_lag_that_the_metrics_omit_is_reported(job, admin, producer):
    producer.send_and_wait("unread", b"x", partition=0, timestamp_ms=int(time.time() - 3600) * 1000)

    with job.causing("OttlaMetricsIncomplete", 'kind="group"'):
        admin.alter_group_offsets("long" * 100, {TopicPartition("unread", 0): 0})


def test_jobs_that_were_deleted_unfinished_are_reported(job, address, admin, producer):
    with Worker("lost", lambda _: None, bootstrap_servers=address):
        job.wait_for('ottla_share_deleted_records_total{job="$job", group="lost"}')
    producer.send_and_wait("lost", b"x", partition=0)

    with job.causing("OttlaQueueMissedRecords", 'group="lost"'):
        admin.delete_records({TopicPartition("lost", 0): 1})


def test_scheduled_record_that_its_topic_rejects_is_reported(job, admin, producer):
    admin.create_topics([NewTopic("shrinking")])

    with job.causing("OttlaScheduledRecordsFailing"):
        producer.send_and_wait("shrinking", bytes(5_000), delay=2)
        limit = ConfigChange("max.message.bytes", "1000")
        admin.alter_configs({ConfigResource.topic("shrinking"): [limit]})


def test_queue_is_reported_near_its_size_limit_and_at_it(job, admin, producer):
    admin.create_queue("small", partitions=1, configs={"max.topic.bytes": "10000"})

    with job.causing("OttlaTopicNearlyFull", 'topic="small"'):
        producer.send_and_wait("small", bytes(8_500))
    with job.causing("OttlaTopicFull", 'topic="small"'):
        producer.send_and_wait("small", bytes(2_000))
