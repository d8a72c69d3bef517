"""The examples in Go, Node, Java and curl publish and receive everything while a broker dies.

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
from pathlib import Path

import pytest

from ottla.client import Admin, NewTopic
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

ROOT = Path(__file__).parents[2]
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
    """The gRPC address of broker 0, the URLs of brokers 1 and 0, and a function that kills 1."""
    if request.param == "processes":
        with ClusterProcesses(data_directory=tmp_path) as processes:
            first, second, _ = processes.running
            yield first.grpc_address, [second.http_url, first.http_url], second.kill
    else:
        compose = request.getfixturevalue("compose")
        compose.up()
        urls = ["http://127.0.0.1:8093", "http://127.0.0.1:8092"]
        yield "127.0.0.1:7092", urls, compose.container(1).kill
        compose.down()


async def create_topic(address):
    async with Admin(address) as admin:
        await admin.create_topics([NewTopic("numbers", partitions=3, replication_factor=3)])


def test_example_receives_each_published_record_once(example, cluster):
    (directory, command), (address, _, kill) = example, cluster
    asyncio.run(create_topic(address))
    received = []

    with subprocess.Popen(
        [*command, address, "numbers"], cwd=directory, stdout=subprocess.PIPE, text=True
    ) as process:
        for line in process.stdout:
            if line == "published 5\n":
                kill()
            elif line.startswith("received "):
                received.append(int(line.split()[1]))

    assert (process.returncode, sorted(received)) == (0, list(range(1, 51)))


def has_records(url):
    with urllib.request.urlopen(f"{url}/v1/topics/numbers/records", timeout=60) as response:
        return bool(json.load(response)["records"])


def test_curl_example_continues_at_another_broker_when_its_own_is_killed(cluster):
    if not (shutil.which("curl") and shutil.which("jq")):
        pytest.skip("curl or jq is not installed")
    address, urls, kill = cluster
    asyncio.run(create_topic(address))
    command = [ROOT / "examples" / "curl" / "pubsub.sh", "numbers", "100", *urls]

    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        while process.poll() is None and not has_records(urls[1]):
            time.sleep(0.01)
        assert process.poll() is None, "the example ended before the fault"
        kill()
        received = list(map(int, process.stdout))

    assert (process.returncode, received) == (0, list(range(1, 101)))
