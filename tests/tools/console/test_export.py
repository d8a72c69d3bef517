"""The command on a search's page, run in a shell, exports what its download has."""

import csv
import html
import io
import os
import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import urlopen

import pytest

from ottla.client.blocking import Producer
from ottla.testing.sandbox import OttlaCluster

pytestmark = pytest.mark.slow

T0 = 1_767_268_800_000
TOPIC = "shop.new-orders"
NAMES = ["Ann", "O'Neil", 'say "hi"', "$(touch x) `touch y` \\ !", "=1+1"]


@pytest.fixture(scope="module")
def page():
    with OttlaCluster(1) as cluster, Producer(cluster.grpc) as producer:
        cluster.topic(TOPIC, partitions=2, **{"retention.ms": "-1"})
        for n in range(20):
            value = {"id": n, "price": n / 4, "customer": {"name": NAMES[n % 5]}, "tags": [n % 3]}
            place = {"partition": n % 2, "timestamp_ms": T0 + (n * 7 % 20) * 1000}
            producer.send(TOPIC, value, key=NAMES[n % 4], headers={"via": NAMES[n % 3]}, **place)
        producer.flush()
        yield f"{cluster.brokers[0].http}/topics/{TOPIC}/records"


def get(url, query):
    with urlopen(f"{url}?{urlencode(query)}", timeout=60) as response:
        return response.read().decode("utf-8-sig")


def rows(text):
    columns = ("_partition", "_offset", "_key", "id", "customer", "customer.name", "tags.0")
    return sorted([row.get(name) for name in columns] for row in csv.DictReader(io.StringIO(text)))


@pytest.mark.parametrize(
    "query",
    [
        {"partition": "1", "from": "3", "key": "O'Neil"},
        {"from": str(T0 + 5_000), "until": str(T0 + 12_000), "header": "via=O'Neil"},
        {"key": "0x" + b"Ann".hex(), "field": "price=1"},
        {"field": "price=0.50", "header": "via"},
        {"field": f"customer.name={NAMES[3]}"},
        {"columns": "id, customer.name, tags.0", "find": "touch"},
        {"field": "tags.0=2", "find": "aNN"},
    ],
    ids=urlencode,
)
def test_command_and_download_have_the_same_records(page, query, tmp_path):
    (command,) = re.findall(r"committed records: <code>(.*?)</code>", get(page, query))
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"

    subprocess.run(
        ["bash", "-c", html.unescape(command)],
        cwd=tmp_path,
        env=os.environ | {"PATH": path},
        check=True,
    )

    (file,) = tmp_path.iterdir()
    assert rows(file.read_text("utf-8-sig")) == rows(get(f"{page}.csv", query)) != []
