"""One broker's heap and memory stay level while TLS connections and topics come and go.

The load is far denser than the soak's, so growth is judged per topic and not per hour.
"""

import asyncio
import random
import re
import ssl
import sys
from pathlib import Path

import pytest

from benchmarks.processes import anonymous_mb
from ottla.testing.cluster_processes import ClusterProcesses
from tests.broker.kafka.network.servers import Client
from tests.checks.soak.deployment import Site, prepare

pytestmark = [
    pytest.mark.integration,
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc"),
]

CLIENTS = 4
REQUESTS_PER_TOPIC = 15
WARM_UP_TOPICS = 150
TOPICS = 350

HEAP_KB_PER_TOPIC_MAX = 3
MEMORY_KB_PER_TOPIC_MAX = 4.5
"""The metadata log and the list of recent changes do not reach their bounds in this time."""


def heap_mb(pid):
    """The addresses of the C heap. Those of the whole process jump with each thread's stack."""
    heaps = re.findall(
        r"^(\w+)-(\w+) .*\[heap]$", Path(f"/proc/{pid}/maps").read_text(), re.MULTILINE
    )
    return sum(int(end, 16) - int(start, 16) for start, end in heaps) / 1e6


class Churn:
    """Each topic gets new connections to the HTTP and Kafka ports, and small gRPC calls."""

    def __init__(self, cluster):
        (self._broker,) = cluster.brokers
        self.site = site = Site(cluster.data_directory, cluster.bootstrap, "", [])
        self._tls = ssl.create_default_context(cafile=site.authority)
        self._chance = random.Random(1)

    async def run(self, topics):
        numbers = iter(range(topics))

        async def client():
            for _ in numbers:
                await self._use(f"topic-{self._chance.getrandbits(64):x}")

        await asyncio.gather(*(client() for _ in range(CLIENTS)))

    async def _use(self, topic):
        await self.site.add_topic(topic, {}, partitions=2)
        kafka = Client(*await self._connect(self._broker.kafka_port))
        await kafka.versions()
        reader, writer = await self._connect(self._broker.http_port)
        for _ in range(REQUESTS_PER_TOPIC):
            padding = b"x" * self._chance.randrange(900)
            await self.site.admin.describe_topics([topic])
            writer.write(b"HEAD /healthz HTTP/1.1\r\nHost: a\r\nPad: %b\r\n\r\n" % padding)
            assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 200")
        for each in (writer, kafka.writer):
            each.close()
            await each.wait_closed()
        await self.site.admin.delete_topics([topic])

    def _connect(self, port):
        return asyncio.open_connection("127.0.0.1", port, ssl=self._tls)


@pytest.mark.timeout(600)
async def test_heap_and_memory_stay_level_while_connections_and_topics_come_and_go(tmp_path):
    settings = prepare(tmp_path) | {"log.segment.delete.delay.ms": "100", "log.ephemeral": "true"}
    with ClusterProcesses(
        size=1, data_directory=tmp_path, settings=settings, certificates=tmp_path / "certs"
    ) as cluster:
        churn, pid = Churn(cluster), cluster.brokers[0].pid
        async with churn.site.admin:
            await churn.run(WARM_UP_TOPICS)
            heap_before_mb, memory_before_mb = heap_mb(pid), anonymous_mb(pid)
            await churn.run(TOPICS)
            heap_kb = (heap_mb(pid) - heap_before_mb) * 1e3 / TOPICS
            memory_kb = (anonymous_mb(pid) - memory_before_mb) * 1e3 / TOPICS

    print(f"per topic: heap {heap_kb:.1f} kB, memory {memory_kb:.1f} kB")
    assert heap_kb < HEAP_KB_PER_TOPIC_MAX
    assert memory_kb < MEMORY_KB_PER_TOPIC_MAX
