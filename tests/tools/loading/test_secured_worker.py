"""A real worker runs loaders on a secured cluster."""

import os
import shutil
import subprocess
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

import psycopg
import pytest

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError
from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.table_migrations.site import Database
from tests.support.commands import OTTLA, run_ottla
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(400)]


def status_of(port, path):
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


@pytest.fixture(autouse=True)
def _worker_is_installed():
    try:
        ensure_connect(os.environ, print)
    except NotAvailableError as error:
        pytest.skip(str(error))


def require_tls(database, certs):
    """Let only the user ann log in anew, with TLS and a password."""
    data = Path(database.sql("SHOW data_directory").fetchone()[0])
    for name, source in (("server.crt", "broker-0.pem"), ("server.key", "broker-0-key.pem")):
        shutil.chown(shutil.copyfile(certs / source, data / name), data.owner())
        (data / name).chmod(0o600)
    (data / "pg_hba.conf").write_text("hostssl all ann all scram-sha-256\nhost all app all trust\n")
    database.sql("ALTER SYSTEM SET ssl = on")
    database.sql("CREATE ROLE ann LOGIN REPLICATION PASSWORD 'sesame'; SELECT pg_reload_conf()")


def test_three_commands_work_with_the_profile_and_tls_and_a_missing_right_is_shown(tmp_path):
    def running(*words):
        options = {"env": environment, "stdout": subprocess.PIPE}
        process = stack.enter_context(subprocess.Popen([*OTTLA, *words, "--json"], **options))
        stack.callback(process.terminate)
        assert process.stdout.readline()

    def connect(*words):
        return run_ottla("connect", *words, env=environment, cwd=tmp_path).stdout

    port = str(free_port())
    environment = {name: value for name, value in os.environ.items() if "OTTLA" not in name}
    environment |= {"XDG_DATA_HOME": str(tmp_path), "PGPASSWORD": "sesame"}
    with ExitStack() as stack:
        database = Database(stack)
        ports = [f"--{name}-port={free_port()}" for name in ("grpc", "kafka")]
        ports += ["--http-port=0", "--schema-registry-port=0"]
        running("up", "--secure", "--brokers=1", f"--data={tmp_path / 'data'}", *ports)
        environment["OTTLA_PROFILE"] = str(tmp_path / "data/certs/admin.toml")
        environment["OTTLA_CONNECT_WORKER"] = f"http://127.0.0.1:{port}"
        running("connect", "up", "--heap=400m", f"--port={port}")
        require_tls(database, tmp_path / "data/certs")
        database.sql("CREATE DATABASE warehouse OWNER ann")
        database.sql("""CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1);
            ALTER TABLE users OWNER TO ann; GRANT CREATE ON DATABASE postgres TO ann""")
        server = database.address.replace("app@", "ann@").rpartition("/")[0]
        tls = "?sslmode=verify-full&sslrootcert=data/certs/ca.pem"
        addresses = ("--from", f"{server}/postgres{tls}", "--to", f"{server}/warehouse{tls}")

        assert "has loaded its topics" in connect("add", "shop", *addresses, "--wait")
        del environment["PGPASSWORD"]
        assert "public.users\t1\tequal" in connect("verify", "shop-load")

        with psycopg.connect(database.address, dbname="warehouse") as warehouse:
            warehouse.execute("ALTER TABLE users OWNER TO app")
        database.sql("INSERT INTO users VALUES (2)")
        wait_until(lambda: "shop-load\tsink\tfailing" in connect("list"), timeout_s=60)


def test_rest_port_needs_a_login_and_an_erasure_waits_for_a_paused_loader(task, tmp_path):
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
