"""Advice on settings, certificates, starting brokers and connectors works."""

import socket
import ssl
from datetime import UTC, datetime, timedelta

import grpc
import pytest

from ottla.common.security.certificates import Authority
from ottla.common.security.tls import channel_credentials, client_context
from ottla.model.errors import InvalidConfigError
from ottla.testing.broker_process import BrokerDidNotStartError, BrokerProcess, free_port
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.tools.connect.plugin import PACKAGE
from ottla.tools.connect.postgres import DEBEZIUM_CLASS
from ottla.v1 import lags_pb2, lags_pb2_grpc
from tests.cli.test_certs_renew import days_left, write
from tests.integration.advice.user import eventually, page, read_until, running
from tests.tools.connect.fake_worker import FakeWorker

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]

ANY_PORTS = ("--ephemeral", "--grpc-port", "0", "--kafka-port", "0", "--http-port", "0")
DATABASE = "postgres://ann@127.0.0.1/store"


def test_unknown_settings_lead_to_the_list(user):
    searched = user.run("settings", "zzz", status=1)
    configured = user.run("broker", "--set", "zzz=1", status=1)

    assert "retention.ms" in user.follow("cli/settings.py", "settings", searched)
    assert "node.id" in user.follow("common/config/brokers/settings.py", "settings", configured)


# --- Starting brokers -----------------------------------------------------------------


def test_what_up_suggests_reaches_its_brokers(user):
    with running("up", "--brokers", "1", *ANY_PORTS) as up:
        summary = read_until(up, "Stop")
        assert "created" in user.follow("cli/server/run_broker.py", "topic create", summary)
    with running("up", *ANY_PORTS) as up:
        summary = read_until(up, "Stop")
        assert "created" in user.follow("cli/server/local_cluster.py", "topic create", summary)


def test_up_starts_the_missing_broker(user):
    port = free_port()
    user.connect_to(f"127.0.0.1:{port}")
    up = user.copy("client/metadata.py", "up", user.run("topic", "list", status=1))

    with BrokerProcess(subcommand=(*up, "--brokers", "1"), grpc_port=port):
        user.run("topic", "list")


def test_broker_accepts_the_setting_that_up_rejects(user, tmp_path):
    rejected = user.run("up", "--set", "node.id=7", status=1)
    command = user.copy("cli/server/local_cluster_plan.py", "broker", rejected)

    with BrokerProcess(
        subcommand=command, arguments=("--set", "node.id=7"), data_directory=tmp_path
    ) as broker:
        assert broker.ready_line["node_id"] == 7


def test_unreachable_advertised_address_is_replaced(user, tmp_path):
    wrong = ("--set", f"advertised.listeners=PLAINTEXT://127.0.0.1:{free_port()}")
    with BrokerProcess(subcommand=("broker",), arguments=wrong, data_directory=tmp_path) as broker:
        user.connect_to(broker.grpc_address)
        with user.resolving(
            "tools/health/machine_checks.py:_remedy_for", "broker --set", "cannot reach"
        ) as advice:
            *command, setting = advice.arguments()
            broker.stop()
            broker.subcommand = (*command, setting.partition("HOST")[0] + broker.kafka_address)
            broker.arguments = ()
            broker.start()


# --- Certificates ---------------------------------------------------------------------


def test_new_certificates_start_a_cluster_and_are_renewed(user, tmp_path):
    out = tmp_path / "certificates"
    created = user.run("certs", "create", "--out", out, "--brokers", "1", "--days", "2")
    up = user.copy("cli/certificates/create.py", "up --brokers --certs", created)

    with BrokerProcess(subcommand=up, kafka_name="SSL") as broker:
        user.connect_to(broker.grpc_address)
        assert user.follow("cli/certificates/create.py", "topic list", created) == ""
        user.set_variable("OTTLA_CERTS", str(out))

        with user.resolving(
            "tools/health/cluster_checks.py:check_certificates",
            "certs renew --out",
            "certificate of broker 0",
        ) as advice:
            advice.follow(DIR=out)


def expired_days_ago(days):
    return lambda: datetime.now(UTC) - timedelta(days=365 + days)


def write_for_loopback(out, *, now):
    """Write certificates for a broker and a client that are valid for a year from ``now``."""
    past = Authority.create("authority", days=3650, now=now)
    out.mkdir()
    for name, credential in (
        ("ca", past.credential),
        ("broker-0", past.issue("broker-0", hosts=["127.0.0.1", "localhost"], days=365)),
        ("client", past.issue("client", days=365)),
    ):
        (out / f"{name}.pem").write_bytes(credential.certificate)
        (out / f"{name}-key.pem").write_bytes(credential.key)


def files_of(out, name):
    return {
        "ca": out / "ca.pem",
        "certificate": out / f"{name}.pem",
        "key": out / f"{name}-key.pem",
    }


def test_certificate_that_a_client_reports_as_expired_is_renewed(user, tmp_path):
    def is_accepted():
        context = client_context(**files_of(out, "client"))
        with socket.create_connection(("127.0.0.1", broker.kafka_port), timeout=20) as plain:
            try:
                context.wrap_socket(plain, server_hostname="127.0.0.1").close()
            except ssl.SSLCertVerificationError:
                return False
        return True

    out = tmp_path / "certificates"
    write_for_loopback(out, now=expired_days_ago(1))
    with ClusterProcesses(size=1, certificates=out) as cluster:
        (broker,) = cluster.brokers
        assert not is_accepted()
        logged = eventually(lambda: "handshake_failed" in (text := broker.stderr()) and text)

        user.follow("common/security/handshake.py", "certs renew --out", logged, DIR=out)

        eventually(is_accepted)


def test_broker_that_calls_with_a_borrowed_certificate_gets_its_own(user, tmp_path):
    def rejection(name):
        """Call broker 0 as broker 1, with the certificate of ``name``."""
        credentials = channel_credentials(**files_of(tmp_path, name))
        with grpc.secure_channel(cluster.bootstrap, credentials) as channel:
            request = lags_pb2.MeasureLagsRequest(broker_id=1)
            try:
                lags_pb2_grpc.LagsStub(channel).MeasureLags(request, timeout=20)
            except grpc.RpcError as error:
                return error.details()
        return None

    user.run("certs", "create", "--out", tmp_path, "--brokers", "1")
    values = {"CA_DIR": tmp_path, "N": 2}
    with ClusterProcesses(size=1, certificates=tmp_path) as cluster:
        command = user.copy(
            "cluster/rpc/guard.py", "certs create --out --brokers", rejection("client"), **values
        )
        assert command == user.copy(
            "common/security/identity.py",
            "certs create --out --brokers",
            rejection("broker-0"),
            **values,
        )

        user.run(*command)

        assert rejection("broker-1") is None


def test_expiring_broker_certificate_in_the_status_is_renewed(user, tmp_path):
    write(tmp_path, Authority.create("authority", days=3650, now=expired_days_ago(-3)))
    kept = user.run("certs", "create", "--out", tmp_path, "--brokers", "1", "--client", "client")
    logged = user.copy("common/security/expiry.py", "certs renew --out", kept, DIR=tmp_path)
    out = tmp_path / "served"
    write_for_loopback(out, now=expired_days_ago(-3))
    with BrokerProcess(arguments=("--certs", str(out)), kafka_name="SSL") as broker:
        user.connect_to(broker.grpc_address)
        shown = user.at_terminal("cluster", "status", "--certs", str(out))

    user.run(*logged)
    user.follow("cli/cluster/status_output.py", "certs renew --out", shown, DIR=out)

    assert days_left(tmp_path, "broker-0") == days_left(out, "broker-0") == 365


def test_expired_authority_is_renewed(user, tmp_path):
    past = Authority.create("authority", days=365, now=expired_days_ago(1))
    write(tmp_path, past)
    with pytest.raises(InvalidConfigError) as unsigned:
        Authority.load(past.credential).issue("client", days=1)
    files = [f"--ssl-{what}-location={tmp_path}/{name}.pem" for what, name in (
        ("ca", "ca"), ("certificate", "broker-0"), ("key", "broker-0-key")
    )]  # fmt: skip
    user.connect_to(f"127.0.0.1:{free_port()}")
    unconnected = user.run("topic", "list", *files, status=1)
    uncreated = user.run("certs", "create", "--out", tmp_path, status=1)

    command = user.copy("cli/certificates/create.py", "certs renew --out", uncreated)
    others = (
        user.copy(
            "common/security/certificates.py",
            "certs renew --out",
            str(unsigned.value),
            DIR=tmp_path,
        ),
        user.copy("client/tls_files.py", "certs renew --out", unconnected, DIR=tmp_path),
    )
    assert others == (command, command)
    user.run(*command)

    user.run("certs", "create", "--out", tmp_path)
    assert days_left(tmp_path, "broker-0") == 365


def test_certificates_without_their_authority_are_created_anew(user, tmp_path):
    user.run("certs", "create", "--out", tmp_path)
    (tmp_path / "ca-key.pem").unlink()
    rejected = user.run("certs", "renew", "--out", tmp_path, status=1)

    user.follow(
        "cli/certificates/create.py", "certs create --out", rejected, NEW_DIR=tmp_path / "new"
    )

    assert days_left(tmp_path / "new", "broker-0") == 365


def test_open_broker_gets_certificates_and_then_its_host(user, tmp_path):
    port = free_port()
    with BrokerProcess(arguments=("--set", f"listeners=PLAINTEXT://0.0.0.0:{port}")) as broker:
        warning = broker.stderr()
    user.follow("cli/server/run_broker.py", "certs create", warning, "--out", tmp_path)
    advertised = ("--set", f"advertised.listeners=SSL://127.0.0.2:{port}")
    broker = BrokerProcess(arguments=("--certs", str(tmp_path), *advertised), kafka_name="SSL")
    with pytest.raises(BrokerDidNotStartError) as rejected:
        broker.start()

    user.follow(
        "common/security/certificate_checks.py",
        "certs create --out --host --replace",
        str(rejected.value),
        DIR=tmp_path,
    )

    with broker:
        assert broker.ready_line["status"] == "ready"


# --- Connectors -----------------------------------------------------------------------


def test_connector_is_listed_resumed_and_removed(user):
    with FakeWorker() as worker:
        user.set_variable("OTTLA_CONNECT_WORKER", worker.url)
        worker.configs["shop"] = {"connector.class": DEBEZIUM_CLASS}
        worker.states["shop"] = "RUNNING"
        unknown = user.run("connect", "describe", "shpo", status=1)
        assert "shop" in user.follow("tools/connect/worker_client.py", "connect list", unknown)

        user.follow("cli/connect/run.py", "connect resume", user.run("connect", "pause", "shop"))
        assert worker.states["shop"] == "RUNNING"

        exists = user.run("connect", "add", "shop", "--from", DATABASE, status=1)
        user.follow("cli/connect/run.py", "connect remove", exists, "--yes")
        assert worker.configs == {}


def test_missing_broker_and_worker_are_started(user, fake_java):
    kafka_port, port = free_port(), free_port()
    url, where = f"http://127.0.0.1:{port}", ("--kafka", f"127.0.0.1:{kafka_port}", "--port", port)
    up = user.copy("cli/connect/up.py", "up", user.run("connect", "up", *where, status=1))
    no_worker = user.run("connect", "list", "--worker", url, status=1)
    add = ("connect", "add", "old", "--from", DATABASE, "--worker")
    with BrokerProcess(
        subcommand=(*up, "--brokers", "1"),
        kafka_port=kafka_port,
        arguments=("--set", f"http.console.connect.worker={url}"),
    ) as broker:
        with FakeWorker(port) as old:
            empty = page(broker, "/connectors")
            example = {"NAME": "first", "postgres://USER@HOST/DATABASE": DATABASE}
            user.follow(
                "tools/console/templates/connectors.html",
                "connect add --from",
                empty,
                "--worker",
                url,
                **example,
            )
            old.invalid = f"no class whose name matches {PACKAGE}.Source"
            no_plugin = user.run(*add, url, status=1)
        command = user.copy("tools/connect/worker_client.py", "connect up", no_worker)
        assert command == user.copy("cli/connect/run.py", "connect up", no_plugin)
        assert command == user.copy(
            "tools/console/templates/connectors.html", "connect up", page(broker, "/connectors")
        )

        with running(*command, *where) as worker:
            summary = read_until(worker, "Stop")
            added = user.follow(
                "cli/connect/up.py", "connect add --from", summary, **example, shop="new"
            )

    assert "new is running" in added
