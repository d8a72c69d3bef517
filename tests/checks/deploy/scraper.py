"""A real Prometheus on the workstation, started as docs/servers.md says."""

import json
import shlex
from contextlib import contextmanager

from tests.checks.deploy.administrator import lines
from tests.checks.deploy.machines import wait_until
from tests.checks.monitoring.prometheus import program


@contextmanager
def scraping(site):
    """Yield a function that waits until a query has a result."""
    site.workstation.run(f"cp -u {program('prometheus')} /usr/local/bin/")
    (command,) = lines("Monitoring")
    log = site.directory / "prometheus.log"

    def ask(path):
        return site.workstation.run(f"curl -sG localhost:9090/api/v1/{path}", check=False).stdout

    def wait_for(expression):
        def has_result():
            assert process.poll() is None, log.read_text()
            response = ask(f"query --data-urlencode query={shlex.quote(expression)}")
            return response.startswith("{") and json.loads(response)["data"]["result"]

        wait_until(has_result, lambda: f"{expression}: {ask('targets')}", interval_s=1)

    storage = '--storage.tsdb.path "$(mktemp -d -p ~)"'
    with log.open("w") as output, site.running(f"exec {command} {storage}", output) as process:
        yield wait_for
