"""The commands that warnings and ``ottla doctor`` recommend for connectors work."""

import json

import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.connect.fake_worker import FakeWorker


def test_warning_leads_to_a_snapshot_of_its_table(user):
    with FakeWorker() as worker:
        user.set_variable("OTTLA_CONNECT_WORKER", worker.url)
        worker.capture("shop")
        warning = {"warning lasting truncate public.a b": "table public.a b was truncated"}
        worker.offsets = [{"partition": {"ottla": "tables"}, "offset": warning}]

        listed = user.run("connect", "list")
        started = user.follow("connect/table_warnings.py", "connect snapshot", listed, "--no-wait")

        assert worker.configs["shop"]["ottla.snapshot.tables"] == "public.a b"
        assert "finished at" in user.follow("cli/connect/snapshot.py", "connect list", started)


@pytest.fixture
def broker():
    with BrokerProcess() as running:
        yield running


@pytest.mark.integration
def test_doctor_finds_a_missing_worker_and_a_failed_connector(user, broker, tmp_path):
    user.connect_to(broker.grpc_address)
    running = '{"state": "RUNNING"}'
    statuses = [
        ("status-connector-shop", running),
        ("status-connector-removed", running),
        ("status-task-removed-0", running),
        ("status-connector-removed", None),
        ("status-connector-junk", "["),
    ]
    file = tmp_path / "statuses"
    file.write_text("\n".join(json.dumps({"key": key, "value": value}) for key, value in statuses))
    user.run("produce", "connect-status", "--json", file)

    missing = user.run("doctor", status=1)
    assert "No Kafka Connect worker is running for connector shop:" in missing
    user.copy("health/connector_checks.py", "connect up", missing)

    with FakeWorker() as worker:
        user.set_variable("OTTLA_CONNECT_WORKER", worker.url)
        worker.capture("shop")
        worker.fail("shop", "a.B: no login")
        failed = user.run("doctor", status=1)

        assert "No Kafka Connect worker" not in failed
        assert "retained WAL" in user.follow(
            "health/connector_checks.py", "connect describe", failed
        )
