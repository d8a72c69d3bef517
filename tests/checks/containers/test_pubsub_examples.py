"""The examples in Go, Node, Java and curl publish and receive everything while their broker dies.

They run against ``docker-compose.yml``, and against broker processes (``-k processes``).
"""

import asyncio
import json
import os
import shutil
import subprocess
import sys
import time
import urllib.request
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from ottla.client import LATEST, Admin, NewTopic, TopicPartition
from ottla.testing.broker_process import hold_free_port
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.link_proxy import LinkProxy
from tests.support.polling import until
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

NUMBERS = list(range(1, 51))
EXAMPLES = {
    # The tool that is needed, the command that builds, and the command that runs.
    "go": ("go", "./build.sh", "./example"),
    "node": ("npm", "npm install", "node main.mjs"),
    "java": (
        "mvn",
        "mvn -q -B compile dependency:copy-dependencies",
        "java -cp target/classes:target/dependency/* Main",
    ),
}


@pytest.fixture(scope="module", params=EXAMPLES)
def example(request, tmp_path_factory):
    tool, build, run = EXAMPLES[request.param]
    if shutil.which(tool) is None:
        pytest.skip(f"{tool} is not installed")
    copy = tmp_path_factory.mktemp(request.param)
    directory = Path("examples", "pubsub", request.param)
    for each in ("proto", directory):
        shutil.copytree(ROOT / each, copy / each)
    environment = {**os.environ, "PROTOC": f"{sys.executable} -m grpc_tools.protoc"}
    subprocess.run(build.split(), cwd=copy / directory, env=environment, check=True)
    return copy / directory, run.split()


@pytest.fixture(params=["processes", "containers"])
def cluster(request, tmp_path):
    """The gRPC ports and the URLs of brokers 1 and 0, and a function that kills 1."""
    if request.param == "processes":
        with ClusterProcesses(data_directory=tmp_path) as processes:
            survivor, victim, _ = processes.running
            ports = [victim.grpc_port, survivor.grpc_port]
            yield ports, [victim.http_url, survivor.http_url], victim.kill
    else:
        compose = request.getfixturevalue("compose")
        compose.up()
        urls = ["http://127.0.0.1:8093", "http://127.0.0.1:8092"]
        yield [7093, 7092], urls, compose.container(1).kill
        compose.down()


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with ClusterProcesses(size=1, data_directory=tmp_path_factory.mktemp("broker")) as processes:
        yield processes.brokers[0]


async def create_topic(port, name="numbers", replication_factor=3):
    async with Admin(f"127.0.0.1:{port}") as admin:
        await admin.create_topics([NewTopic(name, 3, replication_factor)])


async def stored_records(port):
    async with Admin(f"127.0.0.1:{port}") as admin:
        ends = await admin.list_offsets({TopicPartition("numbers", n): LATEST for n in range(3)})
    return sum(end.offset for end in ends.values())


class Run:
    """A running example, and the numbers that it has printed."""

    def __init__(self, process):
        self.published, self.received = [], []
        self.ended = asyncio.create_task(self._follow(process))

    async def _follow(self, process):
        async for line in process.stdout:
            event, number = line.decode().split()
            getattr(self, event).append(int(number))
        return await process.wait()

    async def outcome(self):
        return await self.ended, self.published, sorted(self.received)


@asynccontextmanager
async def running(example, ports, topic="numbers"):
    directory, command = example
    addresses = ",".join(f"127.0.0.1:{port}" for port in ports)
    process = await asyncio.create_subprocess_exec(
        *command, addresses, topic, cwd=directory, stdout=subprocess.PIPE
    )
    run = Run(process)
    try:
        yield run
    finally:
        if process.returncode is None:
            process.kill()
        await run.ended


@pytest.mark.parametrize("connections", ["closed", "silent"])
async def test_example_publishes_and_receives_each_record_once_when_its_broker_is_killed(
    example, cluster, connections
):
    (victim, survivor), _, kill = cluster
    await create_topic(survivor)

    async def has_lost_a_response():
        return await stored_records(survivor) > len(run.published)

    # The link runs on this event loop, so the example cannot finish before the fault.
    async with LinkProxy(victim) as link, running(example, [link.port, survivor]) as run:
        await until(lambda: run.received, "the first record", timeout_s=120)
        link.cut(there=False)
        await until(has_lost_a_response, "a stored record without a response", interval_s=0.05)
        kill()
        if connections == "closed":
            link.heal()
        outcome = await run.outcome()

    assert (outcome, await stored_records(survivor)) == ((0, NUMBERS, NUMBERS), len(NUMBERS))


async def test_example_skips_brokers_that_are_dead_or_hang_when_it_starts(example, broker, request):
    topic = f"numbers-{example[0].name}"
    await create_topic(broker.grpc_port, topic, replication_factor=1)
    dead = hold_free_port()
    request.addfinalizer(dead.release)

    async with LinkProxy(broker.grpc_port) as hanging:
        hanging.cut()
        async with running(example, [dead.port, hanging.port, broker.grpc_port], topic) as run:
            assert await run.outcome() == (0, NUMBERS, NUMBERS)


async def test_example_exits_without_a_retry_after_a_permanent_error(example, broker, capfd):
    async with running(example, [broker.grpc_port], "not a topic") as run:
        assert await run.outcome() == (1, [], [])

    errors = capfd.readouterr().err
    assert "not a topic" in errors
    assert "retrying" not in errors


def has_records(url):
    with urllib.request.urlopen(f"{url}/v1/topics/numbers/records", timeout=60) as response:
        return bool(json.load(response)["records"])


def test_curl_example_continues_at_another_broker_when_its_own_is_killed(cluster):
    if not (shutil.which("curl") and shutil.which("jq")):
        pytest.skip("curl or jq is not installed")
    (_, survivor), urls, kill = cluster
    asyncio.run(create_topic(survivor))
    command = [ROOT / "examples" / "curl" / "pubsub.sh", "numbers", "100", *urls]

    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        while process.poll() is None and not has_records(urls[1]):
            time.sleep(0.01)
        assert process.poll() is None, "the example ended before the fault"
        kill()
        received = list(map(int, process.stdout))

    assert (process.returncode, received) == (0, list(range(1, 101)))
