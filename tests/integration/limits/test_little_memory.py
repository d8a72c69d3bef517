"""A broker with little memory receives large records one after another, and survives."""

import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest

from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.limits import KIB
from ottla.testing.broker_process import BrokerProcess
from tests.integration.access.limited_broker import spawn_limited

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

ADDRESS_SPACE_BYTES = 1_300_000 * KIB
"""Some 350 MiB more than an idle broker has."""
PRODUCERS, RECORD_BYTES = 8, 50 << 20
ROOM_BYTES = 2 * RECORD_BYTES


def produce(address: str, partition: int) -> None:
    with Producer(address, max_request_size=ROOM_BYTES, buffer_memory=ROOM_BYTES) as producer:
        producer.send_and_wait("web", bytes([partition]) * RECORD_BYTES, partition=partition)


@pytest.mark.skipif(sys.platform != "linux", reason="other systems do not limit address space")
def test_more_large_records_at_once_than_fit_are_all_acknowledged(tmp_path: Path) -> None:
    launcher = partial(spawn_limited, limit_bytes=ADDRESS_SPACE_BYTES)
    with BrokerProcess(data_directory=tmp_path, launcher=launcher) as broker:
        address = broker.grpc_address
        with Admin(address) as admin:
            configs = {"max.message.bytes": str(ROOM_BYTES)}
            admin.create_topics([NewTopic("web", partitions=PRODUCERS, configs=configs)])

        with ThreadPoolExecutor(PRODUCERS) as threads:
            list(threads.map(produce, [address] * PRODUCERS, range(PRODUCERS)))

        with Consumer("web", bootstrap_servers=address) as consumer:
            partitions = consumer.assignment()
            assert set(consumer.end_offsets(partitions).values()) == {1}
        assert broker.stop() == 0
