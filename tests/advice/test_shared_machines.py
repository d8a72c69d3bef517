"""The advice for replicas that share a machine separates them."""

import asyncio

import pytest

from ottla.client import Admin
from ottla.health.collect import Collector
from ottla.health.load_checks import check_shared_machines
from ottla.model.replacing import replace
from ottla.testing.cluster_processes import ClusterProcesses
from tests.advice.user import eventually

pytestmark = [pytest.mark.integration, pytest.mark.slow]

RACKS = "aab"


async def findings(bootstrap):
    """All brokers of a test run on one machine, so their racks stand in for machines."""
    async with Admin(bootstrap) as admin:
        facts = await Collector(admin).collect()
    answers = {}
    for number, each in facts.answers.items():
        machine = replace(each.broker.machine, machine_id=RACKS[number])
        answers[number] = replace(each, broker=replace(each.broker, machine=machine))
    return list(check_shared_machines(replace(facts, answers=answers)))


def test_rebalance_separates_replicas_on_one_machine(user):
    racks = {number: {"broker.rack": rack} for number, rack in enumerate(RACKS)}
    with ClusterProcesses(size=len(racks), settings_of=racks) as cluster:
        user.connect_to(cluster.bootstrap)
        user.run("topic", "create", "web", "--partitions", 1, "--replication-factor", 2)
        user.run("topic", "reassign", "web", "--partition", 0, "--replicas", "0,1")
        (found,) = eventually(lambda: asyncio.run(findings(cluster.bootstrap)))

        user.follow("health/load_checks.py", "cluster rebalance", found.command, "--yes")

        eventually(lambda: not asyncio.run(findings(cluster.bootstrap)))
