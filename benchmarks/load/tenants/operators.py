"""Tenants that administer and inspect a cluster."""

import itertools
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping
from concurrent.futures import Future
from typing import Any

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import HISTORY, PARTITIONS, Target
from benchmarks.load.tool import BenchmarkError


def exporter(target: Target, tally: Tally) -> None:
    """List all topics, and the end offsets of the quiet ones, with pauses of a second."""
    admin = AdminClient(target.librdkafka())
    while True:
        listed = admin.list_topics(timeout=60).topics
        wanted = {
            TopicPartition(topic, partition): OffsetSpec.latest()
            for topic in target.team_topics(target.teams)
            for partition in listed[topic].partitions
        }
        _wait(admin.list_offsets(wanted))
        tally.advance()
        time.sleep(1)


def deploy(target: Target, tally: Tally) -> None:
    """Create topics, and delete them a second later."""
    admin = AdminClient(target.librdkafka())
    tally.begin()
    for release in itertools.count():
        topics = [f"{target.topic}-{release}-{each}" for each in range(target.count)]
        _wait(admin.create_topics([NewTopic(topic, PARTITIONS, 1) for topic in topics]))
        time.sleep(1)
        _wait(admin.delete_topics(topics))
        tally.add(len(topics))


def _wait(responses: Mapping[Any, Future[Any]]) -> None:
    for response in responses.values():
        response.result()


def doctor(target: Target, tally: Tally) -> None:
    """Run ``ottla doctor`` again and again. Its status is 1 if it has advice."""
    while True:
        _command(target, tally, "doctor", statuses=(0, 1))


def sql(target: Target, tally: Tally) -> None:
    """Aggregate the history again and again."""
    while True:
        _command(target, tally, "sql", f"select max(load_ms) from {HISTORY}")


def backup(target: Target, tally: Tally) -> None:
    """Make one full backup after another."""
    while True:
        with tempfile.TemporaryDirectory() as directory:
            _command(target, tally, "backup", "create", directory)


def _command(target: Target, tally: Tally, *words: str, statuses: tuple[int, ...] = (0,)) -> None:
    tally.begin()
    command = [sys.executable, "-m", "ottla", *words, "--bootstrap", target.grpc]
    ran = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    if ran.returncode not in statuses or "Traceback" in ran.stderr:
        raise BenchmarkError(f"ottla {words[0]} failed: {ran.stdout}{ran.stderr}")
    tally.add(1)
