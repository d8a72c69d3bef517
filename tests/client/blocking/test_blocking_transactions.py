"""Transactions without an event loop."""

from collections.abc import Iterator

import pytest

from ottla.client.blocking import Consumer, Producer
from ottla.model.errors import InvalidTransactionStateError
from ottla.model.ids import TopicPartition
from tests.client.served import ServedCluster

WEB = TopicPartition("web", 0)


@pytest.fixture
def served() -> Iterator[ServedCluster]:
    with ServedCluster() as cluster:
        yield cluster


def committed(served: ServedCluster) -> list[bytes | None]:
    return served.do(lambda cluster: cluster.topics["web"][0].committed_values())


def send_and_fail(producer: Producer) -> None:
    with producer.transaction():
        producer.send_and_wait("web", b"never")
        raise ZeroDivisionError


def test_transaction_is_committed_at_its_end_and_aborted_on_an_exception(
    served: ServedCluster,
) -> None:
    with Producer(served.bootstrap, transactional_id="bank") as producer:
        with producer.transaction():
            producer.send("web", b"x")
        with pytest.raises(ZeroDivisionError):
            send_and_fail(producer)
        with pytest.raises(InvalidTransactionStateError):
            producer.send("web", b"outside")
        producer.begin_transaction()
        producer.send("web", b"y")
        producer.commit_transaction()
        producer.begin_transaction()
        producer.send("web", b"never")
        producer.abort_transaction()

    assert committed(served) == [b"x", b"y"]


def test_offsets_are_committed_with_the_transaction(served: ServedCluster) -> None:
    with Producer(served.bootstrap) as source:
        source.send_and_wait("web", b"x")
    consumer = Consumer(
        "web",
        bootstrap_servers=served.bootstrap,
        group_id="g",
        enable_auto_commit=False,
        auto_offset_reset="earliest",
    )
    with Producer(served.bootstrap, transactional_id="bank") as producer, consumer:
        assert consumer.getone().value == b"x"
        with producer.transaction():
            producer.send_offsets_to_transaction({WEB: 1}, consumer.group_metadata())

        assert consumer.committed([WEB])[WEB].offset == 1
        assert consumer.seek_to_committed() == {WEB: 1}


def test_pause_keeps_an_open_transaction(served):
    with Producer(served.bootstrap, transactional_id="bank") as producer:
        producer.begin_transaction()
        producer.send_and_wait("web", b"before")
        producer.pause()
        producer.send("web", b"after")
        producer.commit_transaction()

    assert committed(served) == [b"before", b"after"]


def test_producer_that_pauses_between_transactions_commits_both(served):
    with Producer(served.bootstrap, transactional_id="bank") as producer:
        for value in (b"first", b"second"):
            with producer.transaction():
                assert producer.send_and_wait("web", value, partition=0).topic_partition == WEB
            producer.pause()

    assert committed(served) == [b"first", b"second"]
