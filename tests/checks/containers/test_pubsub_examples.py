"""The examples in Go, Node, Java and curl publish everything while their broker dies.

They run against ``docker-compose.yml``, and against broker processes (``-k processes``).
"""

import asyncio
import json
import shutil
import subprocess
import time
import urllib.request

import pytest

from ottla.client import LATEST, Admin, NewTopic, TopicPartition
from ottla.testing.broker_process import hold_free_port
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.link_proxy import LinkProxy
from tests.support.polling import until
from tests.support.pubsub_examples import LANGUAGES, build, running
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

NUMBERS = list(range(1, 51))


@pytest.fixture(scope="module", params=LANGUAGES)
def example(request, tmp_path_factory):
    return build(request.param, tmp_path_factory.mktemp(request.param))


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


@pytest.mark.parametrize("connections", ["closed", "silent"])
async def test_example_publishes_each_record_once_when_its_broker_is_killed(
    example, cluster, connections
):
    (victim, survivor), _, kill = cluster
    await create_topic(survivor)

    async def has_lost_a_response():
        return await stored_records(survivor) > len(run.numbers)

    async with (
        LinkProxy(victim) as link,
        running(example, [link.port, survivor], "publish", "numbers") as run,
    ):
        run.send(NUMBERS[:10])
        await until(lambda: len(run.numbers) == 6, "the first responses", timeout_s=120)
        link.cut(there=False)
        run.send(NUMBERS[10:])
        await until(has_lost_a_response, "a stored record without a response", interval_s=0.05)
        kill()
        if connections == "closed":
            link.heal()
        status = await run.finish()

    assert (status, run.numbers, await stored_records(survivor)) == (0, NUMBERS, len(NUMBERS))


async def test_example_skips_brokers_that_are_dead_or_hang_when_it_starts(example, broker, request):
    topic = f"numbers-{example.language}"
    await create_topic(broker.grpc_port, topic, replication_factor=1)
    dead = hold_free_port()
    request.addfinalizer(dead.release)

    async with LinkProxy(broker.grpc_port) as hanging:
        hanging.cut()
        ports = [dead.port, hanging.port, broker.grpc_port]
        async with running(example, ports, "publish", topic) as run:
            run.send(NUMBERS)
            assert (await run.finish(), run.numbers) == (0, NUMBERS)


@pytest.mark.parametrize("command", ["publish", "group", "queue"])
async def test_example_exits_at_once_after_a_permanent_error(example, broker, command, capfd):
    async with running(example, [broker.grpc_port], command, "not a topic") as run:
        run.send([1])
        assert (await run.finish(), run.numbers) == (1, [])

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
