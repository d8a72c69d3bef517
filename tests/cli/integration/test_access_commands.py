"""``ottla acl``, ``ottla user`` and ``ottla quota`` against a broker with rules."""

import json
from collections.abc import Iterator

import pytest

from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess
from tests.cli.integration.test_command_line import Shell as RawShell
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

SETTINGS = ("--set", "authorizer.enable=true", "--set", "super.users=User:ANONYMOUS")


class Shell(RawShell):
    """The same in text."""

    def text(self, *arguments: str) -> str:
        return self.output(*arguments).decode()

    def refusal(self, *arguments: str) -> tuple[int, str]:
        done = self.run(*arguments)
        return done.returncode, done.stderr.decode()


@pytest.fixture(scope="module")
def shell() -> Iterator[Shell]:
    with BrokerProcess(arguments=SETTINGS) as broker:
        yield Shell(broker)


def test_life_of_a_rule(shell: Shell) -> None:
    assert shell.text("acl", "add", "billing", "read", "--topic", "orders") == (
        "User:billing may read topic orders\n"
    )
    assert "a rule allows it" in shell.text(
        "acl", "test", "billing", "describe", "--topic", "orders"
    )
    (listed,) = json.loads(shell.text("acl", "list", "billing", "--json"))
    assert (listed["operation"], listed["name"]) == ("read", "orders")

    shell.text("acl", "remove", "billing", "--topic", "orders")

    status, said = shell.refusal("acl", "test", "billing", "read", "--topic", "orders")
    assert status == 1
    assert "no rule allows it" in said


def test_deny_rule_is_removed_only_with_a_yes(shell: Shell) -> None:
    shell.text("acl", "add", "intern", "read", "--topic", "salaries", "--deny")

    status, said = shell.refusal("acl", "remove", "intern")

    assert (status, "another rule may allow that" in said) == (1, True)
    assert "salaries" in shell.text("acl", "remove", "intern", "--yes")


def test_last_rule_that_closes_a_topic_is_removed_only_with_a_yes() -> None:
    everyone = ("--set", "allow.everyone.if.no.acl.found=true")
    with BrokerProcess(arguments=(*SETTINGS, *everyone)) as broker:
        shell = Shell(broker)
        for user in ("ann", "bob"):
            shell.text("acl", "add", user, "read", "--topic", "orders")
        shell.text("acl", "remove", "ann")

        status, said = shell.refusal("acl", "remove", "bob")

        assert (status, "topic orders would have no rule" in said) == (1, True)


def test_life_of_a_user(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTTLA_NEW_PASSWORD", "secret")
    shell.text("user", "add", "ann")
    shell.text("topic", "create", "diary")
    shell.text("acl", "add", "ann", "write", "--topic", "di", "--prefix")

    with Producer(shell.broker.grpc_address, username="ann", password="secret") as producer:
        assert producer.send("diary", b"x").result().offset == 0

    assert "ann" in shell.text("user", "list")
    shell.text("user", "remove", "ann", "--yes")
    assert "ann" not in shell.text("user", "list")


def test_rule_that_means_nothing_is_refused_with_what_there_is(shell: Shell) -> None:
    status, said = shell.refusal("acl", "add", "billing", "write", "--group", "g")

    assert status == 2
    assert "a group has no operation write" in said


def test_life_of_a_quota(shell: Shell) -> None:
    shell.text("quota", "set", "billing", "producer_byte_rate=1000000", "request_percentage=2.5")
    shell.text("quota", "set", "--topic-prefix", "shop.", "consumer_byte_rate=5000")
    shell.text("quota", "set", "--ip", "*", "connection_creation_rate=10")

    shell.text("quota", "remove", "billing", "request_percentage")

    assert json.loads(shell.text("quota", "list", "--json")) == [
        {"user": "billing", "producer_byte_rate": 1_000_000},
        {"topic_prefix": "shop.", "consumer_byte_rate": 5_000},
        {"ip": "", "connection_creation_rate": 10},
    ]


def test_quota_of_nobody_is_refused(shell: Shell) -> None:
    status, said = shell.refusal("quota", "set", "producer_byte_rate=1")

    assert status == 2
    assert "specify a user" in said


def test_changes_are_recorded_without_secrets(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OTTLA_NEW_PASSWORD", "nobody-may-read-this")
    shell.text("user", "add", "bob")
    shell.text("acl", "add", "bob", "read", "--topic", "orders")
    shell.text("quota", "set", "bob", "producer_byte_rate=5")

    written = shell.broker.stderr()

    assert "set a password for SCRAM-SHA-256: bob" in written
    assert "User:bob may read topic orders" in written
    assert "producer_byte_rate 5" in written
    assert "nobody-may-read-this" not in written


def test_password_is_read_from_a_pipe_without_a_terminal(shell: Shell) -> None:
    address = shell.broker.grpc_address

    done = run_ottla(
        "--bootstrap", address, "user", "add", "eve", input="a secret \n", start_new_session=True
    )

    assert "Warning" not in done.stderr
    with Admin(address, username="eve", password="a secret ") as admin:
        assert admin.describe_cluster()
