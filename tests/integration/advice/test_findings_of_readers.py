"""The advice of ``ottla doctor`` on what keeps records from their readers ends each finding."""

import pytest

from ottla.client.blocking import Admin, Producer
from ottla.model.replacing import replace
from tests.integration.advice.test_findings_of_clients import HOUR_MS, send
from tests.integration.advice.test_one_broker import new_broker

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]


@pytest.fixture
def address(user):
    with new_broker() as broker:
        user.connect_to(broker.grpc_address)
        yield broker.grpc_address


def test_long_transaction_is_shown_and_ended(user, address):
    def begun_minutes_ago(facts):
        began_ms = facts.now_ms - HOUR_MS // 5
        old = (replace(it, started_at_ms=began_ms, timeout_ms=HOUR_MS) for it in facts.transactions)
        return replace(facts, transactions=tuple(old))

    with Producer(address, transactional_id="export") as producer:
        producer.begin_transaction()
        producer.send_and_wait("exports", b"open")

        with user.resolving(
            "tools/health/client_checks.py:_long_open",
            "transaction describe",
            "Transaction export",
            change=begun_minutes_ago,
        ) as advice:
            assert "exports" in advice.follow()
            producer.commit_transaction()


def test_transaction_that_blocks_jobs_is_shown_and_ended(user, address):
    user.run("queue", "create", "held", "--partitions", 1)
    held = user.holdings()
    with Producer(address, transactional_id="till") as producer:
        producer.begin_transaction()
        producer.send_and_wait("held", b"open")
        send(address, "held")

        with user.resolving(
            "tools/health/client_checks.py:_waiting",
            "transaction describe",
            "Queue held has 1 blocked job",
            held=held,
            changes={"held"},
        ) as advice:
            assert "held" in advice.follow()
            producer.commit_transaction()


def test_queue_without_its_topic_is_created_again(user, address):
    user.run("queue", "create", "orphan")
    with Admin(address) as admin:
        admin.delete_topics(["orphan"])

    with user.resolving(
        "tools/health/client_checks.py:check_queues", "queue create", "The topic of queue orphan"
    ) as advice:
        advice.follow()
