"""The commands of the HTTP API's page work as typed, each request at another broker."""

import itertools
import re
import shutil
import subprocess

import pytest

from ottla.testing.sandbox import OttlaCluster
from tests.support.repository import ROOT

PAGE = ROOT / "docs" / "http-api.md"

EXPECTED = [
    r'"offset":0.*\n.*"value":\{"id": 1\}',
    r'(\{"records":\[\{"partition".*\n){3}',
    r'"offset":3.*"offset":4',
    r'"offset":5',
    r'"offset":3',
    r'\A\{"records":\[[^\]]*"value":\{"id": 2\}',
    r'(?s)event: subscribed\n.*\nid: \S+\ndata: [^\n]*"value":\{"id": 4\}',
    r'\A\{"expired_ack_ids":\[\]\}\n\Z',
]
"""What each block prints."""


@pytest.mark.slow
@pytest.mark.integration
def test_each_block_prints_what_the_page_promises():
    if not (shutil.which("curl") and shutil.which("jq")):
        pytest.skip("needs curl and jq")
    blocks = re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.DOTALL)
    with OttlaCluster(3, {"num.partitions": "1"}) as cluster:
        ports = itertools.cycle(broker.http.rpartition(":")[2] for broker in cluster.brokers)
        for block, expected in zip(blocks, EXPECTED, strict=True):
            typed = re.sub("localhost:8092", lambda _: f"localhost:{next(ports)}", block)
            typed = typed.replace("curl -N", "curl -N --max-time 3")
            done = subprocess.run(
                ["bash", "-c", typed], capture_output=True, text=True, check=False
            )
            assert re.search(expected, done.stdout), f"{block}{done.stdout}{done.stderr}"
            assert '"error"' not in done.stdout


@pytest.mark.slow
@pytest.mark.integration
def test_example_writes_and_reads_although_its_first_broker_is_down():
    if not (shutil.which("curl") and shutil.which("jq")):
        pytest.skip("needs curl and jq")
    example = PAGE.parents[1] / "examples" / "curl" / "pubsub.sh"
    with OttlaCluster(3) as cluster:
        urls = [broker.http for broker in cluster.brokers]
        cluster.topic("orders", partitions=3)
        cluster.brokers[0].kill()
        printed = subprocess.check_output([example, "orders", "3", *urls], text=True)
    assert printed.split() == ["1", "2", "3"]
