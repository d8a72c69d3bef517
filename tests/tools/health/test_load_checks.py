"""``ottla doctor`` tells a busy broker from a dead one, and finds replicas that share a machine."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.cli.doctor.bundle import write_bundle
from ottla.cli.doctor.run import report
from ottla.client.addresses import Address
from ottla.model.load import BrokerLoad, ClientCost
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from ottla.tools.health.finding import Severity
from tests.support.virtual_time import in_virtual_time
from tests.tools.health.test_checks import BROKERS, SOUND, answered, only

SHOP = ClientCost(principal="User:ann", client_id="shop\n", host="10.9.9.9", hosts=3, share=0.6)
FULL = BrokerLoad(busy_share=1, live_wait_ms=40, clients=(SHOP,))
SATURATED = replace(SOUND, loads={0: FULL, 1: BrokerLoad(busy_share=0.5)})


def test_saturated_broker_is_reported_with_its_costliest_clients():
    found = only(SATURATED)

    assert found.problem.startswith("Broker 0 is saturated")
    assert r"'shop\n' (User:ann at 10.9.9.9 and 2 other hosts) 60.0%" in found.problem
    assert "add brokers" in found.remedy


def test_saturation_alone_does_not_fail_a_script():
    assert only(SATURATED).severity is Severity.NOTE


def test_broker_on_a_shared_core_needs_a_core_and_not_more_brokers():
    remedy = only(replace(SOUND, loads={0: replace(FULL, cpu_wait_share=0.6)})).remedy

    assert "a core of its own" in remedy
    assert "add brokers" not in remedy


@pytest.mark.parametrize("is_fenced", [False, True])
@pytest.mark.parametrize("loads", [{0: FULL}, {}], ids=["saturated", "silent"])
def test_restart_is_not_advised_for_a_broker_that_may_be_busy(is_fenced, loads):
    brokers = (replace(BROKERS[0], is_fenced=is_fenced), *BROKERS[1:])
    facts = replace(
        SOUND,
        cluster=replace(SOUND.cluster, brokers=brokers),
        answers={each: SOUND.answers[each] for each in (1, 2)},
        endpoints=(replace(SOUND.endpoints[0], failure="no response"),),
        loads=loads,
    )

    assert "restart" not in " ".join(report(facts, examine(facts))).lower()


@in_virtual_time
async def test_broker_that_is_too_busy_to_list_its_replicas_still_counts_as_responding():
    async def describe_broker(broker_id, *, with_partitions=True):
        await asyncio.sleep(60 * with_partitions)
        return answered(broker_id).broker

    collector = Collector(SimpleNamespace(describe_broker=describe_broker))

    assert list(await collector._brokers(SOUND.cluster)) == [0, 1, 2]


def test_bundle_has_the_load_without_the_clients(tmp_path):
    write_bundle(tmp_path / "bundle", SATURATED, {})

    text = (tmp_path / "bundle").read_text()
    assert "is saturated" in text
    assert not any(name in text for name in ("User:ann", "shop", "10.9.9.9"))


def on_machines(machines, hosts):
    brokers = tuple(
        replace(BROKERS[0], broker_id=number, address=Address(host, 7092 + number))
        for number, host in enumerate(hosts)
    )
    answers = {number: answered(number, machine_id=it) for number, it in enumerate(machines)}
    return replace(
        SOUND, cluster=replace(SOUND.cluster, brokers=brokers), answers=answers, quorum=None
    )


@pytest.mark.parametrize(("hosts", "needs_racks"), [("aabc", False), ("wxyz", True)])
def test_two_replicas_on_one_of_three_machines_are_reported(hosts, needs_racks):
    found = only(on_machines("aabc", hosts))

    assert found.problem == "1 partition has several replicas on one machine: web-0."
    assert ("broker.rack" in found.remedy) is needs_racks


@pytest.mark.parametrize("machines", ["abca", "aabb"], ids=["apart", "too few machines"])
def test_replicas_that_cannot_be_spread_better_are_not_reported(machines):
    assert examine(on_machines(machines, machines)) == []
