"""The unacknowledged records of all subscriptions of a broker share one budget."""

import pytest

from ottla.cluster.serving.subscribe.ledger import Ledger, LedgerBudget
from tests.cluster.serving.subscribe.test_subscriptions_between_brokers import (
    GROUP,
    QUEUE,
    Subscriber,
    publish,
)
from tests.simulation.small_cluster import running_cluster


def ledger_with(budget, offsets):
    ledger = Ledger(window=100, ack_timeout_ms=1_000, budget=budget)
    ledger.deliver(0, offsets, 0)
    return ledger


def test_consecutive_records_count_once():
    budget = LedgerBudget(10)
    ledger_with(budget, range(100))

    assert budget.room(1, list) == 9


def test_full_budget_delays_only_ledgers_with_more_than_an_equal_share():
    budget = LedgerBudget(10)
    ledgers = ledger_with(budget, range(0, 18, 2)), ledger_with(budget, [0])

    assert [budget.room(len(each.runs), list) for each in ledgers] == [0, 4]


@pytest.mark.parametrize("free", [Ledger.close, lambda ledger: ledger.settle(0, 5, 0)])
def test_waiting_subscription_is_woken_when_another_frees_its_runs(free):
    budget, woken = LedgerBudget(10), []
    _, other = (ledger_with(budget, range(0, 10, 2)) for _ in range(2))
    assert budget.room(5, lambda: woken.append(True)) == 0

    free(other)

    assert woken == [True]
    assert budget.room(5, list) == 5


@pytest.mark.slow
@pytest.mark.parametrize("request_", [GROUP, QUEUE], ids=["group", "queue"])
def test_subscriber_beyond_the_budget_gets_the_rest_after_it_acknowledges(request_):
    with running_cluster() as cluster:
        cluster.machines[0].process.broker.services.subscribe._shared.ledgers.runs_max = 2
        subscriber = Subscriber(cluster, 0, request_, acknowledges=False)
        cluster.wait(1_000)
        publish(cluster, b"x")
        cluster.wait(2_000)
        assert len(subscriber.records) == 2

        subscriber.acknowledge_all()

        cluster.until(lambda: len(subscriber.records) == 3, 5_000)
