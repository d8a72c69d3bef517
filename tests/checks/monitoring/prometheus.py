"""A real Prometheus with the project's rules, which fire at once instead of after minutes.

It takes five seconds to notice new targets. So all jobs and their ports are there from the start,
and brokers come to those ports.
"""

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.parse import urlencode
from urllib.request import urlopen

import pytest

from compat.installation import ensure
from compat.verdict import NotAvailableError
from ottla.testing.broker_process import free_port
from tests.support import polling
from tests.support.repository import ROOT

FILES = ROOT / "monitoring"
SIZES = {
    "sound": 4,
    "hurt": 4,
    "lossy": 4,
    "alone": 1,
    "queues": 1,
    "copies": 1,
    "small": 1,
    "busy": 1,
    "producers": 1,
    "groups": 1,
    "broken": 1,
    "closed": 1,
    "clocks": 3,
    "demoted": 3,
}


def dashboard_queries(containing: str) -> list[str]:
    panels = json.loads((FILES / "dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", ())]
    found = [each for each in queries if containing in each]
    assert found, f"no panel has {containing}"
    return found


def program(name: str) -> str:
    try:
        return shutil.which(name) or str(ensure("prometheus") / "usr" / "bin" / name)
    except NotAvailableError as error:
        pytest.skip(f"no {name}: {error}")


wait_until = partial(polling.wait_until, timeout_s=40, interval_s=0.1)


@dataclass
class Job:
    """The brokers of one cluster, as Prometheus sees them."""

    url: str
    name: str
    ports: list[int]

    def query(self, expression: str) -> list[dict]:
        query = urlencode({"query": expression.replace("$job", self.name)})
        with urlopen(f"{self.url}/api/v1/query?{query}", timeout=20) as answer:
            return json.load(answer)["data"]["result"]

    def wait_for(self, expression: str) -> None:
        wait_until(lambda: self.query(expression), f"nothing for {expression}")

    def wait_quiet(self, alerts: str) -> None:
        """Wait until rules have been evaluated with all brokers ready, and these do not fire."""
        self.wait_for(f'evaluated:ready{{job="$job"}} == {len(self.ports)}')
        self.wait_for(f'absent(ALERTS{{job="$job", alertname=~"{alerts}"}})')

    def wait_firing(self, alert: str, labels: str = "") -> None:
        self.wait_for(f'ALERTS{{job="$job", alertname="{alert}", alertstate="firing", {labels}}}')

    @contextmanager
    def causing(self, alert: str, labels: str = "") -> Iterator[None]:
        """The alert does not fire before the block, and does after it."""
        self.wait_quiet(alert)
        yield
        self.wait_firing(alert, labels)


@contextmanager
def prometheus(directory: Path) -> Iterator[dict[str, Job]]:
    address = f"127.0.0.1:{free_port()}"
    jobs = {
        name: Job(f"http://{address}", f"ottla-{name}", [free_port() for _ in range(size)])
        for name, size in SIZES.items()
    }
    jobs["backups"] = Job(f"http://{address}", "backup-ottla-backups", [free_port()])
    jobs["connect"] = Job(f"http://{address}", "connect-ottla-workers", [free_port()])
    rules = re.sub(r"(?m)^ +for: \w+\n", "", (FILES / "alerts.yml").read_text())
    last = "      - {record: 'evaluated:ready', expr: 'sum by (job) (ottla_broker_is_ready)'}\n"
    (directory / "alerts.yml").write_text(rules + last)
    configuration = {
        "global": {"scrape_interval": "500ms", "evaluation_interval": "250ms"},
        "rule_files": ["alerts.yml"],
        "scrape_configs": [
            {
                "job_name": job.name,
                "static_configs": [{"targets": [f"127.0.0.1:{port}" for port in job.ports]}],
            }
            for job in jobs.values()
        ],
    }
    (directory / "prometheus.yml").write_text(json.dumps(configuration))
    with started(directory, address):
        yield jobs


@contextmanager
def started(directory: Path, address: str) -> Iterator[None]:
    """Run Prometheus with the ``prometheus.yml`` in a directory."""
    command = [
        program("prometheus"),
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=data",
        f"--web.listen-address={address}",
        "--log.level=error",
    ]
    with subprocess.Popen(command, cwd=directory) as process:
        try:
            wait_until(lambda: _is_ready(address), "Prometheus did not start")
            yield
        finally:
            process.kill()


def _is_ready(address: str) -> bool:
    try:
        urlopen(f"http://{address}/-/ready", timeout=20).close()
    except URLError as error:
        if isinstance(error, HTTPError):
            error.close()
        return False
    return True
