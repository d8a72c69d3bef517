"""The program of docs/migration.md copies a topic from one cluster to another."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from ottla.client.blocking import Consumer, Producer
from ottla.testing.broker_process import BrokerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow]

PAGE = Path(__file__).resolve().parents[2] / "docs" / "migration.md"


def test_program_copies_records_as_they_are() -> None:
    (program,) = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    with BrokerProcess() as source, BrokerProcess() as target:
        with Producer(source.grpc_address) as producer:
            producer.send_and_wait(
                "orders", b"3 apples", key=b"alice", headers=[("from", b"web")], timestamp_ms=1_000
            )
        program = program.replace("kafka.example:9092", source.kafka_address)
        with subprocess.Popen(
            [sys.executable, "-u", "-c", program.replace("localhost:9092", target.kafka_address)],
            stdout=subprocess.PIPE,
        ) as copying:
            assert copying.stdout is not None
            assert copying.stdout.readline() == b"copied 1\n"
            copying.kill()
        with Consumer(
            "orders", bootstrap_servers=target.grpc_address, auto_offset_reset="earliest"
        ) as consumer:
            copied = consumer.getone()

    assert (copied.key, copied.value, copied.timestamp_ms) == (b"alice", b"3 apples", 1_000)
    assert list(copied.headers) == [("from", b"web")]
