"""The commands that warnings and ``ottla doctor`` recommend for connectors work."""

import json
from contextlib import ExitStack

import pytest

from ottla.testing.broker_process import BrokerProcess, free_port
from tests.integration.advice.user import read_until, running
from tests.tools.connect.fake_worker import FakeWorker


def test_snapshot_that_is_not_awaited_is_found_in_the_list(user):
    with FakeWorker() as worker:
        user.set_variable("OTTLA_CONNECT_WORKER", worker.url)
        worker.capture("shop")

        started = user.run("connect", "snapshot", "shop", "--table", "a b", "--no-wait")

        assert worker.configs["shop"]["ottla.snapshot.tables"] == "public.a b"
        assert "finished at" in user.follow("cli/connect/snapshot.py", "connect list", started)


@pytest.fixture
def broker():
    with BrokerProcess() as running:
        yield running


@pytest.mark.integration
@pytest.mark.slow
@pytest.mark.timeout(120)
def test_missing_worker_is_started(user, broker, tmp_path, fake_java):
    user.connect_to(broker.grpc_address)
    started = '{"state": "RUNNING"}'
    statuses = [
        ("status-connector-shop", started),
        ("status-connector-removed", started),
        ("status-task-removed-0", started),
        ("status-connector-removed", None),
        ("status-connector-junk", "["),
    ]
    file = tmp_path / "statuses"
    file.write_text("\n".join(json.dumps({"key": key, "value": value}) for key, value in statuses))
    user.run("produce", "connect-status", "--json", file)

    port = free_port()
    user.set_variable("OTTLA_CONNECT_WORKER", f"http://127.0.0.1:{port}")

    with (
        ExitStack() as stack,
        user.resolving(
            "tools/health/connector_checks.py:check_worker",
            "connect up",
            "No Kafka Connect worker is running for connector shop:",
        ) as advice,
    ):
        where = ("--kafka", broker.kafka_address, "--port", port)
        read_until(stack.enter_context(running(*advice.arguments(), *where)), "Stop")


@pytest.mark.integration
@pytest.mark.slow
def test_failed_connector_is_described_and_restarted(user, broker):
    user.connect_to(broker.grpc_address)
    with FakeWorker() as worker:
        user.set_variable("OTTLA_CONNECT_WORKER", worker.url)
        worker.capture("shop")
        worker.fail("shop", "a.B: no login")

        with user.resolving(
            "tools/health/connector_checks.py:_described",
            "connect describe",
            "Connector shop has failed",
        ) as advice:
            assert "no login" in advice.follow()
            user.run("connect", "restart", "shop")


@pytest.mark.integration
@pytest.mark.slow
def test_dead_letters_of_a_loader_are_shown_and_resent(user, broker):
    user.connect_to(broker.grpc_address)
    with FakeWorker() as worker:
        user.set_variable("OTTLA_CONNECT_WORKER", worker.url)
        worker.add_loader("events")
        place = {"id": 1, "topic": "t", "partition": 0, "offset": 4, "failed_at_ms": 0}
        worker.letters = [place | {"reason": "it is not JSON", "key": None, "value": "eA=="}]
        worker.loads = {"dead_letters": 1}

        with user.resolving(
            "tools/health/connector_checks.py:check_connectors",
            "connect dead-letters",
            "Connector events has 1 dead letter",
        ) as advice:
            assert "it is not JSON" in advice.follow()
            user.run("connect", "resend", "events", "--all")


@pytest.mark.integration
@pytest.mark.slow
def test_group_without_a_translated_offset_is_reset_to_the_beginning(user, broker):
    user.connect_to(broker.grpc_address)
    user.run("topic", "create", "users", "--partitions", "2")
    with FakeWorker() as worker:
        user.set_variable("OTTLA_CONNECT_WORKER", worker.url)
        user.run("connect", "add", "groups", "--from", "kafka://127.0.0.1:1", "--group", ".*")
        where = {"group": "billing", "topic": "users", "partition": 1}
        worker.positions = [[{**where, "offset": 40, "translated": None, "has_members": False}]]

        blocked = user.run("connect", "wait", "groups", "--timeout", "0", status=1)
        user.follow(
            "tools/connect/positions.py",
            "group reset-offsets --to-earliest --topic",
            blocked,
            "--yes",
        )

    assert "users" in user.run("group", "lag", "billing")
