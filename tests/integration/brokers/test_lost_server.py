"""The loss of one of three servers, with its four brokers and their disks, loses no record."""

import asyncio
import shutil
from itertools import count

import pytest

from ottla.client import Admin, Consumer, NewTopic, Producer, TopicPartition
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

SERVERS, BROKERS, PARTITIONS = 3, 12, 24
RECORDS_BEFORE = RECORDS_AFTER = 500


async def test_every_acknowledged_record_is_read_once_and_in_order(tmp_path):
    racks = {each: {"broker.rack": f"server-{each % SERVERS}"} for each in range(BROKERS)}
    settings = {
        "min.insync.replicas": "2",
        "auto.broker.demotion.enable": "false",  # Twelve brokers share this machine's cores.
    }
    with ClusterProcesses(
        size=BROKERS, data_directory=tmp_path, settings=settings, settings_of=racks
    ) as cluster:
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topics([NewTopic("web", PARTITIONS, 3)])
            lost = (await admin.describe_cluster()).controller_id % SERVERS
        acknowledged = {number: [] for number in range(PARTITIONS)}
        numbers = count()

        async def write(producer, partition):
            while (number := next(numbers)) < RECORDS_BEFORE + RECORDS_AFTER:
                if number == RECORDS_BEFORE:  # while the other partitions have records in flight
                    for each in range(lost, BROKERS, SERVERS):
                        cluster.brokers[each].kill()
                        shutil.rmtree(tmp_path / f"broker-{each}")
                await producer.send_and_wait("web", b"%d" % number, partition=partition)
                acknowledged[partition].append(b"%d" % number)

        async with Producer(cluster.bootstrap) as producer:
            await asyncio.gather(*(write(producer, each) for each in range(PARTITIONS)))

        read = {number: [] for number in range(PARTITIONS)}
        async with Consumer(
            bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest"
        ) as consumer:
            consumer.assign([TopicPartition("web", each) for each in range(PARTITIONS)])
            for _ in range(RECORDS_BEFORE + RECORDS_AFTER):
                record = await asyncio.wait_for(anext(aiter(consumer)), 60)
                read[record.partition].append(record.value)

    assert read == acknowledged
