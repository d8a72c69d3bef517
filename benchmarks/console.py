"""What does the console cost the broker that serves it, and how large and quick is its first page?

    python -m benchmarks.console [--topics 10000]

Pages are loaded as a browser that is left open loads them. The cost is the broker's processor time,
less what it takes while nobody looks: the lower of before and after.
"""

import argparse
import html
import re
import tempfile
import time
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from benchmarks.report import HEADING, Figure
from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.tools.console.clients import IDLE_S
from ottla.tools.console.pace import PAUSE_HEADER, REFRESH_HEADER

TOPICS = 20
SETTLE_S = 5
OBSERVED_S = 20
VIEWS = {
    "overview": "/",
    "list of topics": "/topics",
    "a group": "/groups/billing",
    "records followed": "/topics/orders/records",
}


def measure(directory: Path, topics: int = TOPICS) -> list[Figure]:
    """Of the first of three brokers, to which nobody writes meanwhile."""
    settings = {"log.ephemeral": "true"}
    with ClusterProcesses(data_directory=directory / "console", settings=settings) as cluster:
        _fill(cluster.bootstrap, topics)
        broker = cluster.brokers[0]
        time.sleep(SETTLE_S)
        idle = _share_alone(broker)
        before_s = _cpu_s(broker.pid)
        size_kb, cold_ms = _first_page(broker)
        cold_cpu_ms = 1000 * (_cpu_s(broker.pid) - before_s)
        later = [_first_page(broker) for _ in range(5)]
        found = [
            ("first page, with style and script", "kB", [size_kb], 100),
            ("first page", "ms", [took_ms for _, took_ms in later], 300),
            ("first page since the broker started", "ms", [cold_ms], 300),
            ("processor time of that", "ms", [cold_cpu_ms], None),
            ("broker before anybody looked", "% of a core", [idle], None),
        ]
        looked_at = {name: _share_looked_at(broker, path) for name, path in VIEWS.items()}
        time.sleep(IDLE_S + 1)
        after = _share_alone(broker)
        found.append(("broker after all have left", "% of a core", [after], None))
        for name, (share, pauses_s) in looked_at.items():
            found += [
                (f"{name}, more than that", "% of a core", [share - min(idle, after)], 1),
                (f"{name}, loaded every", "s", pauses_s, None),
            ]
    return [
        Figure(name=f"console: {name}", unit=unit, rounds=rounds, goal=goal, lower_is_better=True)
        for name, unit, rounds, goal in found
    ]


def _fill(bootstrap: str, topics: int) -> None:
    with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
        admin.create_topics([NewTopic("orders", partitions=6)])
        for number in range(10_000):
            producer.send("orders", b'{"order": %d}' % number, partition=number % 6)
        producer.flush()
        admin.alter_group_offsets("billing", {("orders", each): 100 for each in range(6)})
        others = [NewTopic(f"topic-{each}", replication_factor=1) for each in range(topics - 1)]
        for start in range(0, len(others), 500):
            admin.create_topics(others[start : start + 500])


def _get(broker: BrokerProcess, path: str, *, is_refresh: bool = False) -> tuple[str, int]:
    """Return a page, and the pause that it asks for."""
    with closing(HTTPConnection(broker.http_url.split("/")[2], timeout=60)) as connection:
        connection.request("GET", path, headers={REFRESH_HEADER: "1"} if is_refresh else {})
        response = connection.getresponse()
        text = response.read().decode()
    assert response.status == 200, text
    return text, int(response.headers.get(PAUSE_HEADER, 0))


def _first_page(broker: BrokerProcess) -> tuple[float, float]:
    began_s = time.monotonic()
    page, _ = _get(broker, "/")
    parts = [_get(broker, path)[0] for path in re.findall(r'"(/static/[^"]+)"', page)]
    return len("".join([page, *parts]).encode()) / 1000, 1000 * (time.monotonic() - began_s)


def _share_alone(broker: BrokerProcess) -> float:
    before_s = _cpu_s(broker.pid)
    time.sleep(OBSERVED_S)
    return 100 * (_cpu_s(broker.pid) - before_s) / OBSERVED_S


def _share_looked_at(broker: BrokerProcess, path: str) -> tuple[float, list[float]]:
    """Wait between loads as ``console.js`` does; return the share of a core, and the pauses."""
    time.sleep(SETTLE_S)
    page, last_ms = _get(broker, path)
    if followed := re.search(r'href="([^"]+)" data-follow', page):
        path = html.unescape(followed[1])
    least_ms = max(map(int, re.findall(r'data-refresh="(\d+)"', page)), default=0)
    time.sleep(SETTLE_S)
    before_s, began_s = _cpu_s(broker.pid), time.monotonic()
    pauses_s = []
    while time.monotonic() - began_s < OBSERVED_S:
        _, asked_ms = _get(broker, path, is_refresh=True)
        pauses_s.append(max(least_ms, min(last_ms, asked_ms)) / 1000)
        last_ms = asked_ms
        time.sleep(pauses_s[-1])
    return 100 * (_cpu_s(broker.pid) - before_s) / (time.monotonic() - began_s), pauses_s


def _cpu_s(pid: int) -> float:
    """Read the clock that Linux's ``clock_getcpuclockid`` names: ``/proc`` has only hundredths."""
    return time.clock_gettime((~pid << 3) | 2)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--topics", type=int, default=TOPICS)
    with tempfile.TemporaryDirectory() as folder:
        figures = measure(Path(folder), parser.parse_args().topics)
    print(HEADING, *(figure.row() for figure in figures), sep="\n")
