"""By the page's steps for MirrorMaker, no group skips a record and no old value wins."""

from contextlib import ExitStack, closing

import pytest

from compat import targets
from ottla.testing.broker_process import BrokerProcess
from tests.checks.migration.applications import PATIENCE_S, Cluster, Reader, eventually
from tests.checks.migration.terminal import Terminal, on_page

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


@pytest.fixture
def clusters(tmp_path, installed, connect):
    """Return Apache Kafka, Ottla, a terminal with a worker, and Ottla's broker."""
    installed("java-clients")
    with ExitStack() as stack:
        old = Cluster(stack.enter_context(targets.kafka(targets.Shape(), tmp_path)).bootstrap)
        broker = stack.enter_context(BrokerProcess(start_timeout_s=PATIENCE_S))
        environment = {
            "OTTLA_BOOTSTRAP": broker.grpc_address,
            "OTTLA_KAFKA_BOOTSTRAP": broker.kafka_address,
        }
        terminal = stack.enter_context(closing(Terminal(tmp_path, old, environment)))
        terminal.start_worker(on_page("connect up"))
        yield old, Cluster(broker.kafka_address), terminal, broker


def test_wait_holds_back_a_group_and_a_producer_until_they_can_move(clusters):
    old, new, terminal, broker = clusters
    old.create("orders")
    old.write("orders", range(60))
    old.commit("billing", "orders", 10)
    old.trim("orders", 20)  # MirrorMaker translates no offset before its first record
    slow = old.producer({"transactional.id": "slow", "transaction.timeout.ms": 600_000})
    slow.init_transactions(PATIENCE_S)
    slow.begin_transaction()
    slow.produce("orders", "aborted")
    assert slow.flush(PATIENCE_S) == 0
    old.write("orders", ["ann"], value="old address")
    terminal.run(on_page("add copy "))
    terminal.run(on_page("add copy-groups"))
    eventually(lambda: len(new.records("orders")) == 40, "the copy")

    assert "group billing" in terminal.run("ottla connect list")
    blocked = terminal.run(f"{on_page('wait copy-groups')} --timeout 0", status=1)
    terminal.run(f"""{blocked.split("'")[1]} --yes""")
    broker.pause()  # To a client, a long election looks the same.
    try:
        waiting = terminal.start(on_page("wait copy-groups"))
        terminal.wait_for_output(waiting, "waiting: cannot read the offsets")
    finally:
        broker.resume()
    assert waiting.wait(2 * PATIENCE_S) == 0, terminal.transcript.read_text()
    billing = Reader(new, "billing", "orders")

    assert "open transaction" in terminal.run(f"{on_page('wait copy ')} --timeout 0", status=1)
    slow.abort_transaction(PATIENCE_S)
    terminal.run(on_page("wait copy "))
    new.write("orders", ["ann"], value="new address")
    terminal.run(on_page("remove copy") + " --yes")
    terminal.run(on_page("remove copy-groups") + " --yes")

    records = new.records("orders")
    values = [value for key, value, *_ in records.values() if key == b"ann"]
    assert values == [b"old address", b"new address"]
    eventually(lambda: billing.read == records.keys(), "billing")
    billing.stop()
