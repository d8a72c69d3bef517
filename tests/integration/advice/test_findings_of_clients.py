"""The advice of ``ottla doctor`` on settings, groups, queues and rules ends each finding."""

import signal
import time
from contextlib import ExitStack, suppress

import pytest

from ottla.client import ConfigChange, ConfigOperation, ConfigResource, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer, Worker
from ottla.model.errors import ProducerFencedError
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.replacing import replace
from tests.integration.advice.test_one_broker import new_broker
from tests.integration.advice.user import eventually, running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]

HOUR_MS = 3_600_000


@pytest.fixture(scope="module")
def shared():
    with new_broker() as broker:
        yield broker


@pytest.fixture
def address(user, shared):
    user.connect_to(shared.grpc_address)
    return shared.grpc_address


def send(address, topic, *, age_ms=0):
    with Producer(address) as producer:
        producer.send_and_wait(topic, b"x", timestamp_ms=int(time.time() * 1000) - age_ms)


def test_segments_are_shortened_to_fit_the_retention(user, address):
    user.run("topic", "create", "--config", f"retention.ms={HOUR_MS}", "--", "-short")
    send(address, "-short")

    with user.resolving(
        "tools/health/cluster_checks.py:check_retention", "topic alter --config", "(segment.ms)"
    ) as advice:
        assert "loses its records soon after they are 1 h old" in advice.remedy
        advice.follow()


def test_segments_are_made_smaller_than_the_retention(user, address):
    user.run("topic", "create", "small", "--config", "retention.bytes=10000000")
    send(address, "small")

    with user.resolving(
        "tools/health/settings_checks.py:check_retained_sizes",
        "topic alter --config",
        "(segment.bytes)",
    ) as advice:
        advice.follow()


def test_group_without_members_is_shown_and_catches_up(user, address):
    send(address, "old", age_ms=HOUR_MS)
    user.run("group", "reset-offsets", "late", "--topic", "old", "--to-earliest", "--yes")

    with user.resolving(
        "tools/health/client_checks.py:check_backlogs",
        "group lag",
        "without members",
        changes={"late"},
    ) as advice:
        assert "old" in advice.follow()
        user.run("consume", "old", "--group", "late", "--max", 1)


def test_missed_records_are_shown_until_a_reset(user, address):
    send(address, "brief")
    user.run("group", "reset-offsets", "absent", "--topic", "brief", "--to-earliest", "--yes")
    with Admin(address) as admin:
        admin.delete_records({TopicPartition("brief", 0): 1})

    with user.resolving(
        "tools/health/client_checks.py:check_missed_records",
        "group lag",
        "missed up to 1 record",
        changes={"absent"},
    ) as advice:
        assert "brief" in advice.follow()
        assert "up to 1 record" in user.run("group", "describe", "absent")
        user.run("group", "reset-offsets", "absent", "--to-earliest", "--yes")


def test_group_that_commits_nothing_is_shown_and_commits(user, address):
    send(address, "poison", age_ms=HOUR_MS)
    options = {"auto_offset_reset": "earliest", "enable_auto_commit": False}
    with (
        Consumer("poison", bootstrap_servers=address, group_id="stuck", **options) as consumer,
        user.resolving(
            "tools/health/client_checks.py:check_backlogs", "group lag", "has committed nothing"
        ) as advice,
    ):
        assert "poison" in advice.follow()
        consumer.commit({TopicPartition("poison", 0): 1})


def test_idle_member_is_shown_and_stopped(user, address):
    user.run("topic", "create", "narrow", "--partitions", "1")
    with (
        Consumer("narrow", bootstrap_servers=address, group_id="crowd"),
        Consumer("narrow", bootstrap_servers=address, group_id="crowd") as second,
        user.resolving(
            "tools/health/client_checks.py:check_groups", "group describe", "no partition to read"
        ) as advice,
    ):
        assert "nothing" in advice.follow()
        second.stop()


def test_member_that_holds_up_a_rebalance_is_shown_and_resumed(user, address):
    user.run("topic", "create", "wide", "--partitions", 2)
    with running("consume", "wide", "--group", "slow") as first, ExitStack() as stack:
        eventually(lambda: "wide" in user.run("group", "describe", "slow", status=None))
        held = user.holdings()
        first.send_signal(signal.SIGSTOP)
        stack.callback(first.send_signal, signal.SIGCONT)
        stack.enter_context(running("consume", "wide", "--group", "slow"))

        with user.resolving(
            "tools/health/client_checks.py:check_groups", "group describe", "rebalancing", held=held
        ) as advice:
            assert "Reconciling" in advice.follow()
            first.send_signal(signal.SIGCONT)


def test_hanging_transaction_is_aborted(user, address):
    def begun_long_ago(facts):
        old = (replace(each, started_at_ms=facts.now_ms - HOUR_MS) for each in facts.transactions)
        return replace(facts, transactions=tuple(old))

    producer = Producer(address, transactional_id="pay")
    with suppress(ProducerFencedError), producer:  # raised when it stops
        with producer.transaction():
            producer.send("payments", b"committed")
        producer.begin_transaction()
        producer.send_and_wait("payments", b"open")

        with user.resolving(
            "tools/health/client_checks.py:check_transactions",
            "transaction abort",
            "Transaction pay",
            change=begun_long_ago,
        ) as advice:
            assert "discards its records" in advice.remedy
            advice.follow("--yes")

    assert user.run("consume", "payments", "--from-beginning") == "committed\n"


def work_off(address, queue, handler=lambda *_: None):
    with Worker(queue, handler, bootstrap_servers=address), Admin(address) as admin:
        eventually(lambda: not admin.describe_queue(queue).unfinished)


def test_waiting_jobs_are_shown_and_worked_off(user, address):
    user.run("queue", "create", "waiting")
    send(address, "waiting", age_ms=HOUR_MS)

    with user.resolving(
        "tools/health/client_checks.py:check_queues",
        "queue describe",
        "Queue waiting has 1 waiting record",
        changes={"waiting"},
    ) as advice:
        assert "waiting\t1" in advice.follow()
        work_off(address, "waiting")


def reject(_, job):
    job.reject("no address")


def test_dead_letters_are_shown_and_resent(user, address):
    user.run("queue", "create", "mail")
    send(address, "mail")
    work_off(address, "mail", reject)

    with user.resolving(
        "tools/health/client_checks.py:check_queues",
        "queue dead-letters",
        "Queue mail has 1 dead letter",
        changes={"mail", "dlq.mail"},
    ) as advice:
        assert "no address" in advice.follow()
        user.run("queue", "resend", "mail", "--all")

    assert "waiting\t1" in user.run("queue", "describe", "mail")


def test_dead_letters_of_a_consumer_group_are_shown_and_discarded(user, address):
    user.run("topic", "create", "visits")
    send(address, "visits")
    options = {"group_id": "stats", "value_type": dict, "dead_letter_topic": "dlq.stats"}
    with Consumer("visits", bootstrap_servers=address, **options) as consumer:
        eventually(
            lambda: consumer.getmany(timeout_ms=100) or "dlq.stats" in user.run("topic", "list")
        )
        consumer.commit()

    with user.resolving(
        "tools/health/client_checks.py:check_dead_letters",
        "queue dead-letters",
        "Group stats has 1 dead letter",
        changes={"dlq.stats"},
    ) as advice:
        assert "visits-" in advice.follow()
        user.run("queue", "discard", "stats", "--all", "--yes")


def test_dead_letters_without_their_topic_are_shown_and_written(user, address):
    user.run("queue", "create", "orphan")
    user.run("topic", "delete", "dlq.orphan", "--yes")
    send(address, "orphan")
    with (
        Worker("orphan", reject, bootstrap_servers=address, allow_auto_create_topics=False),
        user.resolving(
            "tools/health/client_checks.py:check_queues",
            "queue describe",
            "Queue orphan cannot write",
            changes={"orphan"},
        ) as advice,
    ):
        assert "cannot be written" in advice.follow()
        user.run("queue", "create", "orphan")

    assert "no address" in user.run("queue", "dead-letters", "orphan")


def test_queue_of_an_earlier_version_is_protected_from_retention(user, address):
    user.run("queue", "create", "earlier")
    send(address, "earlier")
    with Admin(address) as admin:
        unset = ConfigChange(KEEP_UNFINISHED, operation=ConfigOperation.DELETE)
        admin.alter_configs({ConfigResource.group("earlier"): [unset]})

    with user.resolving(
        "tools/health/client_checks.py:check_queues",
        "queue alter --config",
        "Retention deletes the records of queue earlier",
    ) as advice:
        advice.follow()


def test_rules_and_quotas_that_cannot_match_are_listed_and_removed(user, address):
    user.run("acl", "add", "ann*", "read", "--topic", "unused", "--force")
    user.run("acl", "add", "bob*", "read", "--topic", "unused", "--deny", "--force")
    user.run("quota", "set", "ann*", "producer_byte_rate=1000", "--force")

    with user.resolving(
        "tools/health/access_checks.py:check_unmatchable", "acl list", "allow rule"
    ) as advice:
        assert "cannot match" in advice.follow()
        user.run("acl", "remove", "ann*")
    with user.resolving(
        "tools/health/access_checks.py:check_unmatchable", "acl list", "deny rule"
    ) as advice:
        assert "cannot match" in advice.follow()
        user.run("acl", "remove", "bob*", "--yes")
    with user.resolving(
        "tools/health/access_checks.py:check_unmatchable", "quota list", "quota cannot match"
    ) as advice:
        assert "cannot match" in advice.follow()
        user.run("quota", "remove", "ann*", "producer_byte_rate")
