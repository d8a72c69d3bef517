"""Alerts about change capture fire for retained WAL, a failed connector and a missing worker."""

from contextlib import ExitStack

import pytest
from prometheus_client import CollectorRegistry, start_http_server

from ottla.tools.connect.metrics import ConnectMetrics
from tests.checks.monitoring.prometheus import dashboard_queries
from tests.tools.connect.fake_worker import FakeWorker

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(180)]


def test_problems_of_a_connector_and_its_worker_raise_their_alerts(jobs, tmp_path):
    job, registry = jobs["connect"], CollectorRegistry()
    job.wait_firing("OttlaConnectWorkerDown")  # not even the command runs
    with ExitStack() as stack:
        with FakeWorker() as worker:
            worker.capture("shop")
            worker.add_loader("load")
            registry.register(ConnectMetrics(worker.url, tmp_path))
            server, _ = start_http_server(job.ports[0], "127.0.0.1", registry)
            stack.callback(server.server_close)
            stack.callback(server.shutdown)
            job.wait_for('absent(ALERTS{job="$job"})')
            for query in dashboard_queries("connect-$job"):
                job.wait_for(query.replace("connect-$job", "$job"))

            worker.slot = {"retained_bytes": 2 << 30}
            job.wait_firing("OttlaConnectorRetainsWal", 'connector="shop"')
            worker.offsets = [{"partition": {"ottla": "tables"}, "offset": {"warning a": "no key"}}]
            job.wait_firing("OttlaConnectorTableStopped", 'connector="shop"')
            worker.loads = {"dead_letters": 1}
            job.wait_firing("OttlaLoaderDeadLetters", 'connector="load"')
            worker.fail("shop", "a.B: no login")
            job.wait_firing("OttlaConnectorFailing", 'connector="shop"')

        job.wait_firing("OttlaConnectWorkerDown")
