"""A single broker whose disk stalls fails writes, says why, resumes, and stops without the disk."""

import asyncio

import pytest

from ottla.model.errors import DiskStalledError, StorageError
from ottla.v1 import cluster_pb2
from tests.broker.grpc.running_broker import RunningBroker, bases


@pytest.fixture
async def running():
    running = await RunningBroker(log__disk__timeout__ms="500").start()
    await running.create_topic()
    await running.append()
    running.disk.hold()
    yield running
    await running.end()


async def get(running, path):
    address = running.broker.http_address
    reader, writer = await asyncio.open_connection(address.host, address.port)
    writer.write(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
    response = (await reader.read()).decode()
    writer.close()
    await writer.wait_closed()
    return int(response.split()[1]), response


@pytest.mark.extended
async def test_broker_fails_writes_and_reports_the_stall_until_the_disk_responds(running):
    waiting = await running.append()
    rejected = await running.append(partition=1)

    for result in (waiting, rejected):
        assert result.error.code == StorageError.code
        assert "is stalled: a sync has not returned within 500 ms" in result.error.message
    assert (await running.log_ends())["web-1"] == 0
    assert bases(await running.fetch()) == [0]
    status, text = await get(running, "/readyz")
    assert (status, "is stalled" in text) == (503, True)
    assert (await get(running, "/healthz"))[0] == 200
    _, metrics = await get(running, "/metrics")
    assert 'ottla_directory_is_stalled{path="/data/broker-0"} 1' in metrics
    described = await running.cluster.DescribeBroker(cluster_pb2.DescribeBrokerRequest())
    assert described.log_directories[0].stalled

    running.disk.let_go()
    while (await get(running, "/readyz"))[0] != 200:
        pass

    assert (await running.append()).base_offset == 2


async def test_stop_does_not_wait_for_a_sync_that_hangs(running):
    producing = asyncio.ensure_future(running.append())
    await running.wait_for_log_end("web-0", 2)

    with pytest.raises(DiskStalledError, match="the logs were not closed"):
        await running.broker.stop()

    assert running.disk.waiting
    assert (await producing).error.code == StorageError.code
