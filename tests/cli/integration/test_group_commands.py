"""``ottla group`` shows and resets the groups of a real broker, of either kind."""

import json
import subprocess
import sys
from collections.abc import Iterator

import confluent_kafka
import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.cli.integration.test_command_line import Shell
from tests.integration.groups.test_groups import produce
from tests.support.group_members import Confluent, Crew, shared, wait_until
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

EXAMPLE = ROOT / "examples" / "group.py"


@pytest.fixture(scope="module")
def shell() -> Iterator[Shell]:
    """A shell and a broker that the tests of this file share; each has topics of its own."""
    settings = ["--set", "num.partitions=4", "--set", "group.consumer.heartbeat.interval.ms=200"]
    with BrokerProcess(arguments=settings) as broker:
        yield Shell(broker)


@pytest.fixture
def crew() -> Iterator[Crew]:
    crew = Crew()
    yield crew
    crew.disband()


def fill(shell: Shell, topic: str, count: int) -> None:
    producer = confluent_kafka.Producer({"bootstrap.servers": shell.broker.kafka_address})
    produce(producer, topic, count)


def test_classic_group_forms_rebalances_and_ends(shell: Shell, crew: Crew) -> None:
    fill(shell, "invoices", 40)
    member = crew.add(lambda: Confluent(shell.broker.kafka_address, "billing", "invoices"))
    wait_until(lambda: shared(4, member), member)

    (described,) = json.loads(shell.output("group", "describe", "billing", "--json"))
    (only,) = described["members"]
    assert (described["type"], described["state"]) == ("classic", "Stable")
    assert [each["partition"] for each in only["assignment"]] == [0, 1, 2, 3]
    table = shell.output("group", "describe", "billing").decode()
    assert "invoices 0-3" in table

    refused = shell.run("group", "reset-offsets", "billing", "--to-latest", "--yes")
    assert refused.returncode == 1
    assert b"active member" in refused.stderr
    crew.disband()

    reset = ("group", "reset-offsets", "billing", "--topic", "invoices", "--to-offset", "3")
    planned = shell.output(*reset, "--dry-run", "--json")
    assert {each["new"] for each in json.loads(planned)} == {3}
    before = json.loads(shell.output("group", "lag", "billing", "--json"))
    assert 3 not in [each["committed"] for each in before]
    shell.output(*reset, "--yes")
    lags = json.loads(shell.output("group", "lag", "billing", "--json"))
    assert [each["committed"] for each in lags] == [3, 3, 3, 3]
    assert sum(each["lag"] for each in lags) == 40 - 4 * 3

    assert b"billing" in shell.output("group", "list")
    shell.output("group", "delete", "billing", "--yes")
    assert b"billing" not in shell.output("group", "list")


def test_consume_as_a_member_goes_on_where_the_group_was(shell: Shell) -> None:
    fill(shell, "news", 30)
    member = ("consume", "news", "--group", "readers", "--from-beginning", "--format", "%p:%o")
    first = shell.output(*member, "--max", "10").split()
    second = shell.output(*member, "--max", "20").split()

    assert len({*first, *second}) == 30
    (row,) = [
        each
        for each in json.loads(shell.output("group", "lag", "--json"))
        if each["group"] == "readers"
    ]
    assert (row["partitions"], row["lag"]) == (4, 0)


def test_offsets_of_one_topic_are_deleted_and_the_others_stay(shell: Shell) -> None:
    for topic in ("kept", "left"):
        fill(shell, topic, 4)
        shell.output("group", "reset-offsets", "moved", "--topic", topic, "--to-earliest", "--yes")

    shell.output("group", "delete-offsets", "moved", "--topic", "left", "--yes")

    lags = json.loads(shell.output("group", "lag", "moved", "--json"))
    assert {each["topic"] for each in lags} == {"kept"}
    again = shell.run("group", "delete-offsets", "moved", "--topic", "left")
    assert (again.returncode, b"its topics are: kept" in again.stderr) == (1, True)


def test_example_sees_every_order(shell: Shell) -> None:
    topic_is_new = subprocess.run(
        [sys.executable, str(EXAMPLE), shell.broker.grpc_address],
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
        env={},
    )

    assert topic_is_new.returncode == 0, topic_is_new.stderr
    assert "second leaves after" in topic_is_new.stdout
    assert "40 of 40 orders were seen" in topic_is_new.stdout
