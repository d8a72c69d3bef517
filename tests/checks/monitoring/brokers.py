"""Brokers at the ports of a job, and what clients do to them."""

import time
from pathlib import Path

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.forked_brokers import launch
from tests.checks.monitoring.prometheus import Job

SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "log.cleaner.backoff.ms": "200",
    "group.initial.rebalance.delay.ms": "300000",  # a classic group stays in its first rebalance
}


def cluster_of(job: Job, settings=(), launcher=launch, **options) -> ClusterProcesses:
    ports = {number: {"http.listen": f"127.0.0.1:{port}"} for number, port in enumerate(job.ports)}
    return ClusterProcesses(
        size=len(ports),
        settings=SETTINGS | dict(settings),
        settings_of=ports,
        launcher=launcher,
        **options,
    )


def broker_of(job: Job, data: Path, *settings: str) -> BrokerProcess:
    chosen = (*(f"{key}={value}" for key, value in SETTINGS.items()), *settings)
    arguments = [word for each in chosen for word in ("--set", each)]
    return BrokerProcess(
        data_directory=data,
        http_port=job.ports[0],
        subcommand=("broker",),
        arguments=arguments,
        launcher=launch,
    )


def fall_behind(servers: str, group: str, topic: str, **options) -> None:
    """Leave a group two records of an hour ago in each of four partitions with one replica."""
    hour_ago_ms = int(time.time() - 3600) * 1000
    with Admin(servers, **options) as admin, Producer(servers, **options) as producer:
        admin.create_topics([NewTopic(topic, 4, 1)])
        for number in range(12):
            producer.send(topic, b"x", partition=number % 4, timestamp_ms=hour_ago_ms)
        producer.flush()
        admin.alter_group_offsets(group, {TopicPartition(topic, n): 1 for n in range(4)})
