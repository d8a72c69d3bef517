"""``ottla transaction`` shows what is open, marks what hangs, and aborts it."""

import json
from contextlib import suppress

import pytest

from ottla.cli.arguments import Beginning
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.main import run
from ottla.cli.records.consume_run import Reading, run_reading
from ottla.cli.records.format import values_writer
from ottla.cli.transaction import run as work
from ottla.client.admin.transactions import TransactionDescription
from ottla.client.blocking import Producer
from ottla.client.errors import RecordsFailedError
from ottla.model.errors import ProducerFencedError
from tests.client.served import ServedCluster


@pytest.fixture
def served():
    with ServedCluster() as cluster:
        yield cluster


@pytest.fixture
def connection(served):
    return Connection(bootstrap=served.bootstrap)


@pytest.fixture
def producer(served):
    producer = Producer(served.bootstrap, transactional_id="bank")
    with suppress(RecordsFailedError), producer:  # the transaction may still be open
        producer.begin_transaction()
        producer.send_and_wait("web", b"x")
        yield producer


def described(**fields):
    return TransactionDescription(
        **{
            "transactional_id": "bank",
            "producer_id": 1,
            "producer_epoch": 0,
            "state": "Ongoing",
            "timeout_ms": 60_000,
            "started_at_ms": 1_000_000,
            "partitions": [],
        }
        | fields
    )


def test_open_transaction_is_listed(connection, producer, capsys):
    work.list_(connection, states=(), only_hanging=False, as_json=True)

    (listed,) = json.loads(capsys.readouterr().out)
    assert (listed["transactional_id"], listed["state"]) == ("bank", "Ongoing")
    assert listed["hanging"] is False


def test_transaction_is_hanging_when_its_time_is_long_over():
    assert not described().is_hanging(1_060_000)
    assert described().is_hanging(1_080_000)
    assert not described(started_at_ms=None).is_hanging(9_999_999)


def test_hanging_transaction_is_marked():
    assert work._open_for(described(), 1_030_000) == "30 s"
    assert work._open_for(described(), 11_800_000) == "3 h, HANGING"
    assert work._open_for(described(started_at_ms=None), 11_800_000) == ""


def test_only_hanging_transactions_are_listed_if_that_is_asked_for(connection, producer, capsys):
    work.list_(connection, states=(), only_hanging=True, as_json=True)

    assert json.loads(capsys.readouterr().out) == []


def test_description_names_what_takes_part(connection, producer, capsys):
    work.describe(connection, ["bank"], as_json=False)

    shown = capsys.readouterr().out
    assert "Ongoing" in shown
    assert "web 0" in shown


def test_aborted_transaction_fences_its_producer(connection, producer, served, capsys):
    work.abort(connection, ["bank"], yes=True, as_json=False)

    assert "bank" in capsys.readouterr().out
    assert served.do(lambda cluster: cluster.topics["web"][0].open_transactions) == {}
    with pytest.raises(ProducerFencedError):
        producer.commit_transaction()


@pytest.mark.extended
@pytest.mark.parametrize(("options", "output"), [({}, b""), ({"read_uncommitted": True}, b"x\n")])
def test_consume_prints_an_open_transaction_only_on_request(
    connection, producer, capfdbinary, options, output
):
    reading = Reading(
        topic="web",
        partition=None,
        start=Beginning(),
        follow=False,
        records_max=None,
        write=values_writer,
        **options,
    )
    run_reading(reading, connection)

    printed = capfdbinary.readouterr()
    assert printed.out == output
    assert (b"an open transaction hides" in printed.err) is not bool(output)


def test_unknown_id_is_an_error(connection):
    with pytest.raises(CommandError, match="nobody"):
        work.describe(connection, ["nobody"], as_json=False)


def test_list_and_describe_print_json(served, producer, capsys):
    def printed(*arguments):
        assert run(["--bootstrap", served.bootstrap, "transaction", *arguments, "--json"]) == 0
        (document,) = json.loads(capsys.readouterr().out)
        return document

    listed, whole = printed("list"), printed("describe", "bank")

    assert (listed["transactional_id"], listed["state"]) == ("bank", whole["state"])
    assert ([each["topic"] for each in whole["partitions"]], whole["hanging"]) == (["web"], False)
