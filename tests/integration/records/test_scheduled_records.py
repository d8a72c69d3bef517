"""Scheduled records on real brokers: by kcat and the command line, and what they cost.

``PENDING_RECORDS=1000000 pytest -s`` prints the figures for a million pending records.
"""

import asyncio
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

from ottla.client import Admin, Consumer, NewTopic, Producer
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600)]

PENDING = int(os.environ.get("PENDING_RECORDS", "500000"))
"""With fewer records, the broker's buffers (about 20 MB) would distort the memory per record."""


async def read(address, topic, count):
    """Yield records as they arrive."""
    async with Consumer(topic, bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        records = aiter(consumer)
        for _ in range(count):
            yield await anext(records)


def run(*command, line):
    return subprocess.run(command, input=line, text=True, capture_output=True, check=True)


@pytest.mark.skipif(shutil.which("kcat") is None, reason="kcat is not installed")
async def test_kcat_and_the_command_line_schedule_and_cancel():
    with BrokerProcess() as broker:
        produce = (sys.executable, "-m", "ottla", "produce", "mail", "--delay", "3s")
        printed = run(*produce, "--bootstrap", broker.grpc_address, line="by ottla\n")
        kcat = ("kcat", "-b", broker.kafka_address, "-P", "-K:", "-t", SCHEDULED_RECORDS)
        kcat += ("-H", "schedule.topic=mail")
        run(*kcat, "-H", "schedule.delay.ms=2000", line="a:cancelled\nb:by kcat\n")
        run(*kcat, "-Z", line="a:\n")
        values = {record.value async for record in read(broker.grpc_address, "mail", 2)}
    assert "scheduled: 1" in printed.stderr
    assert values == {b"by ottla", b"by kcat"}


def resident_bytes(broker):
    status = Path(f"/proc/{broker.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) * 1024


def percentile(values, share):
    return sorted(values)[int(share * (len(values) - 1))]


async def lateness_ms(producer, address, *, count, per_second):
    """From the due time until a consumer has the record."""
    first_ms = time.time_ns() // 1_000_000 + 2_000
    for number in range(count):
        due_ms = first_ms + number * 1_000 // per_second
        await producer.send("soon", b"%d" % due_ms, not_before=due_ms)
    return [time.time() * 1000 - int(each.value) async for each in read(address, "soon", count)]


async def plain_latency_ms(producer, address):
    """From a plain send until a consumer has the record: the part that is not the scheduler's."""
    latencies_ms, records = [], read(address, "plain", 300)
    for _ in range(300):
        began_s = time.monotonic()
        await producer.send_and_wait("plain", b"")
        await anext(records)
        latencies_ms.append((time.monotonic() - began_s) * 1000)
    await records.aclose()
    return latencies_ms[1:]


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
async def test_pending_records_take_little_memory_and_do_not_make_others_late(tmp_path):
    with ClusterProcesses(data_directory=tmp_path) as cluster:
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            await admin.create_topics([NewTopic(name, 3) for name in ("soon", "later", "plain")])
            await producer.send_and_wait("later", b"", delay=3_600)
            (topic,) = await admin.describe_topics([SCHEDULED_RECORDS])
            leader = cluster.brokers[topic.partitions[0].leader]
            before_bytes, began_s = resident_bytes(leader), time.monotonic()
            for number in range(PENDING):
                await producer.send("later", bytes(100), delay=3_600 + number % 997)
            await producer.flush()
            rate = PENDING / (time.monotonic() - began_s)
            record_bytes = (resident_bytes(leader) - before_bytes) / PENDING
            assert producer.statistics().records_failed == 0
            await asyncio.sleep(1)  # for the segments to be written
            late_ms = await lateness_ms(producer, cluster.bootstrap, count=5_000, per_second=1_000)
            plain_ms = await plain_latency_ms(producer, cluster.bootstrap)
    print(  # noqa: T201 -- the figures are the point
        f"{PENDING} pending: {rate:.0f} accepted/s, {record_bytes:.0f} bytes each; late by "
        f"{percentile(late_ms, 0.5):.0f} ms (median), {percentile(late_ms, 0.99):.0f} ms (p99); "
        f"a plain record takes {percentile(plain_ms, 0.5):.0f} and {percentile(plain_ms, 0.99):.0f}"
    )
    assert min(late_ms) >= 0
    assert record_bytes < 200
    assert percentile(late_ms, 0.99) < 100 + 4 * percentile(plain_ms, 0.99)  # for busy machines
