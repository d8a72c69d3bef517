"""A real worker, which knows only the Kafka address of a secured cluster, runs a loader."""

import os
import subprocess
from contextlib import closing
from http.client import HTTPConnection

import pytest

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError
from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses
from tests.commands import OTTLA, run_ottla
from tests.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(400)]


def status_of(port, path):
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def test_rest_port_needs_a_login_and_an_erasure_waits_for_a_paused_loader(task, tmp_path):
    try:
        ensure_connect(os.environ, print)
    except NotAvailableError as error:
        pytest.skip(str(error))
    certs, port = tmp_path / "certs", free_port()
    run_ottla("certs", "create", "--out", certs)
    files = {"ssl_ca_location": certs / "ca.pem", "ssl_certificate_location": certs / "client.pem"}
    files |= {"ssl_key_location": certs / "client-key.pem"}
    environment = {name: value for name, value in os.environ.items() if "OTTLA" not in name}
    environment |= {
        "XDG_DATA_HOME": str(tmp_path),
        "OTTLA_CONNECT_WORKER": f"http://127.0.0.1:{port}",
    }

    def connect(*arguments):
        subprocess.run([*OTTLA, "connect", *arguments], env=environment, check=True)

    def holders():
        return [each.name for each in admin.describe_erasures(["ticket"])[0].holders]

    with ClusterProcesses(size=1, certificates=certs) as cluster:
        options = ["--kafka", cluster.kafka_bootstrap, "--certs", certs, "--port", str(port)]
        up = [*OTTLA, "connect", "up", "--json", "--heap", "400m", *options]
        with (
            subprocess.Popen(up, env=environment, stdout=subprocess.PIPE) as worker,
            Admin(cluster.bootstrap, **files) as admin,
        ):
            try:
                admin.create_topics([NewTopic("orders")])
                with Producer(cluster.bootstrap, **files) as producer:
                    for name in ("ann", "bea"):
                        producer.send("orders", {"name": name}, key=name)
                assert worker.stdout.readline()
                paths = ("/health", "/connectors", "/admin/loggers", "/ottla/connectors/a/loads")
                assert [status_of(port, each) for each in paths] == [200, 401, 401, 401]

                connect("load", "copy", "--topic", "orders", "--to", task.address, "--wait")
                connect("pause", "copy")
                admin.erase(["orders"], keys=["ann"], erasure_id="ticket")
                wait_until(lambda: holders() == ["copy"], holders, timeout_s=60)
                assert len(task.rows("orders")) == 2
                connect("resume", "copy")
                wait_until(lambda: not holders(), holders, timeout_s=60)

                assert task.rows("orders", "name") == [("bea",)]
            finally:
                worker.terminate()
