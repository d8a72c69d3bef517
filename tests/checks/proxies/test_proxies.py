"""The examples in Go, Java and Node outlast every broker's failure behind nginx and HAProxy.

Each language publishes to a topic of its own, reads it in a group, and works on it as a queue, all
through the one address of the proxy. Meanwhile each broker is killed, paused and restarted.
"""

import asyncio
import re
import shutil
import subprocess
from contextlib import AsyncExitStack, contextmanager
from itertools import count, islice

import pytest

from ottla.client import Admin, Consumer, NewTopic
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.polling import until
from tests.support.pubsub_examples import LANGUAGES, build, running
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1200)]

SETTINGS = ROOT / "examples" / "pubsub"
NGINX_FRAME = """daemon off; master_process off; pid {0}/pid; error_log stderr crit; events {{}}
http {{ access_log off; client_body_temp_path {0}/bodies; include {0}/nginx.conf; }}"""
RECORDS_PER_S = 10
PROGRESS = 20
"""Records that each client must handle while a broker is away, and again after its return."""


@pytest.fixture(scope="module")
def examples(tmp_path_factory):
    return [build(each, tmp_path_factory.mktemp(each)) for each in LANGUAGES]


@contextmanager
def proxy(name, cluster, directory):
    """Run a proxy with the example's settings, changed only in their ports; yield its port."""
    if shutil.which(name) is None:
        pytest.skip(f"{name} is not installed")
    ports = {"7000": free_port()}
    for number, broker in enumerate(cluster.brokers):
        ports |= {f"{7092 + number}": broker.grpc_port, f"{8092 + number}": broker.http_port}
    settings = directory / {"nginx": "nginx.conf", "haproxy": "haproxy.cfg"}[name]
    text = (SETTINGS / settings.name).read_text()
    settings.write_text(re.sub("|".join(ports), lambda found: str(ports[found[0]]), text))
    (directory / "main.conf").write_text(NGINX_FRAME.format(directory))
    options = ["-c", directory / "main.conf"] if name == "nginx" else ["-db", "-f", settings]
    with subprocess.Popen([name, *options]) as process:
        try:
            yield ports["7000"]
        finally:
            process.terminate()


async def feed(publishers, sent):
    numbers = count(1)
    while True:
        sent += islice(numbers, 1)
        for each in publishers:
            each.send(sent[-1:])
        await asyncio.sleep(1 / RECORDS_PER_S)


async def all_have(runs, numbers):
    """Wait until each client has printed these numbers; fail at once if one has exited."""

    def lagging():
        assert not [name for name, run in runs.items() if run.ended.done()], "a client has exited"
        return [name for name, run in runs.items() if not set(numbers) <= set(run.numbers)]

    await until(lambda: not lagging(), "all clients' progress", timeout_s=150, interval_s=0.1)


async def stored(cluster, topic, record_count):
    async with Consumer(
        topic, bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest"
    ) as consumer:
        ends = await consumer.end_offsets(consumer.assignment())
        assert sum(ends.values()) == record_count
        return sorted([int((await consumer.getone()).value) for _ in range(record_count)])


@pytest.mark.parametrize("name", ["nginx", "haproxy"])
async def test_nothing_is_lost_or_stored_twice_and_no_client_exits(examples, name, tmp_path):
    async with AsyncExitStack() as stack:
        cluster = stack.enter_context(ClusterProcesses(data_directory=tmp_path / "data"))
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topics([NewTopic(each, 3, 3) for each in LANGUAGES])
        port, sent = stack.enter_context(proxy(name, cluster, tmp_path)), []
        runs = {
            (each.language, command): await stack.enter_async_context(
                running(each, [port], command, each.language)
            )
            for each in examples
            for command in ("publish", "group", "queue")
        }
        publishers = [runs[each, "publish"] for each in LANGUAGES]
        feeding = asyncio.create_task(feed(publishers, sent))
        stack.callback(feeding.cancel)

        await all_have(runs, range(1, PROGRESS))
        for broker in cluster.brokers:
            faults = {broker.kill: broker.start, broker.pause: broker.resume}
            for begin, end in (faults | {broker.stop: broker.start}).items():
                for step in (begin, end):
                    await asyncio.to_thread(step)
                    await all_have(runs, range(1, len(sent) + PROGRESS))
                await until_in_sync(cluster)
        feeding.cancel()

        assert [await each.finish() for each in publishers] == [0, 0, 0]
        assert [each.numbers for each in publishers] == [sent] * 3
        await all_have({key: run for key, run in runs.items() if run not in publishers}, sent)
        assert [await stored(cluster, each, len(sent)) for each in LANGUAGES] == [sent] * 3


async def until_in_sync(cluster):
    async with Admin(cluster.bootstrap) as admin:

        async def is_in_sync():
            topics = await admin.describe_topics(list(LANGUAGES))
            return all(len(it.in_sync_replicas) == 3 for topic in topics for it in topic.partitions)

        await until(is_in_sync, "all replicas", timeout_s=60, interval_s=0.2)
