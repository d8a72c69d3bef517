"""The advice for replicas that share a machine separates them."""

import pytest

from ottla.model.replacing import replace
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

RACKS = "aab"


def on_two_machines(facts):
    """All brokers of a test run on one machine, so their racks stand in for machines."""
    answers = {}
    for number, each in facts.answers.items():
        machine = replace(each.broker.machine, machine_id=RACKS[number])
        answers[number] = replace(each, broker=replace(each.broker, machine=machine))
    return replace(facts, answers=answers)


def test_rebalance_separates_replicas_on_one_machine(user):
    racks = {number: {"broker.rack": rack} for number, rack in enumerate(RACKS)}
    with ClusterProcesses(size=len(racks), settings_of=racks) as cluster:
        user.connect_to(cluster.bootstrap)
        user.run("topic", "create", "web", "--partitions", 1, "--replication-factor", 2)
        user.run("topic", "reassign", "web", "--partition", 0, "--replicas", "0,1")

        with user.resolving(
            "health/load_checks.py:check_shared_machines",
            "cluster rebalance",
            "several replicas on one machine",
            change=on_two_machines,
        ) as advice:
            advice.follow("--yes")
